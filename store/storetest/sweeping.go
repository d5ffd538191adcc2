package storetest

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// outage is the longest one that sweepers allow for here.
const outage = 10 * 24 * time.Hour

// sweep goes through a part and returns how many rows it has forgotten.
func (b bench) sweep(part store.SweepPart) (removed int64) {
	b.t.Helper()
	for {
		done, err := b.Sweeping.Sweep(b.t.Context(), store.SweepOrder{Part: part, Rows: 1000, Outage: outage, Tombstones: 24 * time.Hour})
		require.NoError(b.t, err)
		require.False(b.t, done.Busy)
		removed += done.Removed
		if done.Done {
			return removed
		}
	}
}

// report means that billing was given messages of the age, by the store's clock.
func (b bench) report(process byte, age time.Duration) {
	b.t.Helper()
	now, err := b.Inbox.Now(b.t.Context())
	require.NoError(b.t, err)
	require.NoError(b.t, b.Watched.ReportConsumer(b.t.Context(), store.Report{
		Process: [16]byte{process}, Consumer: billing, Stamp: now.Add(-age), Clock: now,
	}))
}

func (b bench) forgotten() time.Time {
	b.t.Helper()
	until, err := b.Sweeping.Forgotten(b.t.Context(), billing)
	require.NoError(b.t, err)
	return until
}

// known expects that the claim is there, or not.
func (b bench) known(claim store.Claim, is bool) {
	b.t.Helper()
	unit, held, err := b.Inbox.Begin(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.Equal(b.t, is, held != nil)
	if unit != nil {
		require.NoError(b.t, unit.Rollback(b.t.Context()))
	}
}

func sweeping() []fact {
	return slices.Concat([]fact{
		{"a claim is forgotten when its retention is over, and not before", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.advance(23 * time.Hour)
			b.report(1, 0)
			require.Zero(t, b.sweep(store.SweepClaims))
			require.Zero(t, b.forgotten())
			b.known(claim, true)
			b.advance(2 * time.Hour)
			b.report(1, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			b.known(claim, false)
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			require.WithinDuration(t, now.Add(-billing.Retention), b.forgotten(), 2*time.Minute)
		}},
		{"of a consumer that is behind the claims stay that its backlog needs", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.advance(5 * 24 * time.Hour)
			b.report(1, 0)
			b.report(2, 5*24*time.Hour)
			require.Zero(t, b.sweep(store.SweepClaims), "of several processes the one counts that is furthest behind")
			b.known(claim, true)
			b.report(2, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
		}},
		{"of a consumer that is silent they stay for the longest outage", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.report(1, 0)
			b.advance(outage)
			require.Zero(t, b.sweep(store.SweepClaims))
			b.advance(25 * time.Hour)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			require.False(t, b.forgotten().IsZero())
		}},
		{"a claim is kept as long as its dead letter", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			_, err := b.Inbox.Fail(t.Context(), store.Failure{
				Claim: claimOf(t, "1"), Class: dedup.ClassPermanent, MaxAttempts: 1,
				Letter: store.DeadLetter{Consumer: billing, ClaimID: claimOf(t, "1").ID, Topic: "orders", Payload: []byte("1")},
			})
			require.NoError(t, err)
			b.advance(25 * time.Hour)
			b.report(1, 0)
			require.Zero(t, b.sweep(store.SweepClaims))
			b.known(claimOf(t, "1"), true)
		}},
		{"claims with a stable time are forgotten by the day", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			claim := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Truncate(time.Millisecond)})
			b.finish(claim, "1")
			b.report(1, 0)
			require.Zero(t, b.sweep(store.SweepDays))
			b.advance(40 * 24 * time.Hour)
			b.report(1, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepDays))
			b.known(claim, false)
		}},
		{"a dry order counts what would be forgotten and leaves it", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "1")
			b.advance(25 * time.Hour)
			b.report(1, 0)
			done, err := b.Sweeping.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 1, Outage: outage, Dry: true})
			require.NoError(t, err)
			require.Equal(t, store.Swept{Removed: 1, Done: true}, done)
			require.Zero(t, b.forgotten())
			b.known(claimOf(t, "1"), true)
		}},
		{"many sweepers forget each claim once", withUnits | withSweeping | withWatched, manySweep},
		{"an order that is wrong is refused", withSweeping, func(t *testing.T, b bench) {
			for _, wrong := range []store.SweepOrder{{Rows: 1}, {Part: "all", Rows: 1}, {Part: store.SweepClaims}, {Part: store.SweepClaims, Rows: 1, Outage: -1}} {
				_, err := b.Sweeping.Sweep(t.Context(), wrong)
				require.Error(t, err)
			}
		}},
	}, sweepingRecords, keeping, keepingForSagas)
}

