package redis_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

func TestOutage_AWriteIsMadeOnceHoweverManyOvertakeIt(t *testing.T) {
	t.Parallel()
	server, config := start(t, ""), redis.Config{Prefix: "shared"}
	client, loseNext := losingClient(t, server, 3)
	st, other := open(t, client, config), open(t, clientOf(t, server), config)
	lease, call := own(t, st, claimOf(t, "1")), provider.Call{Provider: "bank", Step: "charge", Key: "k", Window: time.Hour}
	overtake := func() {
		for range 17 {
			require.NoError(t, other.Extend(t.Context(), lease, time.Hour))
		}
	}
	for range 2 {
		overtake()
		_, err := st.OpenCall(t.Context(), lease, call)
		require.NoError(t, err, "a write that was sent once is known not to be made")
	}
	loseNext(func() { loseNext(overtake) })
	closed := st.CloseCall(t.Context(), lease, call, provider.Rejected)
	calls, err := st.Calls(t.Context(), lease.ClaimID)
	require.NoError(t, err)
	require.Equal(t, 1, calls[0].Pending, "the first try may have taken effect")
	require.ErrorIs(t, closed, store.ErrUnknownOutcome)
}

func TestOutage_UsesUpNoNewKeys(t *testing.T) {
	t.Parallel()
	primary, replica := start(t, ""), start(t, "")
	require.NoError(t, replica.Follow(t.Context(), primary.Port()))
	patient := open(t, clientOf(t, primary), redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(1), Confirm: patience / 2})
	hasty := open(t, clientOf(t, primary), redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(1), Confirm: time.Millisecond})
	limited := func(id int) store.RecordClaim {
		claim := claimOf(t, fmt.Sprint(id))
		claim.NewKeys = 3
		return claim
	}
	own(t, patient, claimOf(t, "registers the consumer"))
	require.NoError(t, replica.Freeze(true))
	for range 4 {
		_, _, err := hasty.Take(t.Context(), limited(0))
		require.ErrorContains(t, err, "0 of 1")
	}
	require.NoError(t, replica.Freeze(false))
	for id := range 3 {
		own(t, patient, limited(id))
	}
}

// charging returns a function that charges a key through Do, and how often it has charged.
func charging(t *testing.T, st *redis.Store) (charge func(ctx context.Context, key string) error, charges *int) {
	leased, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{Name: billing.Name, Key: consumer.NoMessages(), Logger: quiet}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	charges = new(int)
	return func(ctx context.Context, key string) error {
		_, err := leased.Do(ctx, consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: key}}, func(context.Context) (store.Answer, error) {
			*charges++
			return store.Answer{}, nil
		})
		return err
	}, charges
}

func TestOutage_AFullServerAnswersEachDuplicate(t *testing.T) {
	t.Parallel()
	server := start(t, "")
	charge, charges := charging(t, open(t, clientOf(t, server), redis.Config{}))
	require.NoError(t, charge(t.Context(), "paid"))
	do(t, server, "CONFIG", "SET", "maxmemory", "1")
	for range 3 {
		require.ErrorIs(t, charge(t.Context(), "new"), store.ErrUnavailable)
		require.NoError(t, charge(t.Context(), "paid"))
	}
	do(t, server, "CONFIG", "SET", "maxmemory", "0")
	require.NoError(t, charge(t.Context(), "new"))
	require.Equal(t, 2, *charges)
}

func TestOutage_AFlushDistrustsTheClaims(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	server := start(t, "")
	st := open(t, clientOf(t, server), redis.Config{Keeps: redis.ByService, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))})
	charge, charges := charging(t, st)
	sent := consumer.WithSent(t.Context(), time.Now())
	require.NoError(t, errors.Join(charge(sent, "1"), charge(t.Context(), "2")))
	require.Empty(t, log.String())

	do(t, server, "FLUSHALL")
	require.Eventually(t, func() bool {
		_, err := st.Forgotten(t.Context(), billing)
		return err == nil && log.Len() > 0
	}, patience, 10*time.Millisecond)
	require.Contains(t, log.String(), "lost its claims")
	require.ErrorIs(t, charge(t.Context(), "2"), consumer.ErrUnresolved, "a retry that does not show its age")
	require.ErrorIs(t, charge(sent, "1"), consumer.ErrUnresolved)
	require.Equal(t, 2, *charges)
}
