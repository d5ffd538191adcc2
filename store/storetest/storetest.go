// Package storetest is for authors of a backend. It tests a backend against the contract of package store. Every backend
// runs it:
//
//	func TestContract(t *testing.T) {
//		storetest.Run(t, func(t *testing.T) storetest.Backend { … })
//	}
//
// Each sentence of the contract is a subtest, and names the roles that it needs. [Run] goes through the tiers of package
// store, and runs each sentence for which the [Backend] has the roles. It logs how many of each tier it has run, the
// fields that would bring in the others, and the roles that it never tests. Read that with go test -v: a green run says
// nothing about a role that was not set.
//
// [Histories] compares random sequences of operations with a model, first sequentially, then concurrently.
// [RecordHistories] covers the leased path, and [SagaHistories] sagas.
package storetest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Backend is a store under test. It must be empty and not shared between tests. Set the roles that it has,
// and leave the others nil.
type Backend struct {
	// Inbox has the store's base role and, unless it embeds [store.NoTransactions], its transactions. All roles
	// that no other field names are looked for in it, as consumers do.
	Inbox store.Inbox
	// Letters lists its dead letters.
	Letters store.DeadLetters
	// Repeats declares that the store cannot detect savepoints, and so stores repeated messages again.
	Repeats bool
	// Conflicts declares that its transactions read a snapshot and don't wait for each other, and Queue that its outbox
	// deletes what a cursor has passed; see package store.
	Conflicts, Queue bool
	// Expires declares that its server deletes claims and records when their time is over, so that Sweeping does not.
	Expires bool
	// Skew declares how much longer than asked for its leases and delays may last, since its processes' clocks may differ.
	Skew time.Duration
	// Outbox and Operator are the store's outbox roles. [store.HoldupReader] is looked for in Outbox.
	Outbox   store.Outbox
	Operator store.Operator
	// Records, Calls and Resolver are its roles on the leased path.
	Records  store.Records
	Calls    store.ProviderCalls
	Resolver store.Resolver
	// References declares that Calls stores the reference and windows of each call.
	References bool
	// Amounts declares that Calls stores the amount of each call.
	Amounts bool
	// Expects declares that Operator checks [store.Order].Expect, and that Repairs checks the Expect and Until of a
	// [store.LetterOrder].
	Expects bool
	// Sagas is the store's role for sagas.
	Sagas store.Sagas
	// Sweeping and Watched are its roles for retention and monitoring. [store.Expiring] is looked for in Sweeping.
	Sweeping store.Sweeping
	Watched  store.Watched
	// Repairs is its role for managing dead letters and claims.
	Repairs store.Repairs
	// Advance moves the store's clock by d, which may be negative. It is never called concurrently. Required.
	Advance func(ctx context.Context, d time.Duration) error
	// Write makes a business write in the transaction that ctx carries. Write, Read and Abort are required of a
	// store with transactions; any other leaves them nil.
	Write func(ctx context.Context, value string) error
	// Read returns all committed business writes, in any order.
	Read func(ctx context.Context) ([]string, error)
	// Abort makes the transaction in ctx unable to commit and returns no error.
	Abort func(ctx context.Context) error
	// Troubles are optional. They bring in the facts about which failures count, and about incomplete set-ups.
	Troubles Troubles
}

// patience bounds a wait for a fact, on a busy machine too.
const patience = 3 * time.Minute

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
	return store.Claim{ID: id, Consumer: consumer, Scope: key.Scope, At: key.At}
}

// bench is a backend with the steps that tests repeat.
type bench struct {
	Backend
	t       *testing.T
	another func(t *testing.T) Backend // for a fact that needs several
}

// inInbox returns a role that the fact has named among its needs.
func inInbox[Role any](b bench) Role { return b.Inbox.(Role) }

// permitted expects that an operator's call has succeeded, unless it lacked rights: Inbox need only have those of a service.
func (b bench) permitted(err error) bool {
	b.t.Helper()
	if errors.Is(err, store.ErrNoRights) {
		b.t.Log("not tested, since Inbox lacks the rights:", err)
		return false
	}
	require.NoError(b.t, err)
	return true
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
