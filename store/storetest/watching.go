package storetest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// tell reports billing from a process. Its messages have no time stamps if stamp is zero.
func (b bench) tell(process byte, stamp time.Time) {
	b.t.Helper()
	require.NoError(b.t, b.Watched.ReportConsumer(b.t.Context(), store.Report{
		Process: [16]byte{process}, Consumer: billing, Stamp: stamp, Clock: b.now(),
	}))
}

// slack returns a function that tells by how much two readings may differ because the test itself takes time. It reads
// only the store's clock, and is given how far the test has advanced that clock since.
func (b bench) slack() func(advanced time.Duration) time.Duration {
	b.t.Helper()
	began := b.now()
	return func(advanced time.Duration) time.Duration {
		return 2*(b.now().Sub(began)-advanced) + 3*time.Second // a clock that follows a server's may jump by a second
	}
}

func (b bench) now() time.Time {
	b.t.Helper()
	now, err := b.Inbox.Now(b.t.Context())
	require.NoError(b.t, err)
	return now
}

func (b bench) reports(limit int) []store.Reported {
	b.t.Helper()
	listed, err := b.Watched.Reports(b.t.Context(), limit)
	require.NoError(b.t, err)
	return listed
}

func (b bench) overview() store.Overview {
	b.t.Helper()
	view, err := b.Watched.Overview(b.t.Context())
	require.NoError(b.t, err)
	return view
}

// seen returns the consumer's state.
func (b bench) seen(consumer store.Consumer) store.ConsumerState {
	b.t.Helper()
	for _, one := range b.overview().Consumers {
		if one.Name == consumer.Name && one.Shadow == consumer.Shadow {
			return one
		}
	}
	require.Fail(b.t, "no such consumer")
	return store.ConsumerState{}
}

func reporting() []fact {
	return []fact{
		{"a report comes back as it was, with the store's time and how far the clocks are apart", withBase | withWatched, func(t *testing.T, b bench) {
			now, noon := b.now().Truncate(time.Millisecond), time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
			told := store.Report{
				Process: [16]byte{1}, Consumer: billing, Stamp: now.Add(-time.Minute), Clock: now.Add(time.Hour), Slowest: 1500 * time.Millisecond,
				Settings: store.Settings{
					Path: "leased", Front: "messages", Broker: "kafka", Retention: day, Horizon: time.Hour, HandlerTimeout: 30 * time.Second,
					Lease: time.Minute, Concurrency: 8, Recovery: "manual", StableTime: true, Answers: "code", Sealed: true, Fingerprint: true,
					Job: &store.JobReport{Schedule: "@daily UTC", Next: noon, Through: noon, Host: "worker-1", Running: []store.JobRun{{For: noon}}, Runs: 2, Failed: 1},
				},
			}
			require.NoError(t, b.Watched.ReportConsumer(t.Context(), told))
			listed := b.reports(1)
			require.Len(t, listed, 1)
			got := listed[0]
			require.WithinDuration(t, now, got.At, time.Minute)
			require.InDelta(t, time.Hour, got.Skew, float64(time.Minute))
			require.True(t, told.Stamp.Equal(got.Stamp))
			require.True(t, told.Clock.Equal(got.Clock))
			got.Stamp, got.Clock = told.Stamp, told.Clock
			require.Equal(t, told, got.Report)
		}},
		{"a later report of the same process and consumer replaces the earlier one", withBase | withWatched, func(t *testing.T, b bench) {
			b.tell(1, time.Time{})
			b.tell(2, b.now())
			b.advance(time.Minute)
			b.tell(1, b.now())
			listed := b.reports(10)
			require.Len(t, listed, 2)
			require.EqualValues(t, 1, listed[0].Process[0], "newest first")
			require.False(t, listed[0].Stamp.IsZero())
			require.Equal(t, listed[:1], b.reports(1))
		}},
		{"of processes that are silent for a day only the last report of a consumer is listed", withBase | withWatched, func(t *testing.T, b bench) {
			b.tell(1, b.now())
			b.advance(time.Second)
			b.tell(2, b.now())
			b.advance(25 * time.Hour)
			listed := b.reports(10)
			require.Len(t, listed, 1)
			require.EqualValues(t, 2, listed[0].Process[0])
		}},
		{"a report that is wrong is refused with its field, as is a limit", withBase | withWatched, func(t *testing.T, b bench) {
			right := store.Report{Process: [16]byte{1}, Consumer: billing, Clock: b.now()}
			for field, spoil := range map[string]func(*store.Report){
				"Process":   func(told *store.Report) { told.Process = [16]byte{} },
				"Name":      func(told *store.Report) { told.Consumer.Name = "" },
				"Retention": func(told *store.Report) { told.Consumer.Retention = 0 },
			} {
				told := right
				spoil(&told)
				require.ErrorContains(t, b.Watched.ReportConsumer(t.Context(), told), field)
			}
			for _, limit := range []int{-1, 0, 1001} {
				_, err := b.Watched.Reports(t.Context(), limit)
				require.ErrorContains(t, err, "limit")
			}
			require.Empty(t, b.reports(10))
		}},
		{"a consumer is as far behind as the process that is furthest", withBase | withWatched, func(t *testing.T, b bench) {
			slack := b.slack()
			b.tell(1, b.now().Add(-time.Hour))
			b.advance(time.Minute)
			b.tell(2, b.now())
			require.InDelta(t, time.Hour, b.seen(billing).Behind, float64(slack(time.Minute)), "and no further for its silence")
			b.advance(20 * time.Minute)
			b.tell(2, b.now())
			require.Less(t, b.seen(billing).Behind, slack(21*time.Minute), "the other is silent")
			require.WithinDuration(t, b.now(), b.seen(billing).SeenAt, time.Minute)
		}},
		{"without time stamps a consumer catches up after an outage in the time that it has lasted", withBase | withWatched, func(t *testing.T, b bench) {
			lags := func() time.Duration { return b.now().Sub(b.seen(billing).Progress) }
			slack := b.slack()
			b.tell(1, time.Time{})
			require.Less(t, lags(), slack(0), "it is new")
			b.advance(time.Hour)
			b.tell(1, time.Time{})
			require.InDelta(t, 56*time.Minute, lags(), float64(slack(time.Hour)), "the time of one report counts twice")
			require.Zero(t, b.seen(billing).Behind, "it is unknown how old its messages are")
			for range 60 {
				b.advance(time.Minute)
				b.tell(2, time.Time{})
			}
			require.Less(t, lags(), slack(2*time.Hour))
		}},
	}
}

