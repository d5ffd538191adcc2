package repair

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// ResetOutbox lets relays use an outbox that was copied from another cluster. They must be stopped first. The store needs
// the role Operator.
type ResetOutbox struct {
	Order
	// Split, unless nil, separates a promoted replica from its old primary, which keeps the messages from before Promoted. If that is
	// zero, the server is asked.
	Split    Splitter
	Promoted time.Time
}

// Splitter is a store whose outbox can be separated from that of the database that it was copied from.
type Splitter interface {
	// SplitOutbox leaves the messages from before promoted to the old primary. If promoted is zero, the server is asked.
	SplitOutbox(ctx context.Context, order store.Order, promoted time.Time) error
}

// OutboxReset is the result of a reset.
type OutboxReset struct {
	// Before is the state before it.
	Before store.OutboxState
	// KeptDelayed counts the delayed messages that a split has kept, since they may be newer than the promotion.
	KeptDelayed int64
}

// Arguments implements [Action].
func (a ResetOutbox) Arguments() []string {
	return commandLine{"outbox", "reset"}.on("--split", a.Split != nil).instant("--promoted", a.Promoted)
}

// Plan reads the state of the outbox.
func (ResetOutbox) Plan(ctx context.Context, st *roles.Store) (OutboxReset, error) {
	if err := needRole(st.Operator); err != nil {
		return OutboxReset{}, err
	}
	state, err := st.Operator.State(ctx)
	return OutboxReset{Before: state}, err
}

// Do resets or splits the outbox. Errors are the store's.
func (a ResetOutbox) Do(ctx context.Context, st *roles.Store) (OutboxReset, error) {
	result, err := a.Plan(ctx, st)
	if err != nil {
		return result, err
	}
	order := store.Order{Who: a.Who, Why: a.Why}
	if a.Split == nil {
		return result, st.Operator.ResetOutbox(ctx, order)
	}
	if err := a.Split.SplitOutbox(ctx, order, a.Promoted); err != nil {
		return result, err
	}
	result.KeptDelayed = result.Before.Delayed // any may be left
	if after, err := st.Operator.State(ctx); err == nil {
		result.KeptDelayed = after.Delayed
	}
	return result, nil
}
