package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// till is a consumer of each kind that counts how often it has done what a message asks for.
type till struct {
	t      *testing.T
	st     *postgres.Store
	begin  []message.HandlerFunc
	stamps map[string]time.Time
	runs   map[string]int
}

func newTill(t *testing.T, db *pgtest.DB) *till {
	t.Helper()
	c := &till{t: t, st: open(t, db), stamps: make(map[string]time.Time), runs: make(map[string]int)}
	c.restart()
	return c
}

// restart makes consumers that know nothing of what was before.
func (c *till) restart() {
	c.t.Helper()
	settings := func(name string, key consumer.Keyer) consumer.Config {
		return consumer.Config{Name: name, Key: key, Retention: consumer.DefaultRetention, Stamp: func(msg *message.Message) time.Time { return c.stamps[msg.UUID] }}
	}
	order := consumer.Metadata("order_id")
	plain, err := consumer.New(c.st, settings("plain", order))
	require.NoError(c.t, err)
	timed, err := consumer.New(c.st, settings("timed", consumer.WithTime(order, func(msg *message.Message) (time.Time, error) { return c.stamps[msg.UUID], nil })))
	require.NoError(c.t, err)
	leased, err := consumer.NewLeased(c.st, consumer.LeasedConfig{Config: settings("leased", order), Recovery: consumer.Manual()})
	require.NoError(c.t, err)
	c.begin = nil
	for name, made := range map[string]interface {
		Middleware(message.HandlerFunc) message.HandlerFunc
	}{"plain": plain, "timed": timed, "leased": leased} {
		c.begin = append(c.begin, made.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			c.runs[name+" "+msg.UUID]++
			return nil, nil
		}))
	}
}

// handle hands the message to all, as the broker does that has stamped it when it came first.
func (c *till) handle(id string) {
	c.t.Helper()
	if c.stamps[id].IsZero() {
		c.stamps[id] = time.Now()
	}
	for _, handler := range c.begin {
		msg := message.NewMessage(id, nil)
		msg.Metadata.Set("order_id", id)
		_, err := handler(msg)
		require.NoError(c.t, err)
	}
}

// ran expects that each message was handled once by each consumer.
func (c *till) ran(ids ...string) {
	c.t.Helper()
	want := make(map[string]int)
	for _, id := range ids {
		want["plain "+id], want["timed "+id], want["leased "+id] = 1, 1, 1
	}
	require.Equal(c.t, want, c.runs)
}

func sweepAll(t *testing.T, st store.Sweeping) {
	t.Helper()
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{Tombstones: -1, Pause: -1})
	require.NoError(t, err)
	_, err = sweeper.Once(t.Context())
	require.NoError(t, err)
}

// Time servers correct a clock at any moment, and sweepers come all the time.
func TestSweeper_AServerWhoseClockIsWrongForAWhileForgetsNothing(t *testing.T) {
	t.Parallel()
	for name, by := range map[string]time.Duration{
		"a year ahead": 365 * 24 * time.Hour, "ten days ahead": 10 * 24 * time.Hour, "a year behind": -365 * 24 * time.Hour,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			c, jump := newTill(t, db), db.Clock()
			c.handle("old")
			require.NoError(t, jump(t.Context(), by))
			sweepAll(t, c.st)
			require.NoError(t, jump(t.Context(), -by))
			c.handle("old") // its ack was lost
			c.handle("new")
			sweepAll(t, c.st)
			c.restart()
			c.handle("old")
			c.handle("new")
			c.handle("newer")
			c.ran("old", "new", "newer")
			for _, name := range []string{"plain", "timed", "leased"} {
				letters, err := c.st.Letters(t.Context(), name, 10)
				require.NoError(t, err)
				require.Empty(t, letters)
			}
		})
	}
}

