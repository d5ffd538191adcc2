// Package storetest tests a backend against the contract of package store. Every backend runs it:
//
//	func TestContract(t *testing.T) {
//		storetest.Run(t, func(t *testing.T) storetest.Backend { … })
//	}
//
// Each sentence of the contract is a subtest. [Histories] compares random sequences of operations with a model, first
// sequentially, then concurrently. [RecordHistories] covers the leased path, and [SagaHistories] sagas.
package storetest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Backend is a store under test. It must be empty and not shared between tests.
type Backend struct {
	// Inbox and Letters are the store's required roles.
	Inbox   store.Inbox
	Letters store.DeadLetters
	// Repeats declares that the store cannot detect savepoints, and so stores repeated messages again.
	Repeats bool
	// Outbox and Operator are the store's outbox roles. Optional.
	Outbox   store.Outbox
	Operator store.Operator
	// Records, Calls and Resolver are its roles on the leased path. Optional.
	Records  store.Records
	Calls    store.ProviderCalls
	Resolver store.Resolver
	// References declares that Calls stores the reference and windows of each call.
	References bool
	// Expects declares that Operator checks [store.Order].Expect, and that Repairs checks the Expect and Until of a
	// [store.LetterOrder].
	Expects bool
	// Sagas is the store's role for sagas. Optional.
	Sagas store.Sagas
	// Sweeping and Watched are its roles for retention and monitoring. Optional.
	Sweeping store.Sweeping
	Watched  store.Watched
	// Repairs is its role for managing dead letters and claims. Optional.
	Repairs store.Repairs
	// Advance moves the store's clock by d, which may be negative. It is never called concurrently.
	Advance func(ctx context.Context, d time.Duration) error
	// Write makes a business write in the transaction that ctx carries.
	Write func(ctx context.Context, value string) error
	// Read returns all committed business writes, in any order.
	Read func(ctx context.Context) ([]string, error)
	// Abort makes the transaction in ctx unable to commit and returns no error.
	Abort func(ctx context.Context) error
}

// Run tests the backend returned by open against the contract of the roles that it has. Inbox and Letters are
// required; see package store for the order in which to implement the others.
func Run(t *testing.T, open func(t *testing.T) Backend) {
	b := open(t)
	run := group(t, open)
	run("Claiming", claiming)
	run("ClaimingAlso", claimingAlso)
	run("StableTime", stableTime)
	run("Committing", committing)
	run("Failing", failing)
	run("DeadLetters", deadLetters)
	run("Histories", Histories)
	run("GoingOn", goingOn)
	if b.Outbox != nil {
		run("Appending", appending)
		run("Windows", windows)
		run("Leases", leases)
		run("Parking", parking)
	}
	if b.Outbox != nil && b.Operator != nil {
		run("Operators", operators)
	}
	batches(t, open, b)
	records(t, open, b)
	sagas(t, open, b)
	operating(t, open, b)
}

// group returns a function that runs a part of the contract as a parallel subtest.
func group(t *testing.T, open func(t *testing.T) Backend) func(name string, check func(t *testing.T, open func(t *testing.T) Backend)) {
	return func(name string, check func(t *testing.T, open func(t *testing.T) Backend)) {
		t.Run(name, func(t *testing.T) { t.Parallel(); check(t, open) })
	}
}

// Batches runs only the part of [Run] that tests [store.Batches].
func Batches(t *testing.T, open func(t *testing.T) Backend) { batches(t, open, open(t)) }

func batches(t *testing.T, open func(t *testing.T) Backend, b Backend) {
	if _, can := b.Inbox.(store.Batches); !can {
		return
	}
	run := group(t, open)
	run("Batching", batching)
	if b.Outbox != nil {
		run("BatchingMessages", batchingMessages)
	}
}

// Operating runs only the part of [Run] that tests monitoring, sweeping and repairs. It tests nothing unless Outbox,
// Records, Calls, Resolver, Sagas, Repairs, Watched and Sweeping are all set.
func Operating(t *testing.T, open func(t *testing.T) Backend) { operating(t, open, open(t)) }

