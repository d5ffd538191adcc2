package repair

import (
	"context"
	"maps"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// A rebuild publishes for the dead letters and deferred messages of the earlier consumer when it comes to them. It can't for one that has
// no claim, once that is so old that a claim would be swept. So a retirement says what neither of them has published.

// mostUnpublished is the largest page of [store.Forecasting].
const mostUnpublished = 1000

// findUnpublished adds remarks about each open rebuild of the consumer.
func (r *Retirement) findUnpublished(ctx context.Context, st *roles.Store) error {
	state, err := servicestate.LoadLifecycle(ctx, st)
	for _, name := range slices.Sorted(maps.Keys(state.Rebuilds)) {
		later := state.Rebuilds[name]
		if err != nil || !later.Until.IsZero() || !slices.Contains(later.Earlier, r.Consumer.Name) {
			continue
		}
		if own := r.all.Consumers[name]; own == nil || own.Letters+own.Deferred > 0 || !own.Standing.HasCaughtUp() && own.Standing.Finished.Before(r.Consumer.Seen()) {
			r.remark("its rebuild %q has messages left, for which neither may have published: let it finish first, see `%v`", name, ListConsumers{})
		}
		if r.Consumer.Letters > 0 && st.Forecasting != nil {
			err = r.listUnclaimed(ctx, st, later.Signs)
		}
	}
	return err
}

// listUnclaimed names the letters without a claim for which the rebuild has left no sign. signs is [rebuild.Lineage].Signs.
func (r *Retirement) listUnclaimed(ctx context.Context, st *roles.Store, signs bool) error {
	verdict := "neither it nor its rebuild has published anything"
	if !signs {
		verdict = "its rebuild may have published nothing"
	}
	for which := (store.LetterQuery{Consumer: r.Consumer.Name}); ; {
		page, err := st.Repairs.ListLetters(ctx, which, mostUnpublished)
		if err != nil || len(page) == 0 {
			return err
		}
		which.Before, which.BeforeID = page[len(page)-1].LastAt, page[len(page)-1].ID
		forecasts, err := st.Forecasting.Forecast(ctx, page)
		if err != nil {
			return err
		}
		ids := make([]dedup.ClaimID, len(page))
		for i, one := range page {
			ids[i] = rebuild.SignOf(one.ID)
		}
		found, err := st.Forecasting.Standings(ctx, ids)
		if err != nil {
			return err
		}
		for i, one := range forecasts {
			if !one.Letter.ClaimID.IsZero() && one.Prospect != store.TooOld {
				continue
			}
			if found[i].Claim == nil {
				r.remark("%s for letter %s", verdict, dedup.ClaimID(one.Letter.ID))
			}
			if one.Letter.ClaimID.IsZero() && one.Behind > 0 {
				r.remark("its rebuild may have published nothing for the %s behind letter %s", triage.Messages(one.Behind), dedup.ClaimID(one.Letter.ID))
			}
		}
	}
}
