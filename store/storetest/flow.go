package storetest

import (
	"context"
	"crypto/sha256"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// orders is the subscription of most facts about deferred messages.
var orders = store.Retrier{Consumer: billing, Topic: "orders"}

func idOf(text string) [16]byte {
	sum := sha256.Sum256([]byte(text))
	return [16]byte(sum[:16])
}

// inLane is billing's claim on a key, with a question about a lane.
func inLane(t testing.TB, id, lane string) store.Claim {
	claim := claimOf(t, id)
	claim.Lane = idOf(lane)
	return claim
}

// ofVersion is billing's claim on a key, with a version of an entity.
func ofVersion(t testing.TB, id, entity string, version int64) store.Claim {
	claim := claimOf(t, id)
	claim.Entity, claim.Version = idOf(entity), version
	return claim
}

func deferredOf(t testing.TB, id, lane string) store.Deferred {
	return store.Deferred{ID: idOf(id), Lane: idOf(lane), Consumer: billing, ClaimID: claimOf(t, id).ID, Topic: orders.Topic, MessageID: id}
}

func (b bench) deferring() store.Deferring {
	role, _ := b.Inbox.(store.Deferring)
	return role
}

func (b bench) putAside(id, lane string, delay time.Duration) (first bool) {
	b.t.Helper()
	first, err := b.deferring().Defer(b.t.Context(), deferredOf(b.t, id, lane), delay)
	require.NoError(b.t, err)
	return first
}

// takeDue takes what is due for a minute, and expects those messages.
func (b bench) takeDue(ids ...string) []store.Due {
	b.t.Helper()
	taken, _, err := b.deferring().TakeDeferred(b.t.Context(), orders, 10, time.Minute)
	require.NoError(b.t, err)
	var got []string
	for _, one := range taken {
		got = append(got, one.MessageID)
	}
	require.Equal(b.t, ids, got)
	return taken
}

func (b bench) finishDue(message store.Due) {
	b.t.Helper()
	require.NoError(b.t, b.deferring().FinishDeferred(b.t.Context(), message))
}

func (b bench) tend() (count int) {
	b.t.Helper()
	count, err := b.deferring().TendDeferred(b.t.Context(), orders, 0, 100)
	require.NoError(b.t, err)
	return count
}

func (b bench) passTime(d time.Duration) {
	b.t.Helper()
	require.NoError(b.t, b.Advance(b.t.Context(), d))
}

// turnOf takes a claim, and commits or rolls back.
func (b bench) turnOf(claim store.Claim, commit bool) store.Turn {
	b.t.Helper()
	unit := b.take(claim)
	turn := turnsOf(b.t, unit).Turn(0)
	if commit {
		require.NoError(b.t, unit.Commit(b.t.Context()))
	}
	require.NoError(b.t, unit.Rollback(b.t.Context()))
	return turn
}

func turnsOf(t *testing.T, unit any) store.Turns {
	t.Helper()
	turns, has := unit.(store.Turns)
	require.True(t, has, "%T lacks the role store.Turns", unit)
	return turns
}

// buryInLane makes a dead letter of a message, which holds its lane if it is given one.
func (b bench) buryInLane(id, lane string) store.LetterOrder {
	b.t.Helper()
	letter := store.DeadLetter{Consumer: billing, ClaimID: claimOf(b.t, id).ID, Topic: orders.Topic, MessageID: id}
	if lane != "" {
		held := deferredOf(b.t, id, lane)
		letter.Holds = &held
	}
	settled, err := b.Inbox.Fail(b.t.Context(), store.Failure{Claim: claimOf(b.t, id), Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(b.t, err)
	require.True(b.t, settled.Buried)
	return store.LetterOrder{Letter: letter.ID(), Who: "operator", Why: "fixed"}
}

func (b bench) sendAgain(order store.LetterOrder) {
	b.t.Helper()
	kept, err := b.Repairs.Redrive(b.t.Context(), store.RedriveOrder{LetterOrder: order})
	require.NoError(b.t, err)
	require.Zero(b.t, kept)
}

func deferral() []fact {
	return []fact{
		{"OnlyTheFirstOfALaneIsDue", withDeferring, func(t *testing.T, b bench) {
			require.True(t, b.putAside("a1", "a", time.Hour))
			require.False(t, b.putAside("a2", "a", 0))
			require.True(t, b.putAside("b1", "b", time.Minute))
			_, next, err := b.deferring().TakeDeferred(t.Context(), orders, 1, 24*time.Hour)
			require.NoError(t, err)
			require.InDelta(t, time.Minute, next, float64(30*time.Second))
			b.takeDue()
			b.passTime(time.Hour)
			b.finishDue(b.takeDue("b1", "a1")[1])
			b.finishDue(b.takeDue("a2")[0])
			require.Equal(t, 1, b.tend())
		}},
		{"AMessageIsStoredOnceAndByteForByte", withDeferring, func(t *testing.T, b bench) {
			want := deferredOf(t, "1", "a")
			want.MessageID, want.Metadata, want.Payload = "\x00\xff", map[string]string{"n\x00": "\xfe", "": "base64:"}, []byte{0, 255}
			want.Broker, want.Place, want.Stamp = "kafka", []byte{1, 0}, time.Unix(1_700_000_000, 0)
			for range 2 {
				_, err := b.deferring().Defer(t.Context(), want, 0)
				require.NoError(t, err)
			}
			require.Equal(t, 1, b.tend())
			got := b.takeDue(want.MessageID)[0].Deferred
			require.True(t, want.Stamp.Equal(got.Stamp))
			got.Stamp = want.Stamp
			require.Equal(t, want, got)
		}},
		{"OtherTopicsAndConsumersGetNothing", withDeferring, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			for _, other := range []store.Retrier{{Consumer: billing, Topic: "refunds"}, {Consumer: store.Consumer{Name: "mail", Retention: time.Hour}, Topic: orders.Topic}} {
				taken, _, err := b.deferring().TakeDeferred(t.Context(), other, 10, time.Minute)
				require.NoError(t, err)
				require.Empty(t, taken)
			}
		}},
		{"AFormerLeaseChangesNothing", withDeferring, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			former := b.takeDue("1")[0]
			require.False(t, former.Again)
			b.takeDue()
			b.passTime(time.Minute)
			latest := b.takeDue("1")[0]
			require.True(t, latest.Again)
			b.finishDue(former)
			require.NoError(t, b.deferring().ReturnDeferred(t.Context(), former, 0))
			b.takeDue()
			require.NoError(t, b.deferring().ReturnDeferred(t.Context(), latest, time.Hour))
			b.passTime(time.Hour)
			require.False(t, b.takeDue("1")[0].Again)
		}},
		{"ALaneThatIsFilledWhileItIsEmptiedLosesNoMessage", withDeferring, fillsWhileEmptied},
		{"AClaimLearnsWhetherItsLaneHasMessages", withDeferring | withUnits, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			timed := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "4", At: time.Now()})
			waiting := inLane(t, "5", "a")
			timed.Lane, waiting.Wait = idOf("a"), time.Second
			for _, claim := range []store.Claim{inLane(t, "2", "a"), timed, waiting} {
				require.Equal(t, store.Turn{Behind: true}, b.turnOf(claim, false))
			}
			require.Zero(t, b.turnOf(inLane(t, "3", "b"), true))
			b.finishDue(b.takeDue("1")[0])
			require.Zero(t, b.turnOf(inLane(t, "2", "a"), true))
		}},
		{"SoDoesOneThatIsTakenAhead", withDeferring | withOnward, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			onward, _ := b.take(claimOf(t, "2")).(store.Onward)
			next, err := onward.CommitAndBegin(t.Context(), inLane(t, "3", "a"))
			if require.NoError(t, err); next == nil { // the store may leave it to Begin
				next = b.take(inLane(t, "3", "a"))
			}
			require.Equal(t, store.Turn{Behind: true}, turnsOf(t, next).Turn(0))
			require.NoError(t, next.Rollback(t.Context()))
		}},
		{"ARecordIsNotTakenBehindOthers", withDeferring | withRecords, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			claim := store.RecordClaim{Claim: inLane(t, "2", "a"), Key: dedup.Key{Scope: dedup.Global, ID: "2"}, Lease: time.Minute}
			_, held, err := b.Records.Take(t.Context(), claim)
			require.NoError(t, err)
			require.Equal(t, &store.HeldRecord{Turn: store.Turn{Behind: true}}, held)
			claim.Lane, claim.Holder = idOf("b"), idOf("holder")
			_, held, err = b.Records.Take(t.Context(), claim)
			require.NoError(t, err)
			require.Nil(t, held)
			claim.Lane, claim.Holder = idOf("a"), idOf("another")
			_, held, err = b.Records.Take(t.Context(), claim)
			require.NoError(t, err)
			require.Equal(t, []any{true, true, idOf("holder")}, []any{held.Turn.Behind, held.Silent, held.Holder})
		}},
		{"ItsClaimIsNotSwept", withDeferring | withUnits | withSweeping, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			b.finish(claimOf(t, "2"), "two")
			b.putAside("1", "a", 0)
			b.passTime(3 * billing.Retention)
			for done := false; !done; {
				swept, err := b.Sweeping.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 1000, Outage: time.Hour})
				require.NoError(t, err)
				done = swept.Done
			}
			b.meet(claimOf(t, "1"))
			b.take(claimOf(t, "2"))
		}},
	}
}

