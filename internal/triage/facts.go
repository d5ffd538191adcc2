package triage

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Facts are what the rules are applied to.
type Facts struct {
	Whole     store.Overview
	Outbox    store.OutboxState
	Deferrals []store.Deferrals
	// Stale are the entities whose messages keep being stale.
	Stale []store.StaleEntity
	// Streams are those of Postgres as a broker.
	Streams []store.StreamState
	// Waits are the groups for which the clean-up of those waits.
	Waits []store.StreamWait
	// SagaLetters has the newest letters of each consumer whose letters belong to sagas.
	SagaLetters map[string][]store.StoredLetter
	// Interrupted has the jobs with runs that have no known end, none of which may have called a provider.
	Interrupted map[string]bool
	// Unbooked are the records that an export has shown as paid, and whose handlers can't run again.
	Unbooked []store.RecordState
	// Restore is the last restore of the store.
	Restore servicestate.Restore
	// Standings say where the consumers of services stand in their topics.
	Standings servicestate.Standings
	// Pauses has the consumers that are paused.
	Pauses Pauses
	// Reports are sorted newest first, and include [store.ReportsCurrent].
	Reports []store.Reported
	// Blocked counts the outbox messages that have been parked for long, and BlockedAt is when the first was, if known.
	Blocked   int64
	BlockedAt time.Time

	traffic servicestate.Traffic
	lapse   Lapse
}

// Store is what [Gather] needs. It also asks for [store.DeferralReader], [store.Staleness], [store.ReportFinder],
// [store.Streaming], [store.Grouping], [store.Lifecycle], [store.RecordLister], [Letters] and [store.ParkedCounter].
type Store interface {
	store.Watched
	// State is as in [store.Operator].
	State(ctx context.Context) (store.OutboxState, error)
}

// Gather reads the facts, with the given set of reports, in a few short queries.
func Gather(ctx context.Context, st *roles.Store, reports store.ReportSet) (f Facts, err error) {
	// The reads follow the way of a message, which may move meanwhile: deferred, a dead letter, redriven through the outbox.
	if f.Deferrals, err = DeferredKeysOf(ctx, st); err != nil {
		return f, err
	}
	if f.Whole, err = st.Watched.Overview(ctx); err != nil {
		return f, err
	}
	if f.Outbox, err = st.StateReader.State(ctx); err != nil {
		return f, err
	}
	if f.Reports, err = ReportsOf(ctx, st, "", reports); err != nil {
		return f, err
	}
	return f, f.Complete(ctx, st)
}

// Complete reads the other facts, once Whole, Outbox and Reports are set.
func (f *Facts) Complete(ctx context.Context, st *roles.Store) error {
	for _, find := range []func(context.Context, *roles.Store) error{
		f.FindStale, f.FindStreams, f.FindSagaLetters, f.FindInterrupted, f.CountBlocked, f.FindRestore, f.FindCalls, f.FindStandings, f.FindPauses,
		f.FindUnbooked, f.FindTraffic,
	} {
		if err := find(ctx, st); err != nil {
			return err
		}
	}
	return nil
}

// CountBlocked sets Blocked and BlockedAt, once Whole and Outbox are set.
func (f *Facts) CountBlocked(ctx context.Context, st *roles.Store) (err error) {
	f.Blocked = f.Outbox.Parked
	if counter := st.ParkedCounter; counter != nil && f.Blocked > 0 {
		f.Blocked, f.BlockedAt, err = counter.CountParkedUntil(ctx, f.Whole.Now.Add(-BlockedMessages.Rule().After))
	}
	return err
}

// mostReports is the largest page of [store.Watched].Reports.
const mostReports = 1000

// ReportsOf is [store.ReportFinder].FindReports. On a store without that role it searches the newest page of reports.
func ReportsOf(ctx context.Context, st *roles.Store, consumer string, which store.ReportSet) ([]store.Reported, error) {
	if st.ReportFinder != nil {
		return st.ReportFinder.FindReports(ctx, consumer, which)
	}
	page, err := st.Watched.Reports(ctx, mostReports)
	return slices.DeleteFunc(page, func(one store.Reported) bool { return consumer != "" && one.Consumer.Name != consumer }), err
}
