package whole

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// Pause is how long what is held waits before it looks again whether a restore has ended.
const Pause = 5 * time.Second

// LongestEarlyPause is the longest that a replayed answer waits before it looks again whether its saga has caught up.
const LongestEarlyPause = 2 * time.Second

const (
	// lasts is how long an open state is used, and an error.
	lasts = time.Second
	// readTimeout ends the wait for a store that hangs.
	readTimeout = 5 * time.Second
)

// Watch follows the state of one store. A restore begins while no process runs, so it reads again only while the state holds work. The zero
// Watch is ready, and safe for concurrent use.
type Watch struct {
	known atomic.Pointer[State]

	mu     sync.Mutex
	readAt time.Time
	err    error
}

// Known returns the last state that was read, without I/O. It is zero before the first.
func (w *Watch) Known() State {
	if known := w.known.Load(); known != nil {
		return *known
	}
	return State{}
}

// Read returns the state. It fails only if it has never read one, since it is safe to take a restore for open a little longer. It reads
// outside any transaction that ctx carries.
func (w *Watch) Read(ctx context.Context, st *roles.Store) (State, error) {
	switch known := w.known.Load(); {
	case known == nil:
		w.mu.Lock()
	case !known.Holds() || !w.mu.TryLock():
		return *known, nil
	}
	defer w.mu.Unlock()
	if known := w.known.Load(); time.Since(w.readAt) >= lasts && (known == nil || known.Holds()) {
		w.refresh(ctx, st)
	}
	if known := w.known.Load(); known != nil {
		return *known, nil
	}
	return State{}, errors.Join(ctx.Err(), w.err)
}

func (w *Watch) refresh(ctx context.Context, st *roles.Store) {
	reading, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	state, err := Load(reading, st)
	if err == nil {
		w.known.Store(&state)
	}
	if err == nil || ctx.Err() == nil { // another caller is not to get this one's cancellation
		w.readAt, w.err = time.Now(), err
	}
}

// Held is Read for what only a store that [CanHold] does. It asks no other store.
func (w *Watch) Held(ctx context.Context, st *roles.Store) (State, error) {
	if w.known.Load() == nil && !CanHold(st) {
		return State{}, nil
	}
	return w.Read(ctx, st)
}
