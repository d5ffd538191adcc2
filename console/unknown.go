package console

import (
	"context"
	"errors"
	"net/http"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// doubt is a record whose outcome is unknown.
type doubt struct {
	store.RecordState
	// Paid means that an export has shown its payment.
	Paid bool
}

// Repeat says whether the intent can run again with the same keys.
func (d doubt) Repeat() string {
	switch until, err := repair.MayRepeat(d.RecordState); {
	case err != nil:
		return "not possible"
	case until.IsZero():
		return "possible"
	default:
		return "possible until " + when(until)
	}
}

// unknown lists records whose outcome is unknown, the oldest first. A single one is shown at once.
func (v *visit) unknown(ctx context.Context) error {
	consumer, skip := v.form.Get("consumer"), v.form.number("skip")
	if v.form.err != nil {
		return v.form.err
	}
	records, err := v.unresolved(ctx, consumer)
	if err != nil {
		return err
	}
	if len(records) == 1 {
		return v.storyOf(ctx, records[0].ClaimID)
	}
	title := headline(int64(len(records)), "unknown outcome")
	if len(records) == maxAsked {
		title = "The oldest " + title
	}
	if consumer != "" {
		title += " of " + consumer
	}
	var body struct {
		Rows   []doubt
		Next   string
		Offers []offer
	}
	if body.Offers, err = v.offerToFinish(ctx, consumer, records); err != nil {
		return err
	}
	found, err := servicestate.LoadReconciled(ctx, v.roles)
	if err != nil {
		return err
	}
	records, body.Next = cut(records, skip, "unknown", "consumer", consumer)
	for _, one := range records {
		body.Rows = append(body.Rows, doubt{one, found.IsPaid(one)})
	}
	return v.show(ctx, "unknown", page{Title: title, Commands: []string{v.command(flags("records list", "consumer", consumer)...)}, Body: body})
}

func (v *visit) story(ctx context.Context) error {
	id := v.form.id("id")
	if v.form.err != nil {
		return v.form.err
	}
	switch _, err := v.findSaga(ctx, id); { // the trail names instances as it names claims
	case err == nil:
		return v.saga(ctx)
	case !errors.Is(err, store.ErrNoSaga):
		return err
	}
	return v.storyOf(ctx, id)
}

// storyOf is the page of one intent.
func (v *visit) storyOf(ctx context.Context, id dedup.ClaimID) error {
	story, err := triage.StoryOf(ctx, v.roles, id)
	if err != nil {
		return err
	}
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	body := struct {
		triage.Story
		ID       dedup.ClaimID
		Consumer string
		Doubt    *doubt
		Offers   []offer
		Hidden   *hidden
		Rows     []letterRow
	}{Story: story, ID: id, Rows: l.rowsOf(story.Letters)}
	if len(story.Moments()) == 0 {
		return refusal{http.StatusNotFound, "Nothing is stored under this id, which may have been forgotten since. Find takes the key of a message too."}
	}
	if story.Standing.Claim != nil {
		body.Consumer = story.Standing.Claim.Consumer
	}
	if record := story.Record; record != nil {
		if body.Consumer = record.Consumer.Name; record.Record.Unresolved(record.Now, 0) {
			found, err := servicestate.LoadReconciled(ctx, v.roles)
			if err != nil {
				return err
			}
			body.Doubt, body.Offers = &doubt{*record, found.IsPaid(*record)}, v.resolutions(story)
		}
		var texts []secret
		for _, call := range record.Calls {
			texts = append(texts, secret{"Key at " + call.Provider + ", " + mask.Addresses(call.Operation) + ", " + when(call.FirstAt), call.Key})
		}
		what := store.Reveal{Consumer: body.Consumer, ClaimID: id, Why: "provider keys and error"}
		command := v.command("records", "show", id.String(), "--provider-keys")
		if body.Hidden, err = v.hide(ctx, "story", id.String(), command, what, append(texts, secret{"Last error", record.Reason})); err != nil {
			return err
		}
	}
	if len(story.Deferred) > 0 && body.Consumer == "" {
		body.Consumer = story.Deferred[0].Consumer
	}
	return v.show(ctx, "story", page{Title: story.State(), Commands: []string{v.command("story", id.String())}, Body: body})
}

// howToFind says how a payment is found at a provider; empty for one without a profile of ours.
func howToFind(name string) string {
	for _, profile := range provider.Profiles() {
		if profile.Name == name {
			return profile.Find
		}
	}
	return ""
}
