package storetest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// Run tests the backend returned by open against all of the contract that its roles allow. For each tier it logs how
// much was run, and what was left out for want of which role. A backend without any role fails.
func Run(t *testing.T, open func(t *testing.T) Backend) {
	require.Positive(t, runTiers(t, open, allTiers...), "nothing was tested: the Backend has no role")
}

// Batches runs only the part of [Run] that tests [store.Batches].
func Batches(t *testing.T, open func(t *testing.T) Backend) {
	runTiers(t, open, tier{speedTier.name, batchParts})
}

// Operating runs only the part of [Run] that tests monitoring, sweeping and repairs.
func Operating(t *testing.T, open func(t *testing.T) Backend) {
	runTiers(t, open, tier{operatingTier.name, upkeepParts})
}

// Records runs only the part of [Run] that tests the leased path, with what operators do to records.
func Records(t *testing.T, open func(t *testing.T) Backend) {
	runTiers(t, open, leasedTier, tier{operatingTier.name, recordRepairParts})
}

// Sagas runs only the part of [Run] that tests sagas.
func Sagas(t *testing.T, open func(t *testing.T) Backend) { runTiers(t, open, sagaTier) }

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
	allTiers = []tier{baseTier, leasedTier, transactionalTier, relayTier, sagaTier, operatingTier, speedTier}

	baseTier   = tier{"base", []part{{"DeadLetters", deadLetters}}}
	leasedTier = tier{"leased", []part{
		{"Owning", owning}, {"Fencing", fencing}, {"Keys", keys}, {"Settling", settling}, {"Answers", answers},
		{"Calls", calls}, {"References", references}, {"SettlingMessages", settlingMessages}, {"RecordHistories", recordHistories},
	}}
	transactionalTier = tier{"transactional", []part{
		{"Claiming", claiming}, {"ClaimingAlso", claimingAlso}, {"StableTime", stableTime}, {"Committing", committing},
		{"Failing", failing}, {"Histories", histories},
	}}
	relayTier = tier{"relay", []part{{"Appending", appending}, {"Windows", windows}, {"Leases", leases}, {"Parking", parking}}}
	sagaTier  = tier{"sagas", []part{
		{"OpeningSagas", openingSagas}, {"ChangingSagas", changingSagas}, {"TakingSagas", takingSagas},
		{"ListingSagas", listingSagas}, {"SagaHistories", sagaHistories},
	}}
	operatingTier = tier{"operating", slices.Concat(upkeepParts, recordRepairParts, []part{{"Operators", operators}})}
	speedTier     = tier{"speed", slices.Concat(batchParts, []part{{"GoingOn", goingOn}})}

	upkeepParts = []part{
		{"Reporting", reporting}, {"Overviews", overviews}, {"Sweeping", sweeping}, {"Repairing", repairing},
		{"Distrusting", distrusting}, {"Redriving", redriving},
	}
	recordRepairParts = []part{{"Resolving", resolving}, {"RedrivingRecords", redrivingRecords}, {"ListingRecords", listingRecords}}
	batchParts        = []part{{"Batching", batching}, {"BatchingMessages", batchingMessages}}
)

// runTiers starts the facts that the backend's roles allow, logs the others, and returns how many it has started.
func runTiers(t *testing.T, open func(t *testing.T) Backend, tiers ...tier) (runs int) {
	has := rolesOf(t, open(t))
	for _, tier := range tiers {
		var all, started int
		var report strings.Builder
		for _, part := range tier.parts {
			facts := part.facts()
			allowed, leftOut := choose(facts, has)
			all, started = all+len(facts), started+len(allowed)
			for _, line := range leftOut {
				fmt.Fprintf(&report, "\n%s: %s", part.name, line)
			}
			if len(allowed) > 0 {
				t.Run(part.name, func(t *testing.T) { t.Parallel(); runFacts(t, open, allowed) })
			}
		}
		t.Logf("tier %s: %d of %d facts are tested%s", tier.name, started, all, &report)
		runs += started
	}
	return runs
}

// runAlone runs the facts of one part directly below t. The caller has asked for them, so it fails if none can run.
func runAlone(t *testing.T, open func(t *testing.T) Backend, facts []fact) {
	allowed, leftOut := choose(facts, rolesOf(t, open(t)))
	for _, line := range leftOut {
		t.Log(line)
	}
	require.NotEmpty(t, allowed, "nothing was tested")
	runFacts(t, open, allowed)
}

func runFacts(t *testing.T, open func(t *testing.T) Backend, facts []fact) {
	for _, one := range facts {
		t.Run(one.name, func(t *testing.T) {
			t.Parallel()
			one.check(t, bench{Backend: open(t), t: t, another: open})
		})
	}
}

// choose returns the facts that the roles allow, and a line for each set of roles that others are left out for.
func choose(facts []fact, has roles) (allowed []fact, leftOut []string) {
	wanting := make(map[roles]int)
	for _, one := range facts {
		if missing := one.needs &^ has; missing != 0 {
			wanting[missing]++
			continue
		}
		allowed = append(allowed, one)
	}
	for _, missing := range slices.Sorted(maps.Keys(wanting)) {
		leftOut = append(leftOut, fmt.Sprintf("%d left out without %v", wanting[missing], missing))
	}
	return allowed, leftOut
}

// roles is a set of what a [Backend] may have.
type roles uint32

const (
	withBase  roles = 1 << iota
	withUnits       // implies withBase and withWrites
	withWrites
	withLetters
	withRecords
	withCalls
	withReferences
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
)

// fields tells the author of a backend how to supply each role.
var fields = map[roles]string{
	withBase: "Inbox", withUnits: "an Inbox with transactions", withWrites: "Write, Read and Abort", withLetters: "Letters",
	withRecords: "Records", withCalls: "Calls", withReferences: "References", withOutbox: "Outbox", withSagas: "Sagas",
	withSweeping: "Sweeping", withWatched: "Watched", withResolver: "Resolver", withRepairs: "Repairs",
	withOperator: "Operator", withExpects: "Expects", withDistrusting: "store.Distrusting in Inbox",
	withBatches: "store.Batches in Inbox", withOnward: "store.Onward in its units", withHoldups: "store.HoldupReader in Outbox",
}

func (r roles) String() string {
	var names []string
	for _, one := range slices.Sorted(maps.Keys(fields)) {
		if r&one != 0 {
			names = append(names, fields[one])
		}
	}
	return strings.Join(names, " + ")
}

// rolesOf finds out what a backend has. It uses the backend up.
func rolesOf(t *testing.T, b Backend) (has roles) {
	unit := probe(t, b)
	writes := b.Write != nil && b.Read != nil && b.Abort != nil
	require.True(t, unit == nil || writes, "a Backend with transactions needs Write, Read and Abort")
	for role, set := range map[roles]bool{
		withBase: b.Inbox != nil, withUnits: unit != nil, withWrites: writes, withLetters: b.Letters != nil,
		withRecords: b.Records != nil, withCalls: b.Calls != nil, withReferences: b.References,
		withOutbox: b.Outbox != nil, withSagas: b.Sagas != nil, withSweeping: b.Sweeping != nil, withWatched: b.Watched != nil,
		withResolver: b.Resolver != nil, withRepairs: b.Repairs != nil, withOperator: b.Operator != nil, withExpects: b.Expects,
		withDistrusting: is[store.Distrusting](b.Inbox), withBatches: unit != nil && is[store.Batches](b.Inbox),
		withOnward: is[store.Onward](unit), withHoldups: is[store.HoldupReader](b.Outbox),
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
