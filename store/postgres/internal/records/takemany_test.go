package records_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

const stopClock = `CREATE OR REPLACE FUNCTION oncebox.clock() RETURNS timestamptz LANGUAGE sql VOLATILE AS $$SELECT timestamptz '2030-01-01 12:00:30Z'$$`

func requireLease(t *testing.T, all ...taken) {
	t.Helper()
	for _, one := range all {
		require.NoError(t, one.err)
		require.Nil(t, one.held)
		require.EqualValues(t, 1, one.lease.LockVersion)
	}
}

func TestTake_AGroupTakesInOneTripWhatEachWouldAlone(t *testing.T) {
	t.Parallel()
	fingerprint, err := dedup.FingerprintFrom(bytes.Repeat([]byte{1}, 33))
	require.NoError(t, err)
	changes := []func(*store.RecordClaim){
		func(*store.RecordClaim) {},
		func(c *store.RecordClaim) { c.Holder = [16]byte{} },
		func(c *store.RecordClaim) {
			c.Fingerprint, c.Saga, c.Lease, c.IdleTimeout = fingerprint, dedup.ClaimID{7}, time.Hour, time.Minute
		},
		func(c *store.RecordClaim) { c.Key.Scope = `{"a\",'b'}` },
		func(c *store.RecordClaim) { c.Key.Scope = "NULL" },
		func(c *store.RecordClaim) { c.WithholdKey = true },
	}
	inEachMode(t, func(t *testing.T, b *bed) {
		var claims []store.RecordClaim
		var alone []store.RecordLease
		for _, change := range changes {
			one, twin := newClaim(t), newClaim(t)
			change(&one)
			change(&twin)
			claims, alone = append(claims, one), append(alone, b.lease(twin))
		}
		for i, got := range b.take(claims...) {
			requireLease(t, got)
			require.Equal(t, b.row(alone[i].ClaimID), b.row(claims[i].ID))
			alone[i].ClaimID = claims[i].ID
			require.Equal(t, alone[i], got.lease)
		}
		require.EqualValues(t, 1, b.trips.Load())
		require.Equal(t, "0", b.text(`SELECT count(*)::text FROM oncebox.idempotency_store WHERE idempotency_key = 'opener'`),
			"nothing is taken for a caller that has stopped waiting for a connection")
	})
}

func TestTake_AGroupFindsTheRecordsOfOthersInItsTrip(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, b *bed) {
		running, done, locked := newClaim(t), newClaim(t), newClaim(t)
		b.lease(running)
		b.lease(locked)
		require.NoError(t, b.st.SettleRecord(t.Context(), b.lease(done), store.Ending{Answer: store.Answer{Code: 201, Body: []byte("\x00\xff")}}, nil))
		end := b.hold(`UPDATE oncebox.idempotency_store SET attempts = 9 WHERE claim_id = $1`, [16]byte(locked.ID))
		defer end()
		claims := []store.RecordClaim{anew(running), anew(done), anew(locked), newClaim(t)}
		got := b.take(claims...)
		require.EqualValues(t, 1, b.trips.Load())
		requireLease(t, got[3])
		for i, claim := range claims[:3] {
			require.NoError(t, got[i].err)
			require.Zero(t, got[i].lease)
			_, want, err := b.st.Take(t.Context(), claim)
			require.NoError(t, err)
			want.Now = got[i].held.Now
			require.Equal(t, want, got[i].held)
		}
	})
}

func TestTake_OfTwoInAGroupWithOneClaimOneGetsIt(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	claim := newClaim(t)
	got := b.take(claim, anew(claim))
	requireLease(t, got[0])
	require.NoError(t, got[1].err)
	require.Zero(t, got[1].lease)
	require.Equal(t, claim.Holder, got[1].held.Holder)
}

