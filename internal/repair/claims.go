package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// ShowClaim finds the claim of a transactional consumer.
type ShowClaim struct{ Claim dedup.ClaimID }

// Arguments implements [Action].
func (a ShowClaim) Arguments() []string { return []string{"claims", "show", a.Claim.String()} }

// Find returns the claim, [store.ErrNoClaim], or a [RefusedError] if the ID is that of a leased record.
func (a ShowClaim) Find(ctx context.Context, st *roles.Store) (store.FoundClaim, error) {
	if err := needRole(st.Repairs); err != nil {
		return store.FoundClaim{}, err
	}
	claim, err := st.Repairs.FindClaim(ctx, a.Claim)
	if !errors.Is(err, store.ErrNoClaim) {
		return claim, err
	}
	if _, err := st.Repairs.FindRecord(ctx, a.Claim); err == nil {
		return claim, refusedWith(remarkf("claim %s is one of the leased path; see `%v`", a.Claim, ShowRecord(a)))
	}
	return claim, fmt.Errorf("claim %s: %w: it is not handled, or is forgotten; see `%s`", a.Claim, store.ErrNoClaim, Line(Inspect{ViewStory, a.Claim.String()}))
}

// ForgetClaim deletes the claim of a transactional consumer, so that the next delivery repeats the effect.
type ForgetClaim struct {
	Order
	Claim dedup.ClaimID
}

// Arguments implements [Action].
func (a ForgetClaim) Arguments() []string { return []string{"claims", "forget", a.Claim.String()} }

// Plan is [ShowClaim.Find].
func (a ForgetClaim) Plan(ctx context.Context, st *roles.Store) (store.FoundClaim, error) {
	return ShowClaim{Claim: a.Claim}.Find(ctx, st)
}

// Do returns the claim as it was. The errors are those of Plan and of [store.Repairs].
func (a ForgetClaim) Do(ctx context.Context, st *roles.Store) (store.FoundClaim, error) {
	claim, err := a.Plan(ctx, st)
	if err != nil {
		return claim, err
	}
	return claim, st.Repairs.ForgetClaim(ctx, store.ClaimOrder{ClaimID: a.Claim, Who: a.Who, Why: a.Why})
}
