package failover_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// listener is a broker that takes everything, and counts it by payload.
type listener struct {
	mu    sync.Mutex
	heard map[string]int
}

func (l *listener) Publish(_ context.Context, page outbox.Page) []error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, one := range page.Messages {
		l.heard[string(one.Payload)]++
	}
	return make([]error, len(page.Messages))
}

func (l *listener) has(events ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, one := range events {
		if l.heard[one] == 0 {
			return false
		}
	}
	return true
}

func (l *listener) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprint(slices.Sorted(maps.Keys(l.heard)))
}

// relay publishes to a listener until the test ends.
func relay(t *testing.T, st *postgres.Store) *listener {
	t.Helper()
	to := &listener{heard: make(map[string]int)}
	made, err := outbox.NewRelay(st, to, outbox.RelayConfig{
		LeaseFor: 3 * time.Second,
		OnEvent: func(_ context.Context, e outbox.Event) {
			if e.Err != nil {
				t.Log(e.Kind, e.Err)
			}
		},
	})
	require.NoError(t, err)
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- made.Run(ctx) }()
	t.Cleanup(func() {
		end()
		require.NoError(t, <-ended)
	})
	return to
}

// appendEvents stores an event in a transaction of its own for each of the names.
func appendEvents(t *testing.T, address string, events ...string) {
	t.Helper()
	st, pool := open(t, address)
	for _, one := range events {
		require.NoError(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
			return outbox.Append(t.Context(), st.Tx(tx), outbox.Message{Topic: "invoices", Payload: []byte(one)})
		}))
	}
}

// otherWork are so many transactions of other programs.
func otherWork(count int) string {
	return fmt.Sprintf(`DO $$ BEGIN FOR i IN 1..%d LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$`, count)
}

// behind is how many transactions a replica has not got when it takes over.
const behind = 20_000

// Behind a pooler a relay goes on at another server without an error, and saves there how far it is, in the
// numbers of the old one.
func TestRelay_WhatItKnowsOfTheOldServerIsNotSavedOnTheNewOne(t *testing.T) {
	t.Parallel()
	servers := startPair(t)
	old, _ := open(t, address(port(t, servers.primary)))
	idle := store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute}
	lease, err := old.Lease(t.Context(), idle)
	require.NoError(t, err)
	require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
	require.NoError(t, servers.replica.CutOff(t.Context()))
	run(t, servers.primary, otherWork(behind))
	for _, bucket := range lease.Buckets {
		window, err := old.Open(t.Context(), []string{bucket.Cursor.Prev})
		require.NoError(t, err)
		bucket.Cursor.Cur = window.Cur
		idle.Idle = append(idle.Idle, bucket.Cursor.Finish())
	}
	elsewhere, _ := open(t, address(port(t, servers.primary))+"&timezone=Asia/Tokyo")
	require.NoError(t, elsewhere.Save(t.Context(), idle.Idle[0]), "it is the same server")
	servers.failOver()

	there := address(port(t, servers.replica))
	st, _ := open(t, there)
	events := numbered("event", 20)
	appendEvents(t, there, events...)
	for _, numbers := range []string{"behind", "ahead"} {
		_, err = st.Lease(t.Context(), idle)
		require.ErrorIs(t, err, store.ErrUnavailable, numbers)
		require.ErrorIs(t, st.Save(t.Context(), idle.Idle[0]), store.ErrLeaseLost, numbers)
		run(t, servers.replica, otherWork(2*behind))
	}
	require.NoError(t, st.Leave(t.Context(), idle.Relay))
	heard := relay(t, st)
	require.Eventually(t, func() bool { return heard.has(events...) }, patience, 10*time.Millisecond, "%v", heard)
}

// The pooler holds the connections until the replica has taken over, so that no relay sees an error.
func TestRelay_PublishesWhatIsWrittenAfterAFailoverBehindAPooler(t *testing.T) {
	t.Parallel()
	servers := startPair(t)
	between := startPooler(t, servers.primary)
	pooled := between.address("postgres")
	st, _ := open(t, pooled)
	heard := relay(t, st)
	hears := func(events []string) {
		t.Helper()
		require.Eventually(t, func() bool { return heard.has(events...) }, patience, 10*time.Millisecond, "of %v only %v is published", events, heard)
	}
	before, last, first, after := numbered("before", 20), numbered("last", 20), numbered("first", 20), numbered("after", 20)
	appendEvents(t, pooled, before...)
	hears(before)
	require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
	require.NoError(t, servers.replica.CutOff(t.Context()))
	run(t, servers.primary, otherWork(behind))
	appendEvents(t, pooled, last...)
	hears(last)

	between.order("PAUSE")
	servers.failOver()
	appendEvents(t, address(port(t, servers.replica)), first...)
	between.name(servers.replica)
	between.order("RELOAD", "RESUME")
	appendEvents(t, pooled, after...)
	hears(append(first, after...))
}