func fillsWhileEmptied(t *testing.T, b bench) {
	const messages = 40
	var filling sync.WaitGroup
	filled := make(chan struct{})
	for range 2 { // two owners of a partition
		filling.Go(func() {
			for i := range messages {
				_, err := b.deferring().Defer(t.Context(), deferredOf(t, strconv.Itoa(i), "a"), 0)
				assert.NoError(t, err)
			}
		})
	}
	go func() { filling.Wait(); close(filled) }()
	defer func() { <-filled }()
	next := 0
	for last := false; ; {
		taken, _, err := b.deferring().TakeDeferred(t.Context(), orders, 10, time.Hour)
		require.NoError(t, err)
		require.LessOrEqual(t, len(taken), 1)
		if len(taken) == 1 {
			number, _ := strconv.Atoi(taken[0].MessageID) // it was made from one
			require.LessOrEqual(t, number, next, "a message has overtaken")
			next = max(next, number+1)
			b.finishDue(taken[0])
			continue
		}
		if last {
			break
		}
		select {
		case <-filled:
			last = true
		default:
		}
	}
	require.Equal(t, messages, next)
}

func deferredLetters() []fact {
	const needs = withDeferring | withUnits | withRepairs
	return []fact{
		{"ALetterHoldsItsLaneUntilItsRedriveRunsFirst", needs, func(t *testing.T, b bench) {
			order := b.buryInLane("1", "a")
			require.False(t, b.putAside("2", "a", 0))
			require.Equal(t, 2, b.tend())
			b.takeDue()
			letter, err := b.Repairs.FindLetter(t.Context(), order.Letter)
			require.NoError(t, err)
			require.Nil(t, letter.Holds)
			b.sendAgain(order)
			again := b.takeDue("1")[0]
			require.True(t, again.Redriven)
			b.finish(claimOf(t, "1"), "one")
			b.finishDue(again)
			b.takeDue("2")
		}},
		{"ADropFreesTheLane", needs, func(t *testing.T, b bench) {
			order := b.buryInLane("1", "a")
			b.putAside("2", "a", 0)
			require.NoError(t, b.Repairs.DropLetter(t.Context(), order))
			b.takeDue("2")
			require.Equal(t, 1, b.tend())
		}},
		{"TheProcessThatBuriedAMessageCannotDeleteItsRedrive", needs, func(_ *testing.T, b bench) {
			b.putAside("1", "a", 0)
			retry := b.takeDue("1")[0]
			b.sendAgain(b.buryInLane("1", "a"))
			b.finishDue(retry)
			b.finishDue(b.takeDue("1")[0])

			b.tend()
			b.sendAgain(b.buryInLane("2", ""))
			retry = b.takeDue("2")[0]
			b.sendAgain(b.buryInLane("2", ""))
			b.finishDue(retry)
			b.takeDue("2")
		}},
		{"ARedriveIsDeferredOnlyWhileSomebodyRetries", needs | withWatched, func(t *testing.T, b bench) {
			b.sendAgain(b.buryInLane("1", ""))
			b.takeDue()
			b.tend()
			b.passTime(24 * time.Hour) // all its processes are down
			b.sendAgain(b.buryInLane("2", ""))
			b.finishDue(b.takeDue("2")[0])
			require.NoError(t, b.Watched.ReportConsumer(t.Context(), store.Report{Process: idOf("plain"), Consumer: billing, Clock: time.Now()}))
			b.sendAgain(b.buryInLane("3", ""))
			b.takeDue()
		}},
		{"AMessageFromBeforeADistrustGetsAStamp", needs | withDistrusting, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			b.passTime(time.Second)
			require.NoError(t, b.Repairs.Distrust(t.Context(), store.DistrustOrder{Consumer: billing.Name, Who: "operator", Why: "restored"}))
			b.putAside("2", "b", 0)
			taken := b.takeDue("1", "2")
			require.WithinDuration(t, taken[0].At, taken[0].Stamp, 0)
			require.Zero(t, taken[1].Stamp)
		}},
		{"AResolutionFreesTheLane", withDeferring | withRecords | withResolver, resolutionFrees},
		{"ADropIsRemembered", withDrops | withUnits | withRepairs, func(t *testing.T, b bench) {
			drops, _ := b.Inbox.(store.Drops)
			dropped, redriven := b.buryInLane("1", ""), b.buryInLane("2", "")
			require.NoError(t, b.Repairs.DropLetter(t.Context(), dropped))
			b.sendAgain(redriven)
			for order, was := range map[store.LetterOrder]bool{dropped: true, redriven: false} {
				at, err := drops.Dropped(t.Context(), order.Letter)
				require.NoError(t, err)
				require.Equal(t, was, !at.IsZero())
			}
		}},
	}
}

