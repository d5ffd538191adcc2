package storetest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// Run tests the backend returned by open against all of the contract that its roles allow. At its end it logs how many
// facts of each tier were run, which roles would bring in the others, and which roles it has no facts for. It fails if
// the roles allow none.
func Run(t *testing.T, open func(t *testing.T) Backend) {
	has := rolesOf(t, open(t))
	told := report{whole: true}
	t.Cleanup(func() { t.Log(&told) })
	for _, tier := range allTiers {
		of := &tally{name: tier.name}
		told.tiers = append(told.tiers, of)
		for _, part := range tier.parts {
			if facts := told.choose(of, part.facts(), has); len(facts) > 0 {
				t.Run(part.name, func(t *testing.T) { t.Parallel(); runFacts(t, open, facts) })
			}
		}
	}
	require.Positive(t, told.allowed, nothingTested)
}

// tier is a tier of package store, with the parts of the contract that are about it.
type tier struct {
	name  string
	parts []part
}

// part is a subtest with the facts about one subject.
type part struct {
	name  string
	facts func() []fact
}

// fact is one sentence of the contract.
type fact struct {
	name  string
	needs roles
	check func(t *testing.T, b bench)
}

var (
	allTiers = []tier{baseTier, leasedTier, transactionalTier, relayTier, sagaTier, flowTier, serviceTier, operatingTier, speedTier}

	baseTier   = tier{"base", []part{{"DeadLetters", deadLetters}, {"SetUps", setUps}}}
	leasedTier = tier{"leased", []part{
		{"Owning", owning}, {"Fencing", fencing}, {"Keys", keys}, {"Settling", settling}, {"Answers", answers},
		{"Calls", calls}, {"References", references}, {"SettlingMessages", settlingMessages},
		{"ForgettingRecords", forgettingRecords}, {"RecordHistories", recordHistories},
	}}
	transactionalTier = tier{"transactional", []part{
		{"Claiming", claiming}, {"ClaimingAlso", claimingAlso}, {"StableTime", stableTime}, {"Committing", committing},
		{"Failing", failing}, {"Counting", counting}, {"Sending", sending}, {"Forgetting", forgetting}, {"Histories", histories},
		{"Answering", answering},
	}}
	relayTier = tier{"relay", []part{
		{"Appending", appending}, {"Canceling", canceling}, {"Windows", windows}, {"Leases", leases}, {"Parking", parking},
	}}
	sagaTier = tier{"sagas", []part{
		{"OpeningSagas", openingSagas}, {"ChangingSagas", changingSagas}, {"TakingSagas", takingSagas},
		{"ListingSagas", listingSagas}, {"SagaHistories", sagaHistories},
	}}
	flowTier = tier{"flow", []part{
		{"Deferral", deferral}, {"DeferredLetters", deferredLetters}, {"Unclaimed", unclaimed}, {"Versions", versions}, {"Marks", marks},
		{"StaleMessages", staleMessages}, {"ShowingDeferrals", showingDeferrals},
	}}
	serviceTier   = tier{"service", []part{{"Contracts", contracts}, {"Lifecycle", pausingAndRebuilding}}}
	operatingTier = tier{"operating", slices.Concat(upkeepParts, recordRepairParts, []part{
		{"Operators", operators}, {"RetiringConsumers", retiringConsumers}, {"Attention", attention}, {"Auditing", auditing},
		{"Erasing", erasing}, {"Excluding", excluding},
	})}
	speedTier = tier{"speed", slices.Concat(batchParts, []part{{"GoingOn", goingOn}, {"DeferringTogether", deferringTogether}, {"Hints", hints}, {"Waking", waking}})}

	upkeepParts = []part{
		{"Reporting", reporting}, {"Overviews", overviews}, {"Sweeping", sweeping}, {"Expiring", expiring},
		{"Repairing", repairing}, {"Distrusting", distrusting}, {"Redriving", redriving}, {"Forecasting", forecasting},
		{"RedriveOrder", redriveOrder},
	}
	recordRepairParts = []part{{"Resolving", resolving}, {"RedrivingRecords", redrivingRecords}, {"ListingRecords", listingRecords}, {"Commands", commands}}
	batchParts        = []part{{"Batching", batching}, {"BatchingMessages", batchingMessages}}
)

const (
	nothingTested = "nothing was tested: the Backend lacks the roles"
	// neverTested are the roles of package store that no fact is about. A [Backend] can't supply the keys, the streams and the
	// transaction of database/sql that they would need.
	neverTested = "Encrypting, Grouping, OnSQL, Streaming"
)

// runAlone runs the facts of one part directly below t. The caller has asked for them, so it fails if none can run.
func runAlone(t *testing.T, open func(t *testing.T) Backend, facts []fact) {
	told := report{tiers: []*tally{{name: "histories"}}}
	facts = told.choose(told.tiers[0], facts, rolesOf(t, open(t)))
	t.Cleanup(func() { t.Log(&told) })
	require.NotEmpty(t, facts, nothingTested)
	runFacts(t, open, facts)
}

