// Package moving checks that a store's State counts a message that moves between any two of its requests.
package moving

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// Store is an empty outbox without a relay.
type Store interface {
	store.Outbox
	store.Operator
}

// Mover moves a message ahead of a chosen request. The zero value is ready.
type Mover struct {
	mu       sync.Mutex // guards the rest
	requests int        // until the move
	move     func()
}

// BeforeRequest must precede each request of the observer.
func (m *Mover) BeforeRequest() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests--
	if m.requests == 0 {
		m.move()
	}
}

// Check moves messages of st from the delayed ones into the outbox, and on to the parked ones. observer is another client of the
// same store, and send commits a message.
func (m *Mover) Check(t *testing.T, st Store, observer store.Operator, send func(store.Message)) {
	t.Helper()
	message := store.Message{Topic: "notes", Key: "a", Delay: time.Microsecond}
	lease, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Hour})
	require.NoError(t, err)
	cursor := lease.Buckets[message.Bucket()].Cursor
	for request, reached := 1, true; reached; request++ {
		send(message)
		reached = m.observe(t, observer, request, func() { assert.NoError(t, moveDue(t.Context(), st)) })
		reached = m.observe(t, observer, request, func() { assert.NoError(t, park(t.Context(), st, &cursor)) }) || reached
		parked, err := st.ListParked(t.Context(), 0, 2, false)
		require.NoError(t, err)
		require.Len(t, parked, 1)
		require.NoError(t, st.DropParked(t.Context(), store.Order{Number: parked[0].Number, Who: "ann", Why: "test"}))
	}
}

// observe reports whether State has made that many requests. If not, the move follows.
func (m *Mover) observe(t *testing.T, observer store.Operator, request int, move func()) (reached bool) {
	t.Helper()
	m.mu.Lock()
	m.requests, m.move = request, move
	m.mu.Unlock()
	state, err := observer.State(t.Context())
	require.NoError(t, err)
	require.True(t, state.Delayed > 0 || state.Oldest() > 0 || state.Parked > 0, "a message that moves before request %d is not counted", request)
	m.mu.Lock()
	defer m.mu.Unlock()
	reached, m.requests = m.requests <= 0, 0
	if !reached {
		move()
	}
	return reached
}

func moveDue(ctx context.Context, st Store) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if moved, err := st.MoveDue(ctx, 1); err != nil || moved > 0 {
			return err
		}
	}
}

// park parks the messages of a cursor's next window.
func park(ctx context.Context, st Store, cursor *store.Cursor) error {
	opening, err := st.Open(ctx, []string{cursor.Prev})
	if err != nil {
		return err
	}
	cursor.Last, cursor.Cur, cursor.High = opening.Starts[cursor.Prev], opening.Cur, opening.High
	pages, err := st.Read(ctx, []store.Cursor{*cursor}, store.Limit{Messages: 10, Bytes: 1 << 20})
	if err != nil {
		return err
	}
	var parked []store.Parked
	for _, one := range pages[0].Messages {
		parked = append(parked, store.Parked{Outgoing: one, Attempts: 1})
	}
	*cursor = cursor.Finish()
	return st.Park(ctx, *cursor, parked)
}
