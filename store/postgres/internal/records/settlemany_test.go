package records_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

func TestSettle_AGroupStoresInOneTripWhatEachWouldAlone(t *testing.T) {
	t.Parallel()
	endings := []store.Ending{
		{},
		{Reason: "NULL", Answer: store.Answer{Body: []byte{}}},
		{Reason: "\x00{\",'", AnswerKept: 20 * time.Minute, Answer: store.Answer{Code: 201, Header: map[string][]string{"X": {`"\`, "\xff"}}, Body: []byte("\x00\xff\\")}},
		{Answer: store.Answer{Code: 200, Body: []byte("sealed"), Sealed: true}},
		{Answer: store.Answer{Code: 200, Body: []byte("large"), Omitted: store.OmittedSize, Digest: []byte{1, 2}}},
	}
	inEachMode(t, func(t *testing.T, b *bed) {
		var all []ended
		var want []string
		for _, ending := range endings {
			twin := b.lease(newClaim(t))
			require.NoError(t, b.st.SettleRecord(t.Context(), twin, ending, nil))
			all, want = append(all, ended{b.lease(newClaim(t)), ending}), append(want, b.row(twin.ClaimID))
		}
		for i, err := range b.settle(all...) {
			require.NoError(t, err)
			require.Equal(t, want[i], b.row(all[i].lease.ClaimID))
		}
		require.EqualValues(t, 1, b.trips.Load())
	})
}

func TestSettle_InAGroupOnlyTheOwnerWrites(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	twice, released, done := b.lease(newClaim(t)), b.lease(newClaim(t)), b.lease(newClaim(t))
	require.NoError(t, b.st.ReleaseRecord(t.Context(), released, store.Release{}))
	require.NoError(t, b.st.SettleRecord(t.Context(), done, store.Ending{}, nil))
	late := store.Ending{Reason: "late"}
	errs := b.settle(ended{twice, store.Ending{}}, ended{twice, late}, ended{released, late}, ended{done, late})
	require.NoError(t, errs[0])
	for _, err := range errs[1:] {
		require.ErrorIs(t, err, dedup.ErrLeaseLost)
	}
	require.Equal(t, "0", b.text(`SELECT count(*)::text FROM oncebox.idempotency_store WHERE last_error = 'late'`))
}

func TestSettle_ALockedRecordKeepsOnlyItsOwnCallerWaiting(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	free, locked := b.lease(newClaim(t)), b.lease(newClaim(t))
	end := b.hold(`UPDATE oncebox.idempotency_store SET attempts = 9 WHERE claim_id = $1`, [16]byte(locked.ClaimID))
	errs, over := b.startSettles(ended{lease: free}, ended{lease: locked})
	b.wait(over[0])
	end()
	b.wait(over...)
	require.Equal(t, []error{nil, nil}, errs)
	require.EqualValues(t, 2, b.trips.Load(), "the group, and the one that waits")
}

func TestSettle_OneBadValueFailsOnlyItsCaller(t *testing.T) {
	t.Parallel()
	b := setup(t, pgtest.Migrated(t))
	errs := b.settle(ended{lease: b.lease(newClaim(t))}, ended{b.lease(newClaim(t)), store.Ending{Answer: store.Answer{Code: 1 << 40}}})
	require.NoError(t, errs[0])
	require.Error(t, errs[1])
}

func TestSettle_ALostAnswerIsNoLostLease(t *testing.T) {
	t.Parallel()
	var loses atomic.Bool
	b := setup(t, pgtest.Migrated(t), losing(&loses))
	all := []ended{{lease: b.lease(newClaim(t))}, {lease: b.lease(newClaim(t))}}
	loses.Store(true)
	for _, err := range b.settle(all...) {
		require.ErrorIs(t, err, store.ErrUnavailable)
	}
	require.Equal(t, "2", b.text(`SELECT count(*)::text FROM oncebox.idempotency_store WHERE status = 'COMPLETED'`))
}

func TestSettle_WritesThatWaitForEachOtherGetTheWholePool(t *testing.T) {
	t.Parallel()
	const connections = 4
	b := setup(t, pgtest.Migrated(t), func(config *pgxpool.Config) { config.MaxConns = connections })
	var leases []store.RecordLease
	for range connections {
		leases = append(leases, b.lease(newClaim(t)))
	}
	var inside atomic.Int32
	var all errgroup.Group
	full := make(chan struct{})
	for _, lease := range leases {
		all.Go(func() error {
			return b.st.SettleRecord(t.Context(), lease, store.Ending{}, func(context.Context) error {
				if inside.Add(1) == connections {
					close(full)
				}
				select {
				case <-full:
					return nil
				case <-time.After(time.Minute):
					return errors.New("a connection stays unused")
				}
			})
		})
	}
	require.NoError(t, all.Wait())
}
