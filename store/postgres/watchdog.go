package postgres

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A statement that the store can't see may catch the error of a lock_timeout, and go on as if nothing had happened. So such a batch
// has no timeout. Another connection looks whether it waits, forbids its COMMIT, and only then cancels the statement.

const (
	waitingStatements = `
FROM pg_stat_get_activity(NULL)
WHERE wait_event_type = 'Lock' AND wait_event <> 'extend' AND query_start < clock_timestamp() - interval '20 ms'`
	readWaiting   = `SELECT pid, coalesce(backend_xid::text, '')` + waitingStatements
	cancelWaiting = `SELECT pg_cancel_backend(pid)` + waitingStatements + ` AND pid = $1 AND backend_xid::text = $2`
)

// longestUnseen is how long a handler may run while the watchdog can't look, as without a free connection. Its batch then gives way in any
// case. That is before the default deadlock_timeout, whose error a statement could catch too.
const longestUnseen = 700 * time.Millisecond

// watchdog ends the waits of a store's batches. It runs only while it has any.
type watchdog struct {
	db *db.DB

	mu      sync.Mutex
	watched map[*holder]bool
	running bool
}

// watch lasts until the holder's release.
func (w *watchdog) watch(one *holder) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.watched[one] {
		one.unseen = time.AfterFunc(longestUnseen, one.giveUp)
	}
	if w.watched[one] = true; !w.running {
		w.running = true
		time.AfterFunc(brief, w.look)
	}
}

func (w *watchdog) release(one *holder) {
	w.mu.Lock()
	delete(w.watched, one)
	w.mu.Unlock()
	one.mu.Lock()
	defer one.mu.Unlock()
	if one.released = true; one.unseen != nil {
		one.unseen.Stop()
	}
}

// seen notes that the batch does not wait unnoticed.
func (h *holder) seen() {
	if h.unseen != nil && !h.waited.Load() {
		h.unseen.Reset(longestUnseen)
	}
}

func (h *holder) giveUp() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.released {
		h.waited.Store(true)
		h.stopHandlers()
	}
}

func (w *watchdog) look() {
	w.mu.Lock()
	all := slices.Collect(maps.Keys(w.watched))
	w.running = len(all) > 0
	w.mu.Unlock()
	if len(all) == 0 {
		return
	}
	next := brief
	if slices.ContainsFunc(all, func(one *holder) bool { return time.Since(one.since) >= brief }) {
		ctx, cancel := context.WithTimeout(context.Background(), db.DefaultEndTimeout)
		defer cancel()
		if w.db.Linked(ctx, func(on db.Session, _ store.Link, _ uint32) error { return endWaits(ctx, on, all) }) != nil {
			next = longestUnseen / 2
		}
	}
	time.AfterFunc(next, w.look)
}

func endWaits(ctx context.Context, on db.Session, all []*holder) error {
	waiting := make(map[serverTx]bool)
	err := on.Rows(ctx, readWaiting, nil, func(scan func(...any) error) error {
		var one serverTx
		err := scan(&one.process, &one.id)
		waiting[one] = true
		return err
	})
	for _, one := range all {
		if err == nil && waiting[one.serverTx] {
			err = one.endWait(ctx, on)
		} else if err == nil {
			one.seen()
		}
	}
	return err
}

// endWait holds the mutex, so that the connection can't have gone on to another transaction when the signal arrives.
func (h *holder) endWait(ctx context.Context, on db.Session) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.released {
		return nil
	}
	if !h.waited.Swap(true) { // a handler that keeps trying would hold its batch up
		h.unseen.Reset(5 * brief)
	}
	_, err := on.Exec(ctx, cancelWaiting, []any{h.process, h.id})
	return err
}