func resolutionFrees(t *testing.T, b bench) {
	claim := store.RecordClaim{Claim: claimOf(t, "1"), Key: dedup.Key{Scope: dedup.Global, ID: "1"}, Lease: time.Minute}
	lease, _, err := b.Records.Take(t.Context(), claim)
	require.NoError(t, err)
	held := deferredOf(t, "1", "a")
	letter := store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Class: dedup.ClassIndeterminate, Topic: orders.Topic, MessageID: "1", Holds: &held}
	require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate, Letter: &letter}, nil))
	b.putAside("2", "a", 0)
	b.tend()
	b.takeDue()
	require.NoError(t, b.Resolver.Resolve(t.Context(), store.Resolution{
		ClaimID: claim.ID, Seen: lease.LockVersion, Generation: lease.Generation, Verb: store.ResolveCompleted, Retention: time.Hour, Who: "operator", Why: "paid",
	}, nil))
	b.passTime(time.Second)
	b.tend()
	b.takeDue("2")
}

func (b bench) applied(entity string, want int64) {
	b.t.Helper()
	versioned, _ := b.Inbox.(store.Versioned)
	version, has, err := versioned.AppliedVersion(b.t.Context(), idOf(entity))
	require.NoError(b.t, err)
	require.Equal(b.t, []any{want, want != 0}, []any{version, has})
}