func TestTake_AGroupKeepsTheLimitOfEachScope(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	b.exec(stopClock)
	b.exec(`INSERT INTO oncebox.idempotency_scope (consumer, scope, minute, keys)
		SELECT id, scope, minute::timestamptz, keys FROM oncebox.consumer,
		(VALUES ('full', '2030-01-01 12:00Z', 3), ('fits', '2030-01-01 12:00Z', 1), ('past', '2030-01-01 11:59Z', 3)) AS had (scope, minute, keys)`)
	var claims []store.RecordClaim
	for _, scope := range []string{"full", "fits", "fits", "past", "past", "new"} {
		claim := newClaim(t)
		claim.Key.Scope, claim.NewKeys = scope, 3
		claims = append(claims, claim)
	}
	got := b.take(claims...)
	require.ErrorIs(t, got[0].err, store.ErrFlooded)
	requireLease(t, got[1:]...)
	require.EqualValues(t, 2, b.trips.Load(), "the group, and the one that is refused")
	require.Equal(t, "fits 3, full 3, new 1, past 2", b.text(`SELECT string_agg(scope || ' ' || keys, ', ' ORDER BY scope) FROM oncebox.idempotency_scope`))
}

func TestTake_AGroupKnowsWhoIsBehindDeferredMessages(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	free, behind, known := newClaim(t), newClaim(t), newClaim(t)
	b.lease(known)
	free.Lane, behind.Lane, known.Lane = [16]byte{1}, [16]byte{2}, [16]byte{2}
	b.exec(`INSERT INTO oncebox.inbox_deferred (consumer, id, lane, source, broker, topic, message_id, metadata, payload)
		VALUES (1, $1, $1, $1, '', '', '', '{}', '')`, behind.Lane)
	got := b.take(free, behind, anew(known))
	requireLease(t, got[0])
	require.Equal(t, taken{held: &store.HeldRecord{Turn: store.Turn{Behind: true}}}, got[1])
	require.Equal(t, store.Turn{Behind: true}, got[2].held.Turn)
	require.Equal(t, dedup.Processing, got[2].held.Record.Status)
	require.EqualValues(t, 2, b.trips.Load())
}

func TestTake_AGroupWithoutLanesNeedsNoTablesForThem(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	b.exec(`DROP TABLE oncebox.inbox_deferred, oncebox.inbox_version`)
	requireLease(t, b.take(newClaim(t), newClaim(t))...)
	require.EqualValues(t, 1, b.trips.Load())
}

func TestTake_TheCutoffsComeWithTheLease(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	b.exec(`UPDATE oncebox.consumer SET forgotten = '2020-01-02Z', distrusted = '2020-01-01Z'`)
	alone, asks := newClaim(t), newClaim(t)
	alone.AsksCutoffs, asks.AsksCutoffs = true, true
	got := b.take(newClaim(t), asks)
	require.Zero(t, got[0].lease.Cutoffs)
	for _, came := range []store.Cutoffs{got[1].lease.Cutoffs, b.lease(alone).Cutoffs} {
		require.True(t, came.Read)
		require.Equal(t, time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC), came.Forgotten.UTC())
		require.Equal(t, time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), came.Distrusted.UTC())
	}
	require.EqualValues(t, 2, b.trips.Load())
}

func TestTake_OneBadValueFailsOnlyItsCaller(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	b.exec(`ALTER TABLE oncebox.idempotency_store ADD CHECK (scope <> 'bad')`)
	bad := newClaim(t)
	bad.Key.Scope = "bad"
	got := b.take(newClaim(t), bad, newClaim(t))
	requireLease(t, got[0], got[2])
	require.ErrorContains(t, got[1].err, "23514")
}

func TestTake_AnInsertThatIsNotCommittedKeepsOnlyItsOwnKeyWaiting(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	stuck := newClaim(t)
	end := b.hold(`INSERT INTO oncebox.idempotency_store (claim_id, consumer, scope, idempotency_key, locked_until) VALUES ($1, 1, 'a', 'a', now())`, [16]byte(stuck.ID))
	got, over := b.startTakes(newClaim(t), newClaim(t), stuck)
	b.wait(over[:2]...)
	requireLease(t, got[:2]...)
	end()
	b.wait(over...)
	requireLease(t, got[2])
}