func runFacts(t *testing.T, open func(t *testing.T) Backend, facts []fact) {
	for _, one := range facts {
		t.Run(one.name, func(t *testing.T) {
			t.Parallel()
			one.check(t, bench{Backend: open(t), t: t, another: open})
		})
	}
}

// report is what a run has tested, and what it has left out.
type report struct {
	whole   bool // the run is about all tiers
	tiers   []*tally
	allowed int   // how many facts the roles allow
	wanting roles // what the others need
}

// tally counts the facts of a tier.
type tally struct {
	name string
	all  int
	ran  atomic.Int64 // the flags of go test may select fewer than are allowed
}

// choose returns the facts that the roles allow, which count themselves when they run, and notes the others.
func (r *report) choose(of *tally, facts []fact, has roles) (allowed []fact) {
	for _, one := range facts {
		if missing := one.needs &^ has; missing != 0 {
			r.wanting |= missing
			continue
		}
		allowed = append(allowed, fact{one.name, one.needs, func(t *testing.T, b bench) {
			of.ran.Add(1)
			one.check(t, b)
		}})
	}
	of.all, r.allowed = of.all+len(facts), r.allowed+len(allowed)
	return allowed
}

// String returns at most three lines.
func (r *report) String() string {
	var counts []string
	unselected := int64(r.allowed)
	for _, one := range r.tiers {
		counts = append(counts, fmt.Sprintf("%s %d/%d", one.name, one.ran.Load(), one.all))
		unselected -= one.ran.Load()
	}
	text := "facts run: " + strings.Join(counts, ", ")
	if r.allowed == 0 {
		text += "; nothing was tested"
	}
	if unselected > 0 {
		text += fmt.Sprintf("; %d more were not selected, or could not start", unselected)
	}
	if r.wanting != 0 {
		text += "\nleft out for want of: " + r.wanting.String()
	}
	if r.whole {
		text += "\nroles that are never tested here: " + neverTested
	}
	return text
}

// roles is a set of what a [Backend] may have.
type roles uint64

const (
	withBase  roles = 1 << iota
	withUnits       // implies withBase and withWrites
	withWrites
	withLetters
	withRecords
	withCalls
	withReferences
	withAmounts
	withOutbox
	withSagas
	withSweeping
	withWatched
	withResolver
	withRepairs
	withOperator
	withExpects
	withDistrusting
	withBatches // implies withUnits
	withOnward  // implies withUnits
	withHoldups
	withAppender
	withForgetting
	withDeferring
	withVersioned
	withMarking
	withDrops
	withCanceler
	withExpiring
	withForecasting
	withContracts
	withStaleness
	withResend
	withRejected
	withDenied
	withDisconnected
	withUnreachable
	withUnprivileged
	withUnprepared
	withIncomplete
	withAnswering
	withBatchDeferring
	withRetiring
	withLifecycle
	withDeferralReader
	withDeferralOperator
	withErasing
	withExcluding
	withAuditing
	withReportFinder
	withJobRetiring
	withParkedCounter
	withSagaTimers
	withIdling
	withListening
	withLimited
	withBounded
	withAdvising
	withFinishing
	withWatchful
	withLanes
)

// fields tells the author of a backend how to supply each role.
var fields = map[roles]string{
	withBase: "Inbox", withUnits: "an Inbox with transactions", withWrites: "Write, Read and Abort", withLetters: "Letters",
	withRecords: "Records", withCalls: "Calls", withReferences: "References", withOutbox: "Outbox", withSagas: "Sagas",
	withAmounts: "Amounts", withSweeping: "Sweeping", withWatched: "Watched", withResolver: "Resolver", withRepairs: "Repairs",
	withOperator: "Operator", withExpects: "Expects", withDistrusting: "store.Distrusting in Inbox",
	withBatches: "store.Batches in Inbox", withOnward: "store.Onward in its units", withHoldups: "store.HoldupReader in Outbox",
	withAppender: "store.Appender in Inbox", withForgetting: "store.Forgetting in Inbox",
	withDeferring: "store.Deferring in Inbox", withVersioned: "store.Versioned in Inbox", withMarking: "store.Marking in Inbox",
	withDrops: "store.Drops in Inbox", withCanceler: "store.Canceler in Outbox", withExpiring: "store.Expiring in Sweeping",
	withForecasting: "store.Forecasting in Repairs", withContracts: "store.Contracts in Inbox", withStaleness: "store.Staleness in Inbox",
	withRetiring: "store.ConsumerRetiring in Inbox", withLifecycle: "store.Lifecycle in Inbox",
	withResend:   "Outbox, or store.Releasing in Repairs",
	withRejected: "Troubles.Rejected", withDenied: "Troubles.Denied", withDisconnected: "Troubles.Disconnected",
	withUnreachable: "Troubles.Unreachable", withUnprivileged: "Troubles.Unprivileged",
	withUnprepared: "Troubles.Unprepared", withIncomplete: "Troubles.Incomplete",
	withAnswering: "store.Answering in Records", withBatchDeferring: "store.BatchDeferring in Inbox",
	withDeferralReader: "store.DeferralReader in Inbox", withDeferralOperator: "store.DeferralOperator in Inbox", withErasing: "store.Erasing in Inbox",
	withExcluding: "store.Excluding in Inbox", withAuditing: "store.Auditing in Inbox", withReportFinder: "store.ReportFinder in Inbox",
	withJobRetiring: "store.Retiring in Inbox", withParkedCounter: "store.ParkedCounter in Inbox", withSagaTimers: "store.SagaTimers in Inbox",
	withIdling: "store.Idling in Inbox", withListening: "store.Listening in Inbox", withLimited: "store.Limited in Inbox",
	withBounded: "store.Bounded in Inbox", withAdvising: "store.Advising in Inbox", withFinishing: "store.Finishing in its units",
	withWatchful: "store.Watchful in its units", withLanes: "the method ListLanes in Inbox",
}

