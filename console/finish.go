package console

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// unresolved returns the oldest records whose outcome is unknown, of one consumer or of all.
func (v *visit) unresolved(ctx context.Context, consumer string) ([]store.RecordState, error) {
	return v.store.ListRecords(ctx, store.RecordQuery{Consumer: consumer, Which: store.ChooseUnresolved}, maxAsked)
}

// finishable returns a dead letter for each of the records that [repair.MayFinish], in the order of a redrive.
func (v *visit) finishable(ctx context.Context, consumer string, records []store.RecordState) (letters []store.Forecast, err error) {
	wanted := make(map[dedup.ClaimID]bool)
	for _, one := range records {
		if repair.MayFinish(one) {
			wanted[one.ClaimID] = true
		}
	}
	if len(wanted) == 0 || !repair.CanBook(v.roles) {
		return nil, nil
	}
	err = triage.Selection{Consumer: consumer, Prospect: store.OutcomeUnknown}.Each(ctx, v.roles, triage.Newest, func(one store.Forecast) {
		if wanted[one.Letter.ClaimID] {
			letters = append(letters, one)
			delete(wanted, one.Letter.ClaimID)
		}
	})
	slices.Reverse(letters)
	triage.SortForRedrive(letters)
	return letters, err
}

// offerToFinish returns no offer for fewer than two records: the page of a single one has all its choices.
func (v *visit) offerToFinish(ctx context.Context, consumer string, records []store.RecordState) ([]offer, error) {
	letters, err := v.finishable(ctx, consumer, records)
	if len(letters) < 2 {
		return nil, err
	}
	one := v.offer(offer{
		Action: Resolve, Label: "Finish " + plural(len(letters), "payment") + " with the same keys", Open: true,
		Then: "Their handlers run again. The provider answers with the first call's result, or charges now if that never arrived, and each payment is booked. " +
			"First record as done those that you have booked by hand. What a handler does without a provider key is repeated. " +
			"In a terminal, reconcile --finish does this by the provider's export.",
		Fields:   map[string]string{"consumer": consumer, "seen": seen(letters)},
		Commands: []string{v.command("reconcile", "--help")},
	})
	one.Allowed = one.Allowed && v.may(Redrive)
	return []offer{one}, nil
}

// finish repeats the records that were offered, and redrives their letters.
func (v *visit) finish(ctx context.Context) error {
	consumer, by := v.form.Get("consumer"), v.ordered()
	switch {
	case v.form.err != nil:
		return v.form.err
	case !v.may(Redrive):
		return errNoRight
	}
	records, err := v.unresolved(ctx, consumer)
	if err != nil {
		return err
	}
	letters, err := v.finishable(ctx, consumer, records)
	switch {
	case err != nil:
		return err
	case len(letters) == 0 || seen(letters) != v.form.Get("seen"):
		return errChanged
	}
	r, err := v.runOf(ctx, Redrive, repair.Book{Order: by, Letters: repair.AsSeen(letters), Unknown: true}, letters)
	if err != nil {
		return err
	}
	r.Note = "Their records may run again with the same keys."
	return v.start(ctx, r)
}
