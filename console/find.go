package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// match is a search result.
type match struct{ Link, Whose, State string }

// find looks up a text as the ID of a letter, saga or claim, and as a key of each consumer. It does not search hidden
// data or echo the text.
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
	matches, err := v.matches(ctx, key)
	if err != nil {
		return err
	}
	if len(matches) == 1 {
		return v.redirect(matches[0].Link)
	}
	return v.show(ctx, "find", page{Title: headline(int64(len(matches)), "result"), Body: matches})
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

func (c *Console) matches(ctx context.Context, key dedup.Key) (matches []match, err error) {
	l, err := c.look(ctx)
	if err != nil {
		return nil, err
	}
	consumers := slices.DeleteFunc(slices.Clone(l.Consumers), func(one store.ConsumerState) bool { return one.Shadow })
	for some := range slices.Chunk(consumers, maxAsked) {
		claims := make([]dedup.ClaimID, len(some))
		for i, one := range some {
			if claims[i], err = dedup.NewClaimID(one.Name, key); err != nil {
				return nil, refusal{http.StatusBadRequest, "This is neither an id nor a key: " + err.Error() + "."}
			}
		}
		standings, err := c.store.Standings(ctx, claims)
		if err != nil {
			return nil, err
		}
		for i, one := range some {
			defers := slices.ContainsFunc(l.Deferrals, func(of store.Deferrals) bool { return of.Consumer == one.Name })
			found, err := c.matchAt(ctx, one, key, claims[i], standings[i], defers)
			if err != nil {
				return nil, err
			}
			matches = append(matches, found...)
		}
	}
	return matches, nil
}

// matchAt is what one consumer or saga has under a key.
func (c *Console) matchAt(ctx context.Context, at store.ConsumerState, key dedup.Key, claim dedup.ClaimID, known store.Standing, defers bool) ([]match, error) {
	story := link("story", "id", claim.String())
	if known.Claim != nil || known.Record != nil {
		return []match{{story, at.Name, stateOf(known)}}, nil
	}
	if at.Letters > 0 { // a letter may be without a claim
		if letters, err := c.store.ListLetters(ctx, store.LetterQuery{Consumer: at.Name, ClaimID: claim}, 1); err != nil || len(letters) > 0 {
			return []match{{story, at.Name, "It is a dead letter"}}, err
		}
	}
	if defers {
		if deferred, err := triage.DeferredOf(ctx, c.roles, claim); err != nil || len(deferred) > 0 {
			return []match{{story, at.Name, "It is deferred"}}, err
		}
	}
	if id, err := dedup.NewSagaID(at.Name, key); err == nil {
		if instance, err := c.findSaga(ctx, id); !errors.Is(err, store.ErrNoSaga) {
			return []match{{link("saga", "id", id.String()), at.Name, "Saga, " + place(instance.SagaState)}}, err
		}
	}
	return nil, nil
}
