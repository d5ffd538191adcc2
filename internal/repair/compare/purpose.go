package compare

import (
	"github.com/oncebox/oncebox/internal/money/operations"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

// purpose is what a call does, with what that means for its evidence.
type purpose operations.Purpose

const (
	pays     = purpose(operations.Pays)
	captures = purpose(operations.Captures)
	refunds  = purpose(operations.Refunds)
	cancels  = purpose(operations.Cancels)
	prepares = purpose(operations.Prepares)
)

// nature is an [operations.Nature] with such a purpose.
type nature struct {
	purpose            purpose
	optional, outgoing bool
}

func natureOf(provider, operation string) nature {
	found := operations.NatureOf(provider, operation)
	return nature{purpose(found.Purpose), found.Optional, found.Outgoing}
}

func (p purpose) takes() bool  { return p <= captures }
func (p purpose) undoes() bool { return p == refunds || p == cancels }

// sees interprets an effect for a call with this purpose. It returns Done for the intended effect, and zero for an
// irrelevant one. alone is set if only this call can have caused the effect.
func (p purpose) sees(one effect, alone bool) payments.State {
	givenBack := one.state == payments.Refunded || one.state == payments.Cancelled
	switch {
	case p.takes() && one.kind == payments.Refund, p == prepares && !alone:
		return 0
	case p == prepares && one.kind == payments.Other:
		return payments.Done
	case !p.undoes(), one.kind == payments.Other:
		return one.state
	case one.kind == payments.Refund, one.kind == payments.Any && alone:
		if one.state == payments.Refunded || p == cancels && givenBack {
			return payments.Done
		}
		return one.state
	case one.state == payments.Cancelled:
		return payments.Done
	case givenBack: // a payment says so while its refund may still fail
		return payments.Unsaid
	}
	return 0
}
