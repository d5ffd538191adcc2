package reconcile

import (
	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/internal/money/operations"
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
func (p purpose) sees(one effect, alone bool) statement.State {
	givenBack := one.state == statement.Refunded || one.state == statement.Cancelled
	switch {
	case p.takes() && one.kind == statement.Refund, p == prepares && !alone:
		return 0
	case p == prepares && one.kind == statement.Other:
		return statement.Done
	case !p.undoes(), one.kind == statement.Other:
		return one.state
	case one.kind == statement.Refund, one.kind == statement.Any && alone:
		if one.state == statement.Refunded || p == cancels && givenBack {
			return statement.Done
		}
		return one.state
	case one.state == statement.Cancelled:
		return statement.Done
	case givenBack: // a payment says so while its refund may still fail
		return statement.Unsaid
	}
	return 0
}
