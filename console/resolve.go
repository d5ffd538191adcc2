package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// finding words one way to resolve an unknown outcome.
type finding struct {
	verb store.Verb
	// letters is what is then done to the intent's dead letters.
	letters                   Action
	label, button, then, note string
}

var findings = []finding{
	{store.ResolveCompleted, Drop, "It took effect", "Record as done",
		"Duplicates are acked from now on. What the handler would have written in your database is missing: book it by hand first.",
		"The intent is recorded as done."},
	{store.ResolveFailed, Drop, "It failed permanently", "Record as failed",
		"As with a declined card. Duplicates get the failure from now on.",
		"The intent is recorded as failed."},
	{store.ResolveReopened, Redrive, "Nothing happened", "Let it run",
		"It runs again, and the provider's window restarts. Make sure: if there was a charge, a late run charges twice.",
		"The intent may run again."},
	{store.ResolveRepeated, Redrive, "I can't tell: run it again with the same key", "Run it again",
		"The provider answers with the first call's result, or charges now if that never arrived. A run that comes too late makes no call. " +
			"What the handler does without a provider key is repeated.",
		"The intent may run again with the same keys."},
}

// findingNamed returns the finding for a verb of the command.
func findingNamed(word string) (finding, bool) {
	for _, one := range findings {
		if (repair.Resolve{Verb: one.verb}).Word() == word {
			return one, true
		}
	}
	return finding{}, false
}

// settled returns the letters to drop or redrive with a finding: those of unknown outcome, if the operator may.
func (v *visit) settled(story triage.Story, found finding) []store.Forecast {
	if found.letters == Redrive && triage.Releases(v.roles) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(story.Letters), func(one store.Forecast) bool {
		return one.Prospect != store.OutcomeUnknown || v.may(Resolve) && !v.may(found.letters)
	})
}

func (v *visit) resolutions(story triage.Story) (offers []offer) {
	for _, choice := range repair.ForRecord(*story.Record) {
		action := choice.Action.(repair.Resolve)
		found, _ := findingNamed(action.Word())
		letters := v.settled(story, found)
		one := offer{
			Action: Resolve, Label: found.label, Button: found.button, Then: found.then,
			Fields:   map[string]string{"id": action.Claim.String(), "version": fmt.Sprint(action.Version), "verb": action.Word(), "seen": seen(letters)},
			Commands: []string{v.order(action)},
		}
		for _, letter := range letters {
			which := repair.Letters{IDs: [][16]byte{letter.Letter.ID}, Selection: triage.Selection{Until: letter.Letter.LastAt}}
			one.Commands = append(one.Commands, v.order(letterAction(found.letters, repair.Order{}, which)))
		}
		if action.Denies(*story.Record).Succeeded > 0 {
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
	if !f.Has("id") && f.Has("consumer") {
		return v.finish(ctx)
	}
	id, version, by := f.id("id"), f.number("version"), v.ordered()
	found, ok := findingNamed(f.Get("verb"))
	f.check("verb", ok)
	if f.err != nil {
		return f.err
	}
	story, err := triage.StoryOf(ctx, v.roles, id)
	if err != nil {
		return err
	}
	letters := v.settled(story, found)
	if seen(letters) != f.Get("seen") {
		return errChanged
	}
	for i := range letters {
		letters[i].Prospect = "" // the finding has changed it; a redrive still refuses what would repeat an effect
	}
	r, err := v.runOfLetters(ctx, found.letters, by, letters)
	if err != nil {
		return err
	}
	// A second click cancels the request, which must not leave the record resolved and its letters untouched.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), v.config.Timeout)
	defer cancel()
	_, err = repair.Resolve{Order: by, Claim: id, Version: version, Verb: found.verb}.Do(ctx, v.roles)
	if repair.IsRecordRefusal(err) {
		return errChanged
	} else if errors.Is(err, repair.ErrNeedsResult) {
		return refusal{http.StatusConflict, "Nothing was changed: " + err.Error() + "."}
	} else if err != nil {
		return err
	}
	r.Note = found.note
	if v.start(ctx, r) != nil {
		return v.redirect(link("story", "id", id.String())) // it shows the finding, and the letters that are left
	}
	return nil
}
