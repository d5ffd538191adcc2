package servicestate

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// RestorePause is how long what is held waits before it looks again whether a restore has ended.
const RestorePause = 5 * time.Second

// LongestEarlyPause is the longest that a replayed answer waits before it looks again whether its saga has caught up.
const LongestEarlyPause = 2 * time.Second

const (
	// lasts is how long a state is used that holds work, and an error. calmLasts is for any other state.
	lasts, calmLasts = time.Second, time.Minute
	// readTimeout ends the wait for a store that hangs.
	readTimeout = 5 * time.Second
)

// RestoreWatch follows the state of one store. An operator begins a restore while no process runs, and a service that learns of a change tells the store's fence.
// So it seldom reads again, unless the state holds work. The zero Watch is ready, and safe for concurrent use.
type RestoreWatch struct {
	known atomic.Pointer[reading]

	mu     sync.Mutex
	readAt time.Time
	err    error
}

type reading struct {
	Restore
	at    time.Time
	epoch int64
}

func (r *reading) isStale() bool { return r == nil || r.Holds() || time.Since(r.at) >= calmLasts }

// Known returns the last state that was read, without I/O. It is zero before the first.
func (w *RestoreWatch) Known() Restore {
	if known := w.known.Load(); known != nil {
		return known.Restore
	}
	return Restore{}
}

// Read returns the state. It fails only if it has never read one, since it is safe to take a restore for open a little longer. It reads
// outside any transaction that ctx carries.
func (w *RestoreWatch) Read(ctx context.Context, st *roles.Store) (Restore, error) {
	switch known := w.known.Load(); {
	case known == nil:
		w.mu.Lock()
	case known.epoch != st.Fence.Epoch():
		if w.load(ctx, st) != nil {
			suspect := known.Restore
			suspect.Checking = time.Now().Add(lasts)
			return suspect, nil
		}
		return w.Known(), nil
	case !known.isStale() || !w.mu.TryLock():
		return known.Restore, nil
	}
	defer w.mu.Unlock()
	if time.Since(w.readAt) >= lasts && w.known.Load().isStale() {
		w.refresh(ctx, st)
	}
	if known := w.known.Load(); known != nil {
		return known.Restore, nil
	}
	return Restore{}, errors.Join(ctx.Err(), w.err)
}

// Renew reads the state now.
func (w *RestoreWatch) Renew(ctx context.Context, st *roles.Store) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refresh(ctx, st)
	return cmp.Or(ctx.Err(), w.err)
}

func (w *RestoreWatch) refresh(ctx context.Context, st *roles.Store) {
	if err := w.load(ctx, st); err == nil || ctx.Err() == nil { // another caller is not to get this one's cancellation
		w.readAt, w.err = time.Now(), err
	}
}

// load reads the state, and keeps it unless a reading that began later is known.
func (w *RestoreWatch) load(ctx context.Context, st *roles.Store) (err error) {
	asking, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	found := reading{at: time.Now(), epoch: st.Fence.Epoch()}
	for found.Restore, err = LoadRestore(asking, st); err == nil; {
		if known := w.known.Load(); known != nil && known.at.After(found.at) || w.known.CompareAndSwap(known, &found) {
			break
		}
	}
	return err
}

// Held is Read for what only a store that [CanHoldRestore] does. It asks no other store.
func (w *RestoreWatch) Held(ctx context.Context, st *roles.Store) (Restore, error) {
	if w.known.Load() == nil && !CanHoldRestore(st) {
		return Restore{}, nil
	}
	return w.Read(ctx, st)
}
