// Package roles finds out what a store can do. Call [Of] once, where a store enters, and pass the result on.
package roles

import (
	"cmp"
	"context"
	"database/sql"

	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/internal/sagas/idle"
	"github.com/oncebox/oncebox/store"
)

// Store has a field for each role of a store, which is nil if the store lacks that role. A Store is shared between
// goroutines: to change a field, make a copy.
type Store struct {
	// Consuming.
	Inbox          store.Inbox
	Records        store.Records
	Answering      store.Answering
	Batches        store.Batches
	Versioned      store.Versioned
	Forgetting     store.Forgetting
	Distrusting    store.Distrusting
	Marking        store.Marking
	Drops          store.Drops
	Excluding      store.Excluding
	Deferring      store.Deferring
	BatchDeferring store.BatchDeferring

	// Publishing.
	Appender     store.Appender
	Canceler     store.Canceler
	Outbox       store.Outbox
	Listening    store.Listening
	Idling       store.Idling
	HoldupReader store.HoldupReader
	RetryReader  store.RetryReader

	// Sagas.
	Sagas      store.Sagas
	SagaTimers store.SagaTimers
	IdleSagas  idle.Holder

	// Deployments, pauses and rebuilds.
	Contracts store.Contracts
	Lifecycle store.Lifecycle

	// Watching.
	Watched        store.Watched
	ReportFinder   store.ReportFinder
	RecordLister   store.RecordLister
	DeferralReader store.DeferralReader
	ParkedCounter  store.ParkedCounter
	Staleness      store.Staleness
	Streaming      store.Streaming
	Grouping       store.Grouping
	Forecasting    store.Forecasting
	Auditing       store.Auditing

	// Repairing and removing.
	Repairs          store.Repairs
	Releasing        store.Releasing
	Resolver         store.Resolver
	Operator         store.Operator
	DeferralOperator store.DeferralOperator
	Retiring         store.Retiring
	ConsumerRetiring store.ConsumerRetiring
	Sweeping         store.Sweeping
	Expiring         store.Expiring
	Erasing          store.Erasing

	// Hints and limits.
	Checking   store.Checking
	Advising   store.Advising
	Probing    store.Probing
	Encrypting store.Encrypting
	Limited    store.Limited
	Bounded    store.Bounded
	Isolating  Isolating
	OnSQL      store.OnSQL

	// Roles for which package store has no name.
	Clock        Clock
	Checker      Checker
	StateReader  StateReader
	LetterLister LetterLister
	LaneLister   LaneLister
	Housed       Housed
	Restorable   Restorable
	Waking       Waking
	Lagging      Lagging
	Withholding  Withholding
	Metered      metered.Store
	Rounds       rounds.Holder
	Fence        *Fence

	// NoTransactions means that the store embeds [store.NoTransactions]. A user's wrapper may hide that.
	NoTransactions bool
	// Narrowed means that roles are hidden on purpose, so that their lack deserves no warning; see [Store.Narrow].
	Narrowed bool
}

// Isolating is the role of a store whose database has a default isolation level.
type Isolating interface {
	// DefaultIsolation returns the level of a transaction that asks for none, which is at least read committed.
	DefaultIsolation(ctx context.Context) (sql.IsolationLevel, error)
}

