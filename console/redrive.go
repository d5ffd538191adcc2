package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// outlook is what a redrive would do with letters of one prospect, and what can be done with them.
type outlook struct {
	triage.Share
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

// outlook builds the outlook for share. arguments and fields select its letters in a command and in a form.
func (v *visit) outlook(ctx context.Context, share triage.Share, arguments []string, fields map[string]string) (outlook, error) {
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
	add := func(words string, one offer) {
		one.Fields, one.Commands = fields, []string{v.order(append(flags(words), arguments...)...)}
		o.Offers = append(o.Offers, v.offer(one))
	}
	these := plural(len(share.Forecasts), "letter")
	if share.Prospect.Sent() && v.optional.releases {
		o.Release = v.order(append(flags("dead release"), arguments...)...)
	} else if share.Prospect.Sent() {
		add("dead redrive", offer{
			Action: Redrive, Label: "Redrive " + these, Open: signOf(share.Prospect) == "go", TryOne: len(share.Forecasts) > 1,
			Then: "Fix the cause first: what fails again comes back. Only what this page has counted is sent.",
		})
	}
	add("dead drop", offer{
		Action: Drop, Label: "Drop " + these, Button: "Drop permanently", Grave: true,
		Then: "What is dropped is deleted, and can't be redriven later. Claims stay as they are.",
	})
	switch {
	case share.Prospect.OnlyAsNew() && v.optional.releases:
		o.Release = v.order(append(flags("dead release --as-new"), arguments...)...)
		return o, nil
	case share.Prospect.OnlyAsNew():
		add("dead redrive --as-new", offer{
			Action: RedriveAsNew, Label: "Run " + these + " as new", Grave: true, Confirm: first.Consumer.Name,
			Then: "The handler runs with new provider keys. An effect that is there is repeated: the customer is charged twice.",
		})
	case share.Prospect == store.OutcomeUnknown:
		if triage.Unbooked(share.Forecasts[0]) && !v.optional.releases {
			o.Book = v.order(append(flags("dead book"), arguments...)...)
		}
		if o.Resolve = link("unknown", "consumer", first.Consumer.Name); len(share.Forecasts) == 1 {
			o.Resolve = link("story", "id", first.ClaimID.String())
		}
		return o, nil
	case !share.Prospect.Sent(), v.optional.releases:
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
		o.Others.Command = v.command(append(flags("dead redrive --dry-run"), arguments...)...)
	}
	return o, err
}

// published returns the letters whose redrive goes through the outbox.
func published(forecasts []store.Forecast) []store.Forecast {
	return slices.DeleteFunc(slices.Clone(forecasts), func(one store.Forecast) bool { return one.Direct })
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
		err = which.Each(ctx, v.store, int(count), func(one store.Forecast) { forecasts = append(forecasts, one) })
		slices.Reverse(forecasts)
	}
	if err == nil && (len(forecasts) == 0 || seen(forecasts) != f.Get("seen")) {
		err = errChanged
	}
	return forecasts, err
}

// changeLetters redrives or drops what was shown.
func (v *visit) changeLetters(ctx context.Context) error {
	action, why := Action(v.name), v.form.why()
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
	if err := v.relayFor(ctx, action, forecasts); err != nil {
		return err
	}
	r := v.runOfLetters(action, v.who, why, forecasts)
	r.Note = first.Letter.Consumer.Name + ": " + triage.PatternOf(first.Letter)
	return v.start(ctx, r)
}

// relayFor refuses an action whose messages no relay would publish.
func (c *Console) relayFor(ctx context.Context, action Action, forecasts []store.Forecast) error {
	if action == Drop || len(published(forecasts)) == 0 {
		return nil
	}
	if err := c.optional.need("outbox"); err != nil {
		return err
	}
	state, err := c.optional.outboxState(ctx)
	if err == nil && state.Relays == 0 {
		return errNoRelay
	}
	return err
}

func (c *Console) runOfLetters(action Action, who, why string, forecasts []store.Forecast) *run {
	r := &run{Noun: "letter", Done: "dropped", action: action, total: len(forecasts)}
	orders := make([]store.LetterOrder, len(forecasts))
	for i, one := range forecasts {
		orders[i] = store.LetterOrder{Letter: one.Letter.ID, Who: who, Why: why, Expect: one.Prospect, Until: one.Letter.LastAt}
	}
	if action == Drop {
		r.change = func(ctx context.Context, i int) error { return c.store.DropLetter(ctx, orders[i]) }
		return r
	}
	for _, one := range forecasts {
		r.claims, r.Kept = append(r.claims, one.Letter.ClaimID), max(r.Kept, one.Kept)
	}
	// An intent that has run as new soon looks as it did before, and would run once more for each of its letters.
	repeated := make(map[dedup.ClaimID]bool)
	var longest time.Duration
	r.Done, r.change = "redriven", func(ctx context.Context, i int) error {
		if repeated[r.claims[i]] {
			return store.ErrChanged
		}
		kept, err := c.store.Redrive(ctx, store.RedriveOrder{LetterOrder: orders[i], AsNew: action == RedriveAsNew, KeptBefore: longest})
		longest = max(longest, kept)
		repeated[r.claims[i]] = err == nil && action == RedriveAsNew
		return err
	}
	return r
}