func versions() []fact {
	stale := store.Turn{Stale: true}
	return []fact{
		{"ACallerIsReplacedOnlyByOneThatHasSeenIt", withVersioned | withUnits, func(t *testing.T, b bench) {
			versioned, _ := b.Inbox.(store.Versioned)
			swap := func(entity, former, next string) []any {
				caller, turn, err := versioned.SwapCaller(t.Context(), ofVersion(t, "1", entity, 4), former, next)
				require.NoError(t, err)
				return []any{caller, turn.Stale}
			}
			require.Equal(t, []any{"first", false}, swap("a", "", "first"))
			require.Equal(t, []any{"first", false}, swap("a", "", "second"))
			require.Equal(t, []any{"other", false}, swap("b", "", "other"))
			b.applied("a", 0)
			require.Zero(t, b.turnOf(ofVersion(t, "2", "a", 4), true))
			require.Equal(t, []any{"second", false}, swap("a", "first", "second"))
			require.Zero(t, b.turnOf(ofVersion(t, "3", "a", 5), true))
			require.Equal(t, []any{"second", true}, swap("a", "first", "third"))
		}},
		{"OnlyALowerVersionThanOneCommittedIsStale", withVersioned | withUnits, func(t *testing.T, b bench) {
			require.Zero(t, b.turnOf(ofVersion(t, "1", "a", 9), false))
			b.applied("a", 0)
			require.Zero(t, b.turnOf(ofVersion(t, "2", "a", 5), true))
			require.Zero(t, b.turnOf(ofVersion(t, "3", "a", 5), true))
			require.Equal(t, stale, b.turnOf(ofVersion(t, "4", "a", 4), true))
			require.Zero(t, b.turnOf(ofVersion(t, "5", "b", -4), true))
			b.meet(ofVersion(t, "2", "a", 7))
			b.applied("a", 5)
		}},
		{"UnitsOfOneEntityTakeTurns", withVersioned | withUnits, func(t *testing.T, b bench) {
			newer, turn := b.take(ofVersion(t, "1", "a", 2)), make(chan store.Turn, 1)
			older := ofVersion(t, "2", "a", 1)
			go func() {
				defer close(turn)
				if unit, _, err := b.Inbox.Begin(t.Context(), older); assert.NoError(t, err) {
					turns, _ := unit.(store.Turns)
					turn <- turns.Turn(0)
					assert.NoError(t, unit.Rollback(t.Context()))
				}
			}()
			b.finish(ofVersion(t, "3", "b", 1), "another entity")
			require.NoError(t, newer.Commit(t.Context()))
			require.Equal(t, stale, <-turn)
			<-turn
		}},
		{"ABatchAnswersAsIfItsClaimsCameInTurn", withVersioned | withDeferring | withBatches, func(t *testing.T, b bench) {
			b.finish(ofVersion(t, "0", "a", 3), "zero")
			b.putAside("aside", "lane", 0)
			batches, _ := b.Inbox.(store.Batches)
			batch, _, err := batches.BeginBatch(t.Context(), []store.Claim{
				ofVersion(t, "0", "a", 99), ofVersion(t, "1", "a", 2), ofVersion(t, "2", "a", 5), ofVersion(t, "3", "a", 4),
				inLane(t, "4", "free"), inLane(t, "5", "lane"), ofVersion(t, "6", "a", 8), ofVersion(t, "7", "b", 1),
			})
			require.NoError(t, err)
			for number, want := range []store.Turn{{}, stale, {}, stale, {}, {Behind: true}, {}, {}} {
				assert.Equal(t, want, turnsOf(t, batch).Turn(number), "claim %d", number)
				if number >= 5 {
					batch.Drop(number)
				}
			}
			require.NoError(t, batch.Commit(t.Context()))
			b.applied("a", 5)
			b.applied("b", 0)
		}},
		{"ARecordRaisesItsVersionUnlessItHadNoEffect", withVersioned | withRecords, func(t *testing.T, b bench) {
			for _, one := range []struct {
				version int64
				class   dedup.Class
			}{{9, dedup.ClassPermanent}, {5, ""}, {4, ""}, {7, dedup.ClassIndeterminate}} {
				id := strconv.FormatInt(one.version, 10)
				claim := store.RecordClaim{Claim: ofVersion(t, id, "a", one.version), Key: dedup.Key{Scope: dedup.Global, ID: id}, Lease: time.Minute}
				lease, held, err := b.Records.Take(t.Context(), claim)
				require.NoError(t, err)
				if one.version == 4 {
					require.Equal(t, &store.HeldRecord{Turn: stale}, held)
					continue
				}
				require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: one.class, Entity: claim.Entity, Version: claim.Version}, nil))
			}
			b.applied("a", 7)
		}},
		{"ARecordWritesNothingAfterALaterVersion", withVersioned | withRecords, func(t *testing.T, b bench) {
			var written []int64
			take := func(id string, version int64) func() error {
				claim := store.RecordClaim{Claim: ofVersion(t, id, "a", version), Key: dedup.Key{Scope: dedup.Global, ID: id}, Lease: time.Minute}
				lease, _, err := b.Records.Take(t.Context(), claim)
				require.NoError(t, err)
				return func() error {
					return b.Records.SettleRecord(t.Context(), lease, store.Ending{Entity: claim.Entity, Version: version},
						func(context.Context) error { written = append(written, version); return nil })
				}
			}
			older, newer, equal := take("1", -2), take("2", -1), take("3", -1)
			require.NoError(t, newer())
			require.ErrorIs(t, older(), store.ErrStale)
			require.ErrorIs(t, older(), store.ErrStale, "it still has its lease")
			require.NoError(t, equal())
			require.Equal(t, []int64{-1, -1}, written)
		}},
	}
}

