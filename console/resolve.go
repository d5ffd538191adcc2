package console

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// finding is one way to resolve an unknown outcome.
type finding struct {
	// name is that of its command.
	name string
	verb store.Verb
	// letters is what is then done to the intent's dead letters.
	letters                   Action
	label, button, then, note string
}

var findings = []finding{
	{"complete", store.ResolveCompleted, Drop, "It took effect", "Record as done",
		"Duplicates are acked from now on. What the handler would have written in your database is missing: book it by hand first.",
		"The intent is recorded as done."},
	{"fail", store.ResolveFailed, Drop, "It failed permanently", "Record as failed",
		"As with a declined card. Duplicates get the failure from now on.",
		"The intent is recorded as failed."},
	{"release", store.ResolveReopened, Redrive, "Nothing happened", "Let it run",
		"It runs again, and the provider's window restarts. Make sure: if there was a charge, a late run charges twice.",
		"The intent may run again."},
	{"repeat", store.ResolveRepeated, Redrive, "I can't tell: run it again with the same key", "Run it again",
		"The provider answers with the first call's result, or charges now if that never arrived. A run that comes too late makes no call. " +
			"What the handler does without a provider key is repeated.",
		"The intent may run again with the same keys."},
}

// settled returns the letters to drop or redrive with a finding: those of unknown outcome, if the operator may.
func (v *visit) settled(story triage.Story, found finding) []store.Forecast {
	if found.letters == Redrive && v.optional.releases {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(story.Letters), func(one store.Forecast) bool {
		return one.Prospect != store.OutcomeUnknown || v.may(Resolve) && !v.may(found.letters)
	})
}

func (v *visit) resolutions(story triage.Story) (offers []offer) {
	id, version := story.Record.ClaimID.String(), fmt.Sprint(story.Record.Record.LockVersion)
	answered := slices.ContainsFunc(story.Record.Calls, func(call store.MadeCall) bool {
		return call.Generation == story.Record.Record.Generation && (call.Fate() == provider.Completed || call.Fate() == provider.Replayed)
	})
	for _, found := range findings {
		if _, err := story.Record.Repeatable(); err != nil && found.verb == store.ResolveRepeated {
			continue
		}
		letters := v.settled(story, found)
		one := offer{
			Action: Resolve, Label: found.label, Button: found.button, Then: found.then,
			Fields:   map[string]string{"id": id, "version": version, "verb": found.name, "seen": seen(letters)},
			Commands: []string{v.order("records", found.name, id, "--expect-version", version)},
		}
		for _, letter := range letters {
			one.Commands = append(one.Commands, v.order("dead", string(found.letters), idOf(letter.Letter.ID), "--until", exact(letter.Letter.LastAt)))
		}
		if answered && (found.verb == store.ResolveReopened || found.verb == store.ResolveFailed) {
			one.Then, one.Grave = "Careful: the provider has accepted a call. "+one.Then, true
		}
		if len(letters) > 0 {
			one.Then += fmt.Sprintf(" This also %ss its %s.", found.letters, plural(len(letters), "dead letter"))
		} else if found.letters == Redrive {
			one.Then += " This sends no message: it runs when it is delivered or retried next."
		}
		offers = append(offers, v.offer(one))
	}
	return offers
}

// resolve records a finding, and then drops or redrives the intent's letters.
func (v *visit) resolve(ctx context.Context) error {
	f := &v.form
	id, version, why := f.id("id"), f.number("version"), f.why()
	at := slices.IndexFunc(findings, func(one finding) bool { return one.name == f.Get("verb") })
	if f.check("verb", at >= 0); f.err != nil {
		return f.err
	}
	story, err := triage.StoryOf(ctx, v.store, id)
	if err != nil {
		return err
	}
	found, record := findings[at], story.Record
	letters := v.settled(story, found)
	if record == nil || !record.Record.Unresolved(record.Now, 0) || seen(letters) != f.Get("seen") {
		return errChanged
	}
	if err := v.relayFor(ctx, found.letters, letters); err != nil {
		return err
	}
	// A second click cancels the request, which must not leave the record resolved and its letters untouched.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), v.config.Timeout)
	defer cancel()
	_, err = ending.Resolve(ctx, v.store, *record, store.Resolution{
		ClaimID: id, Seen: version, Generation: record.Record.Generation, Verb: found.verb, Retention: record.Consumer.Retention, Who: v.who, Why: why,
	})
	if errors.Is(err, dedup.ErrLeaseLost) || errors.Is(err, store.ErrNotRepeatable) {
		return errChanged
	} else if err != nil {
		return err
	}
	for i := range letters {
		letters[i].Prospect = "" // the finding has changed it; a redrive still refuses what would repeat an effect
	}
	r := v.runOfLetters(found.letters, v.who, why, letters)
	if r.Note = found.note; v.start(ctx, r) != nil {
		return v.redirect(link("story", "id", id.String())) // it shows the finding, and the letters that are left
	}
	return nil
}