func (r roles) String() string {
	var names []string
	for _, one := range slices.Sorted(maps.Keys(fields)) {
		if r&one != 0 {
			names = append(names, fields[one])
		}
	}
	return strings.Join(names, "; ")
}

// rolesOf finds out what a backend has. It uses the backend up.
func rolesOf(t *testing.T, b Backend) (has roles) {
	unit := probe(t, b)
	writes := b.Write != nil && b.Read != nil && b.Abort != nil
	require.True(t, unit == nil || writes, "a Backend with transactions needs Write, Read and Abort")
	for role, set := range map[roles]bool{
		withBase: b.Inbox != nil, withUnits: unit != nil, withWrites: writes, withLetters: b.Letters != nil,
		withRecords: b.Records != nil, withCalls: b.Calls != nil, withReferences: b.References, withAmounts: b.Amounts,
		withOutbox: b.Outbox != nil, withSagas: b.Sagas != nil, withSweeping: b.Sweeping != nil && !b.Expires, withWatched: b.Watched != nil,
		withResolver: b.Resolver != nil, withRepairs: b.Repairs != nil, withOperator: b.Operator != nil, withExpects: b.Expects,
		withDistrusting: is[store.Distrusting](b.Inbox), withBatches: unit != nil && is[store.Batches](b.Inbox),
		withOnward: is[store.Onward](unit), withHoldups: is[store.HoldupReader](b.Outbox),
		withAppender: is[store.Appender](b.Inbox), withForgetting: is[store.Forgetting](b.Inbox),
		withDeferring: is[store.Deferring](b.Inbox), withVersioned: is[store.Versioned](b.Inbox),
		withMarking: is[store.Marking](b.Inbox), withDrops: is[store.Drops](b.Inbox), withCanceler: is[store.Canceler](b.Outbox),
		withExpiring: is[store.Expiring](b.Sweeping), withForecasting: is[store.Forecasting](b.Repairs),
		withContracts: is[store.Contracts](b.Inbox), withStaleness: is[store.Staleness](b.Inbox), withRetiring: is[store.ConsumerRetiring](b.Inbox),
		withResend:   b.Outbox != nil || is[store.Releasing](b.Repairs),
		withRejected: b.Troubles.Rejected != nil, withDenied: b.Troubles.Denied != nil, withDisconnected: b.Troubles.Disconnected != nil,
		withUnreachable: b.Troubles.Unreachable != nil, withUnprivileged: b.Troubles.Unprivileged != nil,
		withUnprepared: b.Troubles.Unprepared != nil, withIncomplete: b.Troubles.Incomplete != nil,
		withAnswering: is[store.Answering](b.Records), withBatchDeferring: is[store.BatchDeferring](b.Inbox), withLifecycle: is[store.Lifecycle](b.Inbox),
		withDeferralReader: is[store.DeferralReader](b.Inbox), withDeferralOperator: is[store.DeferralOperator](b.Inbox), withErasing: is[store.Erasing](b.Inbox),
		withExcluding: is[store.Excluding](b.Inbox), withAuditing: is[store.Auditing](b.Inbox), withReportFinder: is[store.ReportFinder](b.Inbox),
		withJobRetiring: is[store.Retiring](b.Inbox), withParkedCounter: is[store.ParkedCounter](b.Inbox), withSagaTimers: is[store.SagaTimers](b.Inbox),
		withIdling: is[store.Idling](b.Inbox), withListening: is[store.Listening](b.Inbox), withLimited: is[store.Limited](b.Inbox),
		withBounded: is[store.Bounded](b.Inbox), withAdvising: is[store.Advising](b.Inbox), withFinishing: is[store.Finishing](unit),
		withWatchful: is[store.Watchful](unit), withLanes: is[laneLister](b.Inbox),
	} {
		if set {
			has |= role
		}
	}
	return has
}

// probe returns a unit that was rolled back, or nil if the backend has no transactions. It asks Begin, since a wrapper
// hides the answer of [store.HasTransactions].
func probe(t *testing.T, b Backend) store.Unit {
	if b.Inbox == nil {
		return nil
	}
	unit, _, err := b.Inbox.Begin(t.Context(), claimOf(t, "1"))
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	require.NoError(t, err)
	require.NotNil(t, unit, "the first claim in an empty store is not taken")
	require.NoError(t, unit.Rollback(t.Context()))
	return unit
}

func is[Role any](part any) bool {
	_, has := part.(Role)
	return has
}