func operating(t *testing.T, open func(t *testing.T) Backend, b Backend) {
	if slices.Contains([]any{b.Outbox, b.Records, b.Calls, b.Resolver, b.Sagas, b.Repairs, b.Watched, b.Sweeping}, nil) {
		return // these tests span all roles
	}
	run := group(t, open)
	run("Reporting", reporting)
	run("Overviews", overviews)
	run("Sweeping", sweeping)
	run("Repairing", repairing)
	run("Distrusting", distrusting)
	run("Redriving", redriving)
}

// Records runs only the part of [Run] that tests the leased path.
func Records(t *testing.T, open func(t *testing.T) Backend) { records(t, open, open(t)) }

func records(t *testing.T, open func(t *testing.T) Backend, b Backend) {
	run := group(t, open)
	if b.Records == nil || b.Calls == nil {
		return
	}
	run("Owning", owning)
	run("Fencing", fencing)
	run("Keys", keys)
	run("Settling", settling)
	run("Answers", answers)
	run("Calls", calls)
	if b.References {
		run("References", references)
	}
	if b.Outbox != nil {
		run("SettlingMessages", settlingMessages)
	}
	if b.Resolver != nil {
		run("Resolving", resolving)
		run("RecordHistories", RecordHistories)
	}
	if b.Resolver != nil && b.Outbox != nil && b.Repairs != nil {
		run("RedrivingRecords", redrivingRecords)
		run("ListingRecords", listingRecords)
	}
}

// Sagas runs only the part of [Run] that tests sagas.
func Sagas(t *testing.T, open func(t *testing.T) Backend) { sagas(t, open, open(t)) }

func sagas(t *testing.T, open func(t *testing.T) Backend, b Backend) {
	if b.Sagas == nil || b.Outbox == nil {
		return
	}
	run := group(t, open)
	run("OpeningSagas", openingSagas)
	run("ChangingSagas", changingSagas)
	run("TakingSagas", takingSagas)
	run("ListingSagas", listingSagas)
	run("SagaHistories", SagaHistories)
}

// fact is one sentence of the contract.
type fact struct {
	name  string
	check func(t *testing.T, b bench)
}

func runFacts(t *testing.T, open func(t *testing.T) Backend, facts []fact) {
	for _, one := range facts {
		t.Run(one.name, func(t *testing.T) {
			t.Parallel()
			one.check(t, bench{Backend: open(t), t: t})
		})
	}
}

// billing is the consumer of most tests.
var billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}

// claimOf is billing's claim on a key.
func claimOf(t testing.TB, id string) store.Claim {
	return claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: id})
}

func claimFor(t testing.TB, consumer store.Consumer, key dedup.Key) store.Claim {
	t.Helper()
	identify := dedup.NewClaimID
	if consumer.Shadow {
		identify = dedup.NewShadowClaimID
	}
	id, err := identify(consumer.Name, key)
	require.NoError(t, err)
	return store.Claim{ID: id, Consumer: consumer, At: key.At}
}

// bench is a backend with the steps that tests repeat.
type bench struct {
	Backend
	t *testing.T
}

// take claims and expects to get it.
func (b bench) take(claim store.Claim) store.Unit {
	b.t.Helper()
	unit, held, err := b.Inbox.Begin(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	require.NotNil(b.t, unit)
	b.t.Cleanup(func() { _ = unit.Rollback(context.WithoutCancel(b.t.Context())) }) // for a fact that fails
	return unit
}

// meet claims and expects to find the claim held.
func (b bench) meet(claim store.Claim) *store.Held {
	b.t.Helper()
	unit, held, err := b.Inbox.Begin(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.NotNil(b.t, held)
	require.Nil(b.t, unit, "a unit stays open behind a held claim")
	return held
}

// finish claims, writes value and commits.
func (b bench) finish(claim store.Claim, value string) {
	b.t.Helper()
	unit := b.take(claim)
	b.write(unit, value)
	require.NoError(b.t, unit.Commit(b.t.Context()))
}

func (b bench) write(unit store.Unit, value string) {
	b.t.Helper()
	require.NoError(b.t, b.Write(unit.Context(b.t.Context()), value))
}

func (b bench) written(values ...string) {
	b.t.Helper()
	got, err := b.Read(b.t.Context())
	require.NoError(b.t, err)
	require.ElementsMatch(b.t, values, got)
}

func (b bench) letters() []store.StoredLetter {
	b.t.Helper()
	letters, err := b.Letters.Letters(b.t.Context(), billing.Name, 100)
	require.NoError(b.t, err)
	return letters
}
