package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// outlook is what a redrive would do with letters of one prospect, and what can be done with them.
type outlook struct {
	triage.Share
	// Undoing is set for a single letter.
	Undoing triage.Undoing
	// Until is when the first forecast expires. Kept is the longest time that a message is held back.
	Until   time.Time
	Kept    time.Duration
	NoRelay bool
	// Held counts the letters that hold their key, and Behind what waits for them. Direct counts those that a redrive
	// would not publish.
	Held, Behind, Direct int64
	// Resolve leads to where unknown outcomes are resolved.
	Resolve string
	// Book is the command for what went through, and was not booked.
	Book string
	// Release is the command that takes the place of a redrive on a store without an outbox.
	Release string
	Others  *others
	Offers  []offer
}

// outlook builds the outlook for share. which and fields select its letters in a command and in a form.
func (v *visit) outlook(ctx context.Context, share triage.Share, which repair.Letters, fields map[string]string) (outlook, error) {
	o, first := outlook{Share: share}, share.Forecasts[0].Letter
	for _, one := range share.Forecasts {
		if one.Holds {
			o.Held, o.Behind = o.Held+1, o.Behind+one.Behind
		}
		if o.Kept = max(o.Kept, one.Kept); !one.Until.IsZero() && (o.Until.IsZero() || one.Until.Before(o.Until)) {
			o.Until = one.Until
		}
	}
	fields["forecast"], fields["count"], fields["seen"] = string(share.Prospect), fmt.Sprint(len(share.Forecasts)), seen(share.Forecasts)
	v.addOffers(&o, which, fields)
	if share.Prospect == store.OutcomeUnknown {
		o.Resolve = link("unknown", "consumer", first.Consumer.Name)
		if len(share.Forecasts) == 1 {
			o.Resolve = link("story", "id", first.ClaimID.String())
		}
	}
	if !slices.ContainsFunc(o.Offers, func(one offer) bool { return one.Action != Drop }) {
		return o, nil
	}
	sent := published(share.Forecasts)
	if o.Direct = int64(len(share.Forecasts) - len(sent)); len(sent) == 0 {
		return o, nil
	}
	l, err := v.look(ctx)
	if err == nil {
		o.NoRelay = l.Outbox.Relays == 0
		o.Others, err = v.others(ctx, l, sent)
	}
	if err == nil && len(o.Others.Keyless) > 0 && share.Prospect.Sent() {
		o.Others.Command = v.command(repair.DryRun{Of: repair.Redrive{Letters: which}}.Arguments()...)
	}
	return o, err
}

// addOffers words what can be done with the letters of an outlook.
func (v *visit) addOffers(o *outlook, which repair.Letters, fields map[string]string) {
	first, these := o.Forecasts[0], plural(len(o.Forecasts), "letter")
	for _, action := range repair.LetterActions(v.roles, first, which) {
		add := func(one offer) {
			one.Fields, one.Commands = fields, []string{v.order(action)}
			o.Offers = append(o.Offers, v.offer(one))
		}
		switch action := action.(type) {
		case repair.Release:
			o.Release = v.order(action)
		case repair.Book:
			o.Book = v.order(action)
		case repair.Drop:
			add(offer{
				Action: Drop, Label: "Drop " + these, Button: "Drop permanently", Grave: true,
				Then: "What is dropped is deleted, and can't be redriven later. Claims stay as they are.",
			})
		case repair.Redrive:
			if action.AsNew {
				add(offer{
					Action: RedriveAsNew, Label: "Run " + these + " as new", Grave: true, Confirm: first.Letter.Consumer.Name,
					Then: "The handler runs with new provider keys. An effect that is there is repeated: the customer is charged twice.",
				})
			} else {
				add(offer{
					Action: Redrive, Label: "Redrive " + these, Open: signOf(o.Prospect) == "go", TryOne: len(o.Forecasts) > 1,
					Then: "Fix the cause first: what fails again comes back. Only what this page has counted is sent.",
				})
			}
		}
	}
}

// published returns the letters whose redrive goes through the outbox.
func published(forecasts []store.Forecast) []store.Forecast {
	return slices.DeleteFunc(slices.Clone(forecasts), func(one store.Forecast) bool { return !repair.IsPublished(one, "") })
}