// Each stable time is more than a day in the future then.
func TestConsumer_AServerWhoseClockIsBehindBuriesNothing(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, jump := open(t, db), db.Clock()
	now := time.Now()
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.WithTime(consumer.MessageUUID(), func(*message.Message) (time.Time, error) { return now, nil }), NackDelay: -1,
		Retention: consumer.DefaultRetention,
	})
	require.NoError(t, err)
	runs := 0
	handler := billing.Middleware(func(*message.Message) ([]*message.Message, error) { runs++; return nil, nil })
	require.NoError(t, jump(t.Context(), -365*24*time.Hour))
	_, err = handler(message.NewMessage("1", nil))
	require.ErrorIs(t, err, store.ErrFutureTime)
	require.NoError(t, jump(t.Context(), 365*24*time.Hour))
	for range 2 {
		_, err = handler(message.NewMessage("1", nil))
		require.NoError(t, err)
	}
	require.Equal(t, 1, runs)
	letters, err := st.Letters(t.Context(), "billing", 10)
	require.NoError(t, err)
	require.Empty(t, letters)
}

// A relay that dies while the clock is ahead has a lease that ends in a year.
func TestRelay_ALeaseFromAClockThatWasAheadKeepsNoBucket(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, jump := open(t, db), db.Clock()
	require.NoError(t, jump(t.Context(), 365*24*time.Hour))
	newRelay(t, st)
	require.NoError(t, jump(t.Context(), -365*24*time.Hour))
	lease, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{2}, For: time.Minute})
	require.NoError(t, err)
	require.Len(t, lease.Buckets, store.Buckets)
}

// An earlier release went by the server's clock alone.
func TestSweeper_WhatIsNewRunsAgainAfterATimeToComeWasForgotten(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, jump := open(t, db), db.Clock()
	require.NoError(t, begin(t, st, claimOf(t, dedup.Key{Scope: dedup.Global, ID: "1"})).Commit(t.Context()))
	require.NoError(t, jump(t.Context(), 365*24*time.Hour))
	for _, part := range store.SweepParts() {
		_, err := st.Sweep(t.Context(), sweepOrder(part))
		require.NoError(t, err)
	}
	require.NoError(t, jump(t.Context(), -365*24*time.Hour))
	forgotten := func() time.Time {
		until, err := st.Forgotten(context.Background(), billing)
		require.NoError(t, err)
		return until
	}
	require.Greater(t, time.Until(forgotten()), 24*time.Hour)
	sweepAll(t, st)
	require.Less(t, time.Until(forgotten()), time.Minute)
}

func TestRecords_ALeaseFromAClockThatWasAheadBlocksNoKeyForLong(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, jump := open(t, db), db.Clock()
	take := func(id string, length time.Duration) (store.RecordLease, dedup.Verdict) {
		key := dedup.Key{Scope: dedup.Global, ID: id}
		lease, held, err := st.Take(t.Context(), store.RecordClaim{Claim: claimOf(t, key), Key: key, Lease: length})
		require.NoError(t, err)
		if held == nil {
			return lease, dedup.Proceed
		}
		return lease, dedup.Decide(held.Record, dedup.Fingerprint{}, held.Now)
	}
	meets := func(want map[string]dedup.Verdict) {
		t.Helper()
		for id := range want {
			_, verdict := take(id, time.Hour)
			require.Equal(t, want[id], verdict, id)
		}
	}
	take("long", 24*time.Hour)
	released, _ := take("released", time.Hour)
	require.NoError(t, jump(t.Context(), 24*time.Hour))
	take("killed", time.Hour)
	alive, _ := take("alive", time.Hour)
	require.NoError(t, st.ReleaseRecord(t.Context(), released, store.Release{Repeatable: true}))
	require.NoError(t, jump(t.Context(), -24*time.Hour))
	meets(map[string]dedup.Verdict{"long": dedup.Busy, "released": dedup.Retry, "killed": dedup.Busy, "alive": dedup.Busy})

	require.NoError(t, jump(t.Context(), 40*time.Minute))
	require.NoError(t, st.Extend(t.Context(), alive, time.Hour))
	require.NoError(t, jump(t.Context(), 40*time.Minute))
	meets(map[string]dedup.Verdict{"long": dedup.Busy, "killed": dedup.Recover, "alive": dedup.Busy})
}
