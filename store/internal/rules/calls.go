package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// Calls are the provider calls of a record, in all its generations. Its methods return a changed copy.
type Calls []store.MadeCall

func (c Calls) find(lease store.RecordLease, asked provider.Call) int {
	return slices.IndexFunc(c, func(one store.MadeCall) bool {
		return one.Generation == lease.Generation && one.Provider == asked.Provider && one.Step == asked.Step && one.Operation == asked.Operation
	})
}

// Open is [store.ProviderCalls.OpenCall].
func (c Calls) Open(of *Record, lease store.RecordLease, asked provider.Call, now time.Time) (_ Calls, key string, err error) {
	if of.CheckOwner(lease) != nil || !of.LockedUntil.After(now) {
		return c, "", fmt.Errorf("note call: %w", dedup.ErrLeaseLost)
	}
	next, at := slices.Clone(c), c.find(lease, asked)
	if at < 0 {
		at = len(next)
		next = append(next, store.MadeCall{Provider: asked.Provider, Step: asked.Step, Operation: asked.Operation, Generation: lease.Generation})
	}
	made := &next[at]
	if made.Entry, err = made.Open(asked, now); err != nil {
		return c, "", err
	}
	made.Times++
	made.Reference = cmp.Or(made.Reference, asked.Reference)
	made.Amount = cmp.Or(asked.Amount, made.Amount)
	made.Window, made.SuccessWindow = new(asked.Window.Truncate(time.Microsecond)), new(asked.SuccessWindow.Truncate(time.Microsecond))
	return next, made.Key, nil
}

// Close is [store.ProviderCalls.CloseCall].
func (c Calls) Close(of *Record, lease store.RecordLease, asked provider.Call, outcome provider.Outcome) Calls {
	at := c.find(lease, asked)
	if at < 0 || outcome == provider.Rejected && of.LockVersion != of.token(lease) {
		return c
	}
	next := slices.Clone(c)
	next[at].Entry = next[at].Close(outcome)
	return next
}

// Dismiss is [provider.Entry.Dismiss] for the calls of a generation.
func (c Calls) Dismiss(generation int) Calls {
	next := slices.Clone(c)
	for i, one := range next {
		if one.Generation == generation {
			next[i].Entry = one.Dismiss()
		}
	}
	return next
}

// Listed is [store.ProviderCalls.Calls].
func (c Calls) Listed(of *Record) (made []store.MadeCall) {
	for _, one := range c {
		if one.Reference == "" {
			one.Reference = one.DerivedReference(of.Consumer.Name, of.Key)
		}
		one.Window, one.SuccessWindow = new(*one.Window), new(*one.SuccessWindow)
		made = append(made, one)
	}
	slices.SortFunc(made, func(a, b store.MadeCall) int {
		return cmp.Or(a.FirstAt.Compare(b.FirstAt), cmp.Compare(a.Provider, b.Provider), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Operation, b.Operation))
	})
	return made
}