func marks() []fact {
	return []fact{{"EachRunThatNeverEndedIsOneDeath", withMarking, func(t *testing.T, b bench) {
		marking, _ := b.Inbox.(store.Marking)
		one, other := claimOf(t, "1").ID, claimOf(t, "2").ID
		begin := func(alone bool, claims ...dedup.ClaimID) []int {
			deaths, err := marking.BeginRuns(t.Context(), billing, claims, alone)
			require.NoError(t, err)
			return deaths
		}
		require.Equal(t, []int{0}, begin(false, one))
		require.Equal(t, []int{0, 1}, begin(false, other, one))
		require.Equal(t, []int{1}, begin(false, one), "it was not marked again")
		require.Equal(t, []int{1}, begin(true, one))
		require.NoError(t, marking.EndRuns(t.Context(), []dedup.ClaimID{other}))
		require.Equal(t, []int{2, 0}, begin(false, one, other))
	}}}
}

func deferringTogether() []fact {
	return []fact{{"messages that are deferred together keep their order, and are stored once", withDeferring | withBatchDeferring, func(t *testing.T, b bench) {
		together, _ := b.Inbox.(store.BatchDeferring)
		b.putAside("a1", "a", time.Hour)
		_, err := together.DeferAll(t.Context(), []store.Deferred{deferredOf(t, "c1", "c"), {}})
		require.Error(t, err)
		due, err := together.DeferAll(t.Context(), []store.Deferred{deferredOf(t, "a2", "a"), deferredOf(t, "a3", "a"), deferredOf(t, "a2", "a")})
		require.NoError(t, err)
		require.False(t, due)
		due, err = together.DeferAll(t.Context(), []store.Deferred{deferredOf(t, "b1", "b"), deferredOf(t, "a3", "a"), deferredOf(t, "b2", "b")})
		require.NoError(t, err)
		require.True(t, due)
		for _, next := range [][]string{{"b1", "b2"}, {"a1", "a2", "a3"}} {
			for _, id := range next {
				b.finishDue(b.takeDue(id)[0])
			}
			b.takeDue()
			b.advance(2 * time.Hour)
		}
	}}}
}
