//go:build ignore

package engine

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/operations"
	"github.com/oncebox/oncebox/internal/partly"
	"github.com/oncebox/oncebox/store"
)

// withEffects adds to a failure the calls that are known to have taken effect.
func withEffects(failure error, made []store.MadeCall) error {
	done := partly.DoneError{Failure: failure}
	for _, one := range made {
		if fate := one.Fate(); !fate.Settled() || fate.Harmless() {
			continue
		}
		done.Calls = append(done.Calls, strings.TrimSpace(one.Provider+" "+one.Step))
		switch {
		case one.Amount != provider.Amount{}:
			done.Money = true
		case onlyPrepares(one, made):
		case len(done.Calls) == len(made) && !operations.Moves(one.Provider, one.Operation):
			done.Last = true
		default:
			done.Money = true
		}
	}
	if done.Calls == nil {
		return failure
	}
	return &done
}

// onlyPrepares reports whether a call is known to move no money: it creates a customer, for example, or the order that
// another of the calls captures.
func onlyPrepares(one store.MadeCall, made []store.MadeCall) bool {
	purposeOf := func(call store.MadeCall) operations.Purpose {
		return operations.NatureOf(call.Provider, call.Operation).Purpose
	}
	return purposeOf(one) == operations.Prepares || slices.ContainsFunc(made, func(next store.MadeCall) bool {
		continues := next.Provider == one.Provider && next.Step == one.Step && strings.HasPrefix(next.Operation, one.Operation+"/")
		return continues && (purposeOf(next) == operations.Confirms || purposeOf(next) == operations.Captures)
	})
}