// seen returns a digest of letters as shown: their IDs, last failure times and forecasts.
func seen(forecasts []store.Forecast) string {
	parts := make([]string, len(forecasts))
	for i, one := range forecasts {
		parts[i] = idOf(one.Letter.ID) + exact(one.Letter.LastAt) + string(one.Prospect)
	}
	return digest(parts...)
}

// shown reloads the letters of a form, oldest first. It fails if any has changed since the page was shown.
func (v *visit) shown(ctx context.Context) (forecasts []store.Forecast, err error) {
	f := &v.form
	if f.Has("letter") {
		id := f.id("letter")
		if f.err != nil {
			return nil, f.err
		}
		_, forecasts, err = v.forecastOf(ctx, id)
	} else {
		count, which := f.number("count"), triage.Selection{
			Consumer: f.Get("consumer"), Cause: f.Get("cause"), Since: f.instant("since"), Until: f.instant("until"), Prospect: store.Prospect(f.Get("forecast")),
		}
		f.check("count", count >= 1 && count <= triage.Newest)
		f.check("forecast", slices.Contains(store.Prospects(), which.Prospect))
		if f.check("consumer", which.Consumer != ""); f.err != nil {
			return nil, f.err
		}
		err = which.Each(ctx, v.roles, int(count), func(one store.Forecast) { forecasts = append(forecasts, one) })
		slices.Reverse(forecasts)
	}
	if err == nil && (len(forecasts) == 0 || seen(forecasts) != f.Get("seen")) {
		err = errChanged
	}
	return forecasts, err
}

// changeLetters redrives or drops what was shown.
func (v *visit) changeLetters(ctx context.Context) error {
	action, by := Action(v.name), v.ordered()
	forecasts, err := v.shown(ctx)
	if err != nil {
		return err
	}
	triage.SortForRedrive(forecasts)
	first := forecasts[0]
	switch {
	case action == Redrive && !first.Prospect.Sent(), action == RedriveAsNew && !first.Prospect.OnlyAsNew():
		return malformed("forecast")
	case action == RedriveAsNew && v.form.Get("confirm") != first.Letter.Consumer.Name:
		return refusal{http.StatusBadRequest, "To repeat an effect, type the consumer's name exactly."}
	case v.form.Has("one"):
		forecasts = forecasts[:1]
	}
	r, err := v.runOfLetters(ctx, action, by, forecasts)
	if err != nil {
		return err
	}
	r.Note = first.Letter.Consumer.Name + ": " + triage.PatternOf(first.Letter)
	return v.start(ctx, r)
}

// letterAction returns what the right Drop, Redrive or RedriveAsNew stands for.
func letterAction(action Action, by repair.Order, which repair.Letters) repair.LetterAction {
	if action == Drop {
		return repair.Drop{Order: by, Letters: which}
	}
	return repair.Redrive{Order: by, Letters: which, AsNew: action == RedriveAsNew}
}

// runOfLetters prepares the change of the letters that were shown, and changes nothing yet.
func (c *Console) runOfLetters(ctx context.Context, action Action, by repair.Order, shown []store.Forecast) (*run, error) {
	return c.runOf(ctx, action, letterAction(action, by, repair.AsSeen(shown)), shown)
}

// runOf is runOfLetters for any change of them. action is the right that it needs.
func (c *Console) runOf(ctx context.Context, action Action, change repair.LetterAction, shown []store.Forecast) (*run, error) {
	steps, err := change.Start(ctx, c.roles, false)
	switch {
	case errors.As(err, new(repair.NoRelayError)):
		return nil, errNoRelay
	case errors.Is(err, repair.ErrRelayUnknown):
		return nil, c.need("outbox")
	case err != nil:
		return nil, err
	}
	r := &run{Noun: "letter", Done: "dropped", action: action, total: steps.Len(), change: steps.Step}
	if action != Drop {
		r.Done = "redriven"
		for _, one := range shown {
			r.claims, r.Kept = append(r.claims, one.Letter.ClaimID), max(r.Kept, one.Kept)
		}
	}
	return r, nil
}
