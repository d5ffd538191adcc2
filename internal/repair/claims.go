package repair

import "github.com/oncebox/oncebox/dedup"

// ShowClaim finds the claim of a transactional consumer.
type ShowClaim struct{ Claim dedup.ClaimID }

// Arguments implements [Action].
func (a ShowClaim) Arguments() []string { return []string{"claims", "show", a.Claim.String()} }

// ForgetClaim deletes the claim of a transactional consumer, so that the next delivery repeats the effect.
type ForgetClaim struct {
	Order
	Claim dedup.ClaimID
}

// Arguments implements [Action].
func (a ForgetClaim) Arguments() []string { return []string{"claims", "forget", a.Claim.String()} }
