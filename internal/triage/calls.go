package triage

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Lapse says for how long the scheduled calls of functions have stayed away, as the end of a sentence about a missing relay. It is
// empty if there never was one.
type Lapse string

// CountCalls counts a recent scheduled call of a function as a relay, if the outbox has no other.
func CountCalls(ctx context.Context, st *roles.Store, state *store.OutboxState) (Lapse, error) {
	if state.Relays > 0 || len(state.Buckets) == 0 || st.Clock == nil {
		return "", nil
	}
	last, err := destination.LastCall(ctx, st)
	if last.IsZero() || err != nil {
		return "", err
	}
	now, err := st.Clock.Now(ctx)
	if ago := now.Sub(last); ago > Silent || err != nil {
		return Lapse(fmt.Sprintf(" (the last scheduled call of a function was %s ago)", Age(ago))), err
	}
	state.Relays = 1
	return "", nil
}

// OutboxOf returns the state of a store's outbox after [CountCalls]. A store without an outbox has nothing in it.
func OutboxOf(ctx context.Context, st *roles.Store) (state store.OutboxState, lapse Lapse, err error) {
	if st.Operator == nil {
		return state, "", nil
	}
	if state, err = st.Operator.State(ctx); err == nil {
		lapse, err = CountCalls(ctx, st, &state)
	}
	return state, lapse, err
}

// FindCalls is [CountCalls], once Whole and Outbox are set.
func (f *Facts) FindCalls(ctx context.Context, st *roles.Store) (err error) {
	if f.Outbox.Relays > 1 {
		return nil
	}
	f.lapse, err = CountCalls(ctx, st, &f.Outbox)
	return err
}
