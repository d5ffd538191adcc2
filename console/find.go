package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/internal/triage/search"
	"github.com/oncebox/oncebox/store"
)

// find looks up a text as the ID of a letter, saga or claim, and then as a key. It does not echo the text.
func (v *visit) find(ctx context.Context) error {
	key := dedup.Key{Scope: cmp.Or(v.form.Get("scope"), dedup.Global), ID: strings.TrimSpace(v.form.Get("text")), At: v.form.instant("at")}
	if v.form.err != nil {
		return v.form.err
	}
	if _, err := key.Canonical(); err != nil { // a user's name, and not yet its scope
		key.Scope = dedup.ScopeOf(key.Scope)
	}
	if id, err := dedup.ParseClaimID(key.ID); err == nil && !id.IsZero() {
		if page, err := v.pageOf(ctx, id); err != nil {
			return err
		} else if page != "" {
			return v.redirect(link(page, "id", id.String()))
		}
	}
	answer, err := search.Run(ctx, v.roles, key, "")
	if invalid, is := errors.AsType[*dedup.KeyError](err); is {
		return refusal{http.StatusBadRequest, "This is neither an id nor a key: " + invalid.Error() + "."}
	} else if err != nil {
		return err
	}
	title := headline(int64(len(answer.Matches)), "result")
	switch {
	case len(answer.Matches) == 1 && (len(answer.Misses) == 0 || !answer.Typed): // the answer has nothing more to say
		return v.redirect(linkTo(answer.Matches[0]))
	case answer.Never():
		title = "It was never handled in this database"
	case len(answer.Matches) == 0:
		title = "No results, which proves nothing"
	}
	return v.show(ctx, "find", page{Title: title, Commands: []string{triage.PrintKey + " | " + v.command("story")}, Body: answer})
}

// linkTo returns the page of a match.
func linkTo(one search.Match) string {
	switch {
	case one.Saga != nil:
		return link("saga", "id", one.Claim.String())
	case one.Claim.IsZero():
		return link("letter", "id", idOf(one.Story.Letters[0].Letter.ID))
	}
	return link("story", "id", one.Claim.String())
}

// signOfMatch repeats the state of a match.
func signOfMatch(one search.Match) string {
	record := one.Story.Standing.Record
	switch result := triage.ResultOf(one.Story.Standing); {
	case one.Saga != nil && one.Saga.Status == store.SagaCompleted, result == triage.TookEffect:
		return "done"
	case record != nil && record.Record.Unresolved(record.Now, 0):
		return "ask"
	case one.Saga != nil && one.Saga.Status.Parked(), result == triage.CameBack, len(one.Story.Letters) > 0:
		return "warn"
	case one.Saga != nil && one.Saga.Status.Ended():
		return "back"
	}
	return "wait"
}

// pageOf returns the name of the page for id, or "" if id is unknown.
func (c *Console) pageOf(ctx context.Context, id dedup.ClaimID) (string, error) {
	if _, err := c.store.FindLetter(ctx, id); !errors.Is(err, store.ErrNoLetter) {
		return "letter", err
	}
	if _, err := c.findSaga(ctx, id); !errors.Is(err, store.ErrNoSaga) {
		return "saga", err
	}
	story, err := triage.StoryOf(ctx, c.roles, id)
	if len(story.Moments()) == 0 {
		return "", err
	}
	return "story", err
}
