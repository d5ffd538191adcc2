package deployment

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// A stricter rule is for new consumers, and for programs that ask for it. This file finds out which rules a consumer has.

// readingOf returns the rules under which a consumer began.
func (all contracts) readingOf(ctx context.Context, st *roles.Store, name string) (contract.Reading, error) {
	if errors.Is(all.unkept, store.ErrNoTables) { // the schema is still that of release a31056e4
		return contract.Lenient, nil
	}
	if own := all.of(name); all.unkept != nil || own.IsSigned() {
		return own.Reading, nil //nolint:nilerr // a store that hides its contracts tells nothing
	}
	last, hasRun := all.reports[name]
	observed, observes := all.observers[name]
	switch {
	case hasRun && last.Settings.Types != "":
		return contract.Lenient, nil
	case hasRun, observes && observed.Settings.Types == "": // it was on a router of the program's own
		return contract.Strict, nil
	case observes && all.comeFromLenient():
		return contract.Lenient, nil
	case observes: // release e0af4f26 signs nothing for an observer
		return contract.Guessing, nil
	case !all.comeFromLenient():
		return contract.Strict, nil
	}
	whole, err := st.Watched.Overview(ctx) // it may have waited for its first message
	if slices.ContainsFunc(whole.Consumers, func(one store.ConsumerState) bool { return one.Name == name }) {
		return contract.Lenient, nil
	}
	return contract.Strict, servicestate.UnlessUnprepared(err)
}

// comeFromLenient reports whether a consumer that has signed nothing may be one of release a31056e4: no later release has run
// on the store, or the first that has found such consumers.
func (all contracts) comeFromLenient() bool {
	began := make(map[contract.Reading]bool)
	for _, one := range all.byName {
		began[one.Reading] = began[one.Reading] || one.IsSigned()
	}
	return !began[contract.Guessing] && (began[contract.Lenient] || !all.knowsBroker)
}

// Rules returns those that apply to the consumer. Until it has signed, only its own setting can make it lenient.
func (c *Consumer) Rules() contract.Reading { return c.rules(c.began) }

// rules returns those that apply if the consumer began under some.
func (c *Consumer) rules(began contract.Reading) contract.Reading { return cmp.Or(c.Reading, began) }

// AnyLenient reports whether the store shows that a consumer has the lenient rules.
func (r *Deployment) AnyLenient(ctx context.Context) bool {
	all, err := readContracts(ctx, r.Store, true)
	return err == nil && slices.ContainsFunc(r.Consumers, func(one *Consumer) bool {
		began, err := all.readingOf(ctx, r.Store, one.Name)
		return err == nil && one.rules(began) == contract.Lenient
	})
}

// AnyGuessing reports whether the store shows that a consumer began under release e0af4f26.
func (r *Deployment) AnyGuessing(ctx context.Context) bool {
	all, err := readContracts(ctx, r.Store, false)
	return err == nil && slices.ContainsFunc(r.Consumers, func(one *Consumer) bool {
		return all.of(one.Name).IsSigned() && all.of(one.Name).Reading == contract.Guessing
	})
}