// Of returns the roles of st, which may be nil. For a wrapper that embeds a [Carrier], they are the carried ones.
// Of allocates, so keep it off the path of a message.
func Of(st any) *Store {
	if found, ok := st.(*Store); ok {
		return found
	}
	if wrapper, ok := st.(interface{ carried() *Store }); ok && wrapper.carried() != nil {
		return wrapper.carried()
	}
	s := new(Store)
	s.Inbox, _ = st.(store.Inbox)
	s.Records, _ = st.(store.Records)
	s.Answering, _ = st.(store.Answering)
	s.Batches, _ = st.(store.Batches)
	s.Versioned, _ = st.(store.Versioned)
	s.Forgetting, _ = st.(store.Forgetting)
	s.Distrusting, _ = st.(store.Distrusting)
	s.Marking, _ = st.(store.Marking)
	s.Drops, _ = st.(store.Drops)
	s.Excluding, _ = st.(store.Excluding)
	s.Deferring, _ = st.(store.Deferring)
	s.BatchDeferring, _ = st.(store.BatchDeferring)
	s.Appender, _ = st.(store.Appender)
	s.Canceler, _ = st.(store.Canceler)
	s.Outbox, _ = st.(store.Outbox)
	s.Listening, _ = st.(store.Listening)
	s.Idling, _ = st.(store.Idling)
	s.HoldupReader, _ = st.(store.HoldupReader)
	s.RetryReader, _ = st.(store.RetryReader)
	s.Sagas, _ = st.(store.Sagas)
	s.SagaTimers, _ = st.(store.SagaTimers)
	s.IdleSagas, _ = st.(idle.Holder)
	s.Contracts, _ = st.(store.Contracts)
	s.Lifecycle, _ = st.(store.Lifecycle)
	s.Watched, _ = st.(store.Watched)
	s.ReportFinder, _ = st.(store.ReportFinder)
	s.RecordLister, _ = st.(store.RecordLister)
	s.DeferralReader, _ = st.(store.DeferralReader)
	s.ParkedCounter, _ = st.(store.ParkedCounter)
	s.Staleness, _ = st.(store.Staleness)
	s.Streaming, _ = st.(store.Streaming)
	s.Grouping, _ = st.(store.Grouping)
	s.Forecasting, _ = st.(store.Forecasting)
	s.Auditing, _ = st.(store.Auditing)
	s.Repairs, _ = st.(store.Repairs)
	s.Releasing, _ = st.(store.Releasing)
	s.Resolver, _ = st.(store.Resolver)
	s.Operator, _ = st.(store.Operator)
	s.DeferralOperator, _ = st.(store.DeferralOperator)
	s.Retiring, _ = st.(store.Retiring)
	s.ConsumerRetiring, _ = st.(store.ConsumerRetiring)
	s.Sweeping, _ = st.(store.Sweeping)
	s.Expiring, _ = st.(store.Expiring)
	s.Erasing, _ = st.(store.Erasing)
	s.Checking, _ = st.(store.Checking)
	s.Advising, _ = st.(store.Advising)
	s.Probing, _ = st.(store.Probing)
	s.Encrypting, _ = st.(store.Encrypting)
	s.Limited, _ = st.(store.Limited)
	s.Bounded, _ = st.(store.Bounded)
	s.Isolating, _ = st.(Isolating)
	s.OnSQL, _ = st.(store.OnSQL)
	s.Clock, _ = st.(Clock)
	s.Checker, _ = st.(Checker)
	s.StateReader, _ = st.(StateReader)
	s.LetterLister, _ = st.(LetterLister)
	s.LaneLister, _ = st.(LaneLister)
	s.Housed, _ = st.(Housed)
	s.Restorable, _ = st.(Restorable)
	s.Waking, _ = st.(Waking)
	s.Lagging, _ = st.(Lagging)
	s.Withholding, _ = st.(Withholding)
	s.Metered, _ = st.(metered.Store)
	s.Rounds, _ = st.(rounds.Holder)
	s.Fence = fenceOf(st)
	s.NoTransactions = s.Inbox != nil && !store.HasTransactions(s.Inbox)
	return s
}

// Carrier takes roles through a public constructor, whose parameter is an interface. A wrapper of the store embeds it.
type Carrier struct{ roles *Store }

// Carry returns the Carrier for which [Of] returns s.
func Carry(s *Store) Carrier { return Carrier{s} }

func (c Carrier) carried() *Store { return c.roles }

// Narrow returns the roles of view, which wraps the store to hide or intercept roles on purpose. What is true of the whole
// store stays visible: its limits, contracts and restores. The caller may change the result.
func (s *Store) Narrow(view any) *Store {
	narrow := *Of(view)
	narrow.Narrowed = true
	narrow.Bounded, narrow.Isolating, narrow.NoTransactions = s.Bounded, s.Isolating, s.NoTransactions
	narrow.Contracts, narrow.Lifecycle = s.Contracts, s.Lifecycle
	narrow.Distrusting, narrow.Housed, narrow.Fence = s.Distrusting, s.Housed, s.Fence
	narrow.Sagas = cmp.Or(narrow.Sagas, s.Sagas) // only a store with sagas can hold a restore open
	return &narrow
}

// Bounds returns the limits that the store states, or zero.
func (s *Store) Bounds() store.Bounds {
	if s.Bounded == nil {
		return store.Bounds{}
	}
	return s.Bounded.Bounds()
}

// Check is as in [store.Checking]. A store without that role passes.
func (s *Store) Check(ctx context.Context, use store.Use) error {
	if s.Checker == nil {
		return nil
	}
	return s.Checker.Check(ctx, use)
}

// AllInUse is as in [store.Advising], and 0 without that role.
func (s *Store) AllInUse() int {
	if s.Advising == nil {
		return 0
	}
	return s.Advising.AllInUse()
}

// Next returns the log attribute with the command that an operator runs next, or nil if the store knows none.
func (s *Store) Next(arguments ...string) []any {
	if s.Advising == nil {
		return nil
	}
	if command := s.Advising.Command(arguments...); command != "" {
		return []any{"next", command}
	}
	return nil
}