func manySweep(t *testing.T, b bench) {
	const claims = 200
	for i := range claims {
		b.finish(claimOf(t, string(rune('a'+i%26))+string(rune('a'+i/26))), "1"+string(rune('a'+i%26))+string(rune('a'+i/26)))
	}
	b.advance(25 * time.Hour)
	b.report(1, 0)
	var removed atomic.Int64
	var sweepers sync.WaitGroup
	for range 4 {
		sweepers.Go(func() {
			for {
				done, err := b.Sweeping.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 10, Outage: outage})
				removed.Add(done.Removed)
				if err != nil || done.Done {
					assert.NoError(t, err)
					return
				}
			}
		})
	}
	sweepers.Wait()
	require.EqualValues(t, claims, removed.Load()+b.sweep(store.SweepClaims))
}

// keeping tests claims and letters that must be kept because something still relies on them.
var keeping = []fact{
	{"of a consumer that was never reported claims stay for the longest outage", withUnits | withSweeping, func(t *testing.T, b bench) {
		claim := claimOf(t, "1")
		b.finish(claim, "1")
		b.advance(outage)
		require.Zero(t, b.sweep(store.SweepClaims), "it may be down, with its backlog waiting")
		b.known(claim, true)
		b.advance(25 * time.Hour)
		require.EqualValues(t, 1, b.sweep(store.SweepClaims))
	}},
	{"what is left of distrusted claims is kept as long as ever", withUnits | withRecords | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		b.finish(claimOf(t, "1"), "1")
		b.settled(recordOf(t, "2"), store.Ending{})
		b.advance(time.Hour)
		b.report(1, 0)
		require.NoError(t, b.Repairs.Distrust(t.Context(), store.DistrustOrder{Consumer: billing.Name, Who: "ann", Why: "restored"}))
		require.Zero(t, b.sweep(store.SweepClaims), "a message without a time stamp has nothing else")
		require.Zero(t, b.sweep(store.SweepRecords))
		b.known(claimOf(t, "1"), true)
		now, err := b.Inbox.Now(t.Context())
		require.NoError(t, err)
		require.WithinDuration(t, now, b.forgotten(), time.Minute)
	}},
	{"what was undone since never runs, however old its letter gets", withUnits | withOutbox | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		letter := b.undone(claimOf(t, "do"))
		b.advance(25 * time.Hour)
		b.report(1, 0)
		b.sweep(store.SweepClaims)
		b.sweep(store.SweepRemains)
		b.refused(redrive(letter), store.ErrClaimTaken, "undone")
		b.refused(asNew(letter), store.ErrClaimTaken, "undone")
	}},
	{"the letter of a reused key does not run once the key's older claim is swept", withUnits | withOutbox | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		b.finish(claimOf(t, "1"), "one")
		b.advance(20 * time.Hour)
		letter := b.quarantined(letterOf(claimOf(t, "1")), dedup.ClassKeyReused)
		b.advance(5 * time.Hour)
		b.report(1, 0)
		b.sweep(store.SweepClaims)
		b.refused(redrive(letter), store.ErrClaimTaken, "forgotten|another intent")
	}},
	{"a letter without a key is sent only as new once the claims of its time are swept", withUnits | withOutbox | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		unread := letterOf(claimOf(t, "1"))
		unread.ClaimID = dedup.ClaimID{}
		letter := b.quarantined(unread, dedup.ClassInvalidKey)
		b.finish(claimOf(t, "1"), "its readable copy")
		b.advance(25 * time.Hour)
		b.report(1, 0)
		b.sweep(store.SweepClaims)
		b.refused(redrive(letter), store.ErrClaimTaken, "forgotten")
		b.redriven(asNew(letter))
	}},
	{"a failure that is told late does not hide that the intent was undone", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
		letter := b.undone(claimOf(t, "do"))
		_, err := b.Inbox.Fail(t.Context(), failure(claimOf(t, "do"), dedup.ClassTransient))
		require.NoError(t, err)
		b.refused(redrive(letter), store.ErrClaimTaken, "undone")
	}},
	{"a letter is left alone while a compensation relies on its failure", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
		letter := b.bury(claimOf(t, "do"))
		unit := b.take(claimOf(t, "undo"))
		require.Equal(t, dedup.Failed, b.also(unit, claimOf(t, "do")).Record.Status)
		b.refused(redrive(letter), store.ErrClaimTaken, inProgress)
		require.NoError(t, unit.Rollback(t.Context()))
		b.redriven(redrive(letter))
	}},
}

// keepingForSagas is about records that a live saga may ask for.
var keepingForSagas = []fact{
	{"an answer is kept as long as its saga lives", withRecords | withSagas | withSweeping, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		claim.Saga = b.start("1")
		b.settled(claim, store.Ending{Answer: store.Answer{Code: 200, Body: []byte("answer")}})
		b.advance(25 * time.Hour)
		require.Zero(t, b.sweep(store.SweepAnswers), "it holds what the step has changed")
		b.end(claim.Saga)
		require.EqualValues(t, 1, b.sweep(store.SweepAnswers))
	}},
	{"a redriven record still belongs to its saga", withBase | withRecords | withOutbox | withSagas | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		claim.Saga = b.start("1")
		b.redriven(redrive(b.buryRecord(b.own(claim), dedup.ClassPermanent)))
		b.advance(100 * 24 * time.Hour)
		b.report(1, 0)
		require.Zero(t, b.sweep(store.SweepRecords))
		b.recorded(claim, true)
	}},
}

