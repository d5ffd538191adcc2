package repair

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// RetryDeferred makes deferred messages due now. The store needs the role DeferralOperator.
type RetryDeferred struct {
	Order
	Consumer string
	// Claim, unless zero, selects the messages of one intent.
	Claim dedup.ClaimID
}

// Arguments implements [Action].
func (a RetryDeferred) Arguments() []string {
	line := commandLine{"deferred", "retry"}
	if !a.Claim.IsZero() {
		line = append(line, a.Claim.String())
	}
	return line.text("--consumer", a.Consumer)
}

// Plan counts the messages that Do would make due.
func (a RetryDeferred) Plan(ctx context.Context, st *roles.Store) (int64, error) {
	return a.run(ctx, st, true)
}

// Do returns the number of messages. It leaves out those that run, or that a dead letter holds. Errors are the store's.
func (a RetryDeferred) Do(ctx context.Context, st *roles.Store) (int64, error) {
	return a.run(ctx, st, false)
}

func (a RetryDeferred) run(ctx context.Context, st *roles.Store, dry bool) (int64, error) {
	if err := needRole(st.DeferralOperator); err != nil {
		return 0, err
	}
	return st.DeferralOperator.RetryDeferred(ctx, store.DeferralOrder{Consumer: a.Consumer, ClaimID: a.Claim, Who: a.Who, Why: a.Why, Dry: dry})
}