// deaf is a connection that can lose the answer to a COMMIT.
type deaf struct {
	net.Conn
	loses *atomic.Bool
}

func (c deaf) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	if bytes.Contains(into[:n], []byte("COMMIT\x00")) && c.loses.Swap(false) {
		_ = c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}

func losing(loses *atomic.Bool) func(*pgxpool.Config) {
	return func(config *pgxpool.Config) {
		dial := config.ConnConfig.DialFunc
		config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return deaf{conn, loses}, err
		}
	}
}

func TestTake_AfterALostAnswerEachHolderGetsItsLease(t *testing.T) {
	t.Parallel()
	var loses atomic.Bool
	b := setup(t, pgtest.Migrated(t), losing(&loses))
	claims := []store.RecordClaim{newClaim(t), newClaim(t)}
	loses.Store(true)
	for _, got := range b.take(claims...) {
		require.ErrorIs(t, got.err, store.ErrUnavailable)
		require.Zero(t, got.lease)
	}
	require.Equal(t, "3", b.text(`SELECT count(*)::text FROM oncebox.idempotency_store`))
	requireLease(t, b.take(claims...)...)
}

func TestTake_CallersOfAPoolWithHooksGetTheirOwnConnections(t *testing.T) {
	t.Parallel()
	var prepared atomic.Int64
	b := setup(t, pgtest.Migrated(t), func(config *pgxpool.Config) {
		config.PrepareConn = func(ctx context.Context, _ *pgx.Conn) (bool, error) {
			if _, own := ctx.(*watched); own {
				prepared.Add(1)
			}
			return true, nil
		}
	})
	var over []<-chan struct{}
	for range 20 {
		claim := newClaim(t)
		over = append(over, start(t.Context(), func(ctx context.Context) {
			lease, _, err := b.st.Take(ctx, claim)
			assert.NoError(t, err)
			assert.NoError(t, b.st.SettleRecord(ctx, lease, store.Ending{}, nil))
		}))
	}
	b.wait(over...)
	require.EqualValues(t, 40, prepared.Load())
}

func TestTake_ALoneCallerJoinsNoGroup(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	for range 5 {
		require.NoError(t, b.st.SettleRecord(t.Context(), b.lease(newClaim(t)), store.Ending{}, nil))
	}
	require.Zero(t, b.groups.Load())
}

func TestTake_AGroupEndsWithItsLastCaller(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	b.together(func(ctx context.Context) {
		_, _, err := b.st.Take(ctx, newClaim(t))
		assert.ErrorIs(t, err, context.Canceled)
	})
	b.lease(newClaim(t))
	require.Zero(t, b.groups.Load())
	require.Equal(t, "2", b.text(`SELECT count(*)::text FROM oncebox.idempotency_store`))
}

func TestTake_ProcessesThatRaceInOppositeOrdersTakeEachKeyOnce(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	processes := []*bed{setup(t, db), setup(t, db)}
	processes[0].exec(stopClock)
	claims := make([]store.RecordClaim, 300)
	for i := range claims {
		claims[i] = newClaim(t)
		claims[i].Key.Scope, claims[i].NewKeys = rand.Text()[:1], 1000
	}
	var leases atomic.Int64
	var all sync.WaitGroup
	for part := range slices.Chunk(claims, 100) {
		for _, b := range processes {
			slices.Reverse(part)
			for _, claim := range part {
				all.Go(func() {
					lease, held, err := b.st.Take(t.Context(), anew(claim))
					if assert.NoError(t, err) && held == nil {
						leases.Add(1)
						assert.NoError(t, b.st.SettleRecord(t.Context(), lease, store.Ending{}, nil))
					}
				})
			}
		}
		all.Wait()
	}
	require.EqualValues(t, len(claims), leases.Load())
	require.Equal(t, "300", processes[0].text(`SELECT sum(keys)::text FROM oncebox.idempotency_scope`))
	require.Positive(t, processes[0].groups.Load())
}