func overviews() []fact {
	return []fact{
		{"the scopes that use most new keys can be found", withRecords | withWatched, func(t *testing.T, b bench) {
			for i, scope := range []string{"ann", "ben", "ben"} {
				key := dedup.Key{Scope: scope, ID: fmt.Sprint(i)}
				b.own(store.RecordClaim{Claim: claimFor(t, billing, key), Key: key, Lease: leaseLength, NewKeys: 100})
			}
			busy, err := b.Watched.BusiestScopes(t.Context(), 1)
			require.NoError(t, err)
			require.Len(t, busy, 1)
			require.Equal(t, "ben", busy[0].Scope)
			b.advance(2 * time.Hour)
			busy, err = b.Watched.BusiestScopes(t.Context(), 10)
			require.NoError(t, err)
			require.Empty(t, busy)
			_, err = b.Watched.BusiestScopes(t.Context(), 0)
			require.ErrorContains(t, err, "limit")
		}},
		{"every consumer that was ever registered is there, by name", withUnits | withSagas | withWatched, func(t *testing.T, b bench) {
			require.Empty(t, b.overview().Consumers)
			shadow := billing
			shadow.Shadow = true
			b.finish(claimFor(t, shadow, dedup.Key{Scope: dedup.Global, ID: "1"}), "shadow")
			b.finish(claimOf(t, "1"), "one")
			b.start("1")
			longer := billing
			longer.Retention = 2 * day
			b.finish(claimFor(t, longer, dedup.Key{Scope: dedup.Global, ID: "2"}), "two")
			var found []store.Consumer
			for _, one := range b.overview().Consumers {
				require.WithinDuration(t, b.now(), one.Since, time.Minute)
				require.Zero(t, one.Forgotten)
				require.Zero(t, one.SeenAt)
				found = append(found, one.Consumer)
			}
			require.Equal(t, []store.Consumer{longer, shadow, shipping}, found, "with the longest retention")
		}},
		{"records are counted that are owned, whose owner is silent, and whose outcome is unknown", withRecords | withWatched, func(t *testing.T, b bench) {
			for _, dead := range []string{"1", "2"} {
				b.own(recordOf(t, dead))
			}
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(recordOf(t, "3")), store.Ending{Class: dedup.ClassIndeterminate}, nil))
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(recordOf(t, "4")), store.Ending{}, nil))
			require.NoError(t, b.Records.ReleaseRecord(t.Context(), b.own(recordOf(t, "5")), store.Release{Repeatable: true}))
			b.advance(leaseLength + 2*time.Minute)
			b.own(recordOf(t, "6"))
			state := b.seen(billing)
			require.Equal(t, []int64{3, 2, 1}, []int64{state.Processing, state.Stuck, state.Unresolved})
		}},
		{"a record is counted whose outcome stays unknown while a client keeps retrying", withRecords | withWatched, func(t *testing.T, b bench) {
			lease := b.own(recordOf(t, "1"))
			for range 10 {
				require.NoError(t, b.Records.ReleaseRecord(t.Context(), lease, store.Release{Counted: true}))
				require.Zero(t, b.seen(billing).Stuck)
				lease = b.reclaim(recordOf(t, "1"))
			}
			require.NoError(t, b.Records.ReleaseRecord(t.Context(), lease, store.Release{Counted: true}))
			require.EqualValues(t, 1, b.seen(billing).Stuck)
		}},
		{"dead letters are counted, with the time of the latest", withUnits | withLetters | withWatched, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			require.Zero(t, b.seen(billing).LetterAt)
			for _, id := range []string{"m-1", "m-2"} {
				b.advance(time.Hour)
				letter := letterOf(claimOf(t, "1"))
				letter.Class, letter.MessageID = dedup.ClassPermanent, id
				require.NoError(t, b.Inbox.Quarantine(t.Context(), letter))
			}
			state := b.seen(billing)
			require.EqualValues(t, 2, state.Letters)
			require.Equal(t, b.letters()[0].LastAt, state.LetterAt)
		}},
		{"instances are counted that live, and those that need an operator", withSagas | withWatched, func(t *testing.T, b bench) {
			for _, id := range []string{"1", "2", "3", "4"} {
				b.start(id)
			}
			first := b.change(sagaOf(t, "1").ID, park)
			b.change(sagaOf(t, "2").ID, park)
			b.change(sagaOf(t, "3").ID, func(c *store.SagaChange) { c.State = store.SagaState{Status: store.SagaRolledBack} })
			state := b.seen(shipping)
			require.Equal(t, []int64{1, 2}, []int64{state.Sagas, state.Parked})
			require.Equal(t, first.ChangedAt, state.ParkedAt)
		}},
		{"it is told since when an instance is due that no runner takes", withBase | withSagas | withWatched, func(t *testing.T, b bench) {
			b.start("1")
			first := b.seen(shipping)
			require.EqualValues(t, 1, first.Due)
			require.WithinDuration(t, b.now(), first.DueAt, time.Minute)
			b.advance(time.Hour)
			b.start("2")
			both := b.seen(shipping)
			require.EqualValues(t, 2, both.Due)
			require.Equal(t, first.DueAt, both.DueAt)
			taken := store.SagaWanted{Name: shipping.Name, Definition: 1, Limit: 10, Lease: time.Minute}
			_, err := b.Sagas.TakeSagas(t.Context(), taken)
			require.NoError(t, err)
			require.Zero(t, b.seen(shipping).Due, "a runner works on them")
			require.Zero(t, b.seen(shipping).DueAt)
		}},
		{"the tables that grow are there, and the parts that are swept", withUnits | withRecords | withCalls | withOutbox | withSagas | withSweeping | withWatched, func(t *testing.T, b bench) {
			view := b.overview()
			require.WithinDuration(t, b.now(), view.Now, time.Minute)
			var names []string
			for _, one := range view.Tables {
				if one.Name != "provider_keys" { // a store may keep them in their records
					names = append(names, one.Name)
				}
			}
			require.Equal(t, strings.Fields("attempts claims dead_letters outbox records saga_log sagas"), names)
			require.Len(t, view.Sweeps, len(store.SweepParts()))
			for i, part := range store.SweepParts() {
				require.Equal(t, store.SweepState{Part: part}, view.Sweeps[i])
			}
		}},
		{"a part says when it was gone through last, and how much was forgotten", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			b.advance(2 * day)
			b.tell(1, b.now())
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			swept := b.overview().Sweeps[0]
			require.EqualValues(t, 1, swept.Removed)
			require.WithinDuration(t, b.now(), swept.DoneAt, time.Minute)
			require.False(t, b.seen(billing).Forgotten.IsZero())
		}},
	}
}