// undone dead-letters the claim's message, and commits a compensation that relies on the failure.
func (b bench) undone(claim store.Claim) store.StoredLetter {
	b.t.Helper()
	letter := b.bury(claim)
	unit := b.take(claimOf(b.t, "undo"))
	require.Equal(b.t, dedup.Failed, b.also(unit, claim).Record.Status)
	require.NoError(b.t, unit.Commit(b.t.Context()))
	return letter
}

// expire deletes what is older than a day, and returns how many rows that were. A dry run must count the same.
func (b bench) expire(part store.SweepPart) (removed int64) {
	b.t.Helper()
	role, _ := b.Sweeping.(store.Expiring)
	counted, err := role.Expire(b.t.Context(), store.ExpiryOrder{Part: part, After: 24 * time.Hour, Dry: true})
	require.NoError(b.t, err)
	for {
		done, err := role.Expire(b.t.Context(), store.ExpiryOrder{Part: part, After: 24 * time.Hour})
		require.NoError(b.t, err)
		if removed += done.Removed; done.Done || done.Busy {
			require.Equal(b.t, counted.Removed, removed)
			return removed
		}
	}
}

func expiring() []fact {
	const needs = withExpiring | withUnits
	return []fact{
		{"a message goes when it is old and published, and a delayed one waits on", needs | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			b.commit("1", note("a", "1"), store.Message{Topic: "notes", Payload: []byte("late"), Delay: 72 * time.Hour})
			require.Equal(t, []string{"1"}, reader.payloads())
			require.Zero(t, b.expire(store.SweepPublished), "it is not old")
			b.advance(25 * time.Hour)
			kept := 1
			if b.Queue {
				kept = 0
			}
			require.EqualValues(t, kept, b.expire(store.SweepPublished))
			b.commit("2", note("a", "2"))
			b.advance(48 * time.Hour)
			require.Zero(t, b.expire(store.SweepPublished), "it is not published")
			require.Equal(t, []string{"2"}, reader.payloads())
			require.EqualValues(t, kept, b.expire(store.SweepPublished))
			b.anHourLater()
			require.Equal(t, []string{"late"}, reader.payloads())
		}},
		{"an old letter is dropped with an entry in the trail, and its claim stays", needs | withRepairs | withLetters, func(t *testing.T, b bench) {
			b.bury(claimOf(t, "old"))
			b.advance(23 * time.Hour)
			require.Zero(t, b.expire(store.SweepLetters))
			b.advance(2 * time.Hour)
			require.EqualValues(t, 1, b.expire(store.SweepLetters))
			require.Empty(t, b.letters())
			require.NotNil(t, b.meet(claimOf(t, "old")))
			entries, err := b.Repairs.Repaired(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, entries, 1)
			require.Equal(t, []string{store.VerbDrop, "sweeper"}, []string{entries[0].Verb, entries[0].Who})
		}},
		{"the key of a letter that has expired goes on", needs | withDeferring, func(_ *testing.T, b bench) {
			b.buryInLane("1", "a")
			b.putAside("2", "a", 0)
			b.advance(25 * time.Hour)
			b.tend()
			b.takeDue()
			b.expire(store.SweepLetters)
			b.tend()
			b.takeDue("2")
		}},
		{"the letter of an unknown outcome stays", withExpiring | withRecords | withRepairs, func(t *testing.T, b bench) {
			claim := store.RecordClaim{Claim: claimOf(t, "1"), Key: dedup.Key{Scope: dedup.Global, ID: "1"}, Lease: time.Minute}
			letter := b.buryRecord(b.own(claim), dedup.ClassIndeterminate)
			b.advance(25 * time.Hour)
			require.Zero(t, b.expire(store.SweepLetters))
			b.letter(letter.ID)
		}},
		{"old entries of the trail go, but that of a drop not before the claims of its time", needs | withRepairs, func(t *testing.T, b bench) {
			forget := func(id string) {
				b.finish(claimOf(t, id), id)
				require.NoError(t, b.Repairs.ForgetClaim(t.Context(), store.ClaimOrder{ClaimID: claimOf(t, id).ID, Who: "ann", Why: "bug is fixed"}))
			}
			forget("old")
			require.NoError(t, b.Repairs.DropLetter(t.Context(), store.LetterOrder{Letter: b.bury(claimOf(t, "dead")).ID, Who: "ann", Why: "bug is fixed"}))
			b.advance(25 * time.Hour)
			forget("young")
			require.EqualValues(t, 1, b.expire(store.SweepAudit))
			require.ElementsMatch(t, []string{store.VerbForget, store.VerbDrop}, b.repaired())
			b.advance(3 * outage)
			b.sweep(store.SweepClaims)
			require.EqualValues(t, 2, b.expire(store.SweepAudit))
		}},
	}
}
