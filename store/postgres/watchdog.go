package postgres

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A statement that the store can't see may catch the error of a lock_timeout, and go on as if nothing had happened. So such a batch
// has no timeout. Another connection looks whether it waits, forbids its COMMIT, and only then cancels the statement.
//
// Invariant: a batch counts as not waiting only if the server has shown its transaction, and that transaction did not wait.

const (
	// isWaiting judges a row of the activity. That row has no query_start if track_activities is off, or if the current role lacks the
	// rights of the session's login, as after SET ROLE. The locks are shown to every role, but reading them briefly holds up the server.
	isWaiting = `
CASE WHEN query_start IS NOT NULL
  THEN wait_event_type = 'Lock' AND wait_event <> 'extend' AND query_start < clock_timestamp() - interval '20 ms'
  ELSE pid IN (
    SELECT wanted.pid FROM pg_lock_status() AS wanted
    WHERE NOT granted AND locktype <> 'extend' AND waitstart < clock_timestamp() - interval '20 ms')
END IS TRUE`

	readWaiting = `
SELECT pid, backend_xid::text,` + isWaiting + `
FROM pg_stat_get_activity(NULL)
WHERE pid = ANY (string_to_array($1, ' ')::int[]) AND backend_xid IS NOT NULL`

	// cancelWaiting acts as the login, since a group role may not signal the sessions of its members.
	cancelWaiting = `
SELECT CASE WHEN pg_get_userbyid(usesysid) = session_user THEN ` + db.ActAsLogin + ` END, pg_cancel_backend(pid)
FROM pg_stat_get_activity(NULL)
WHERE pid = $1 AND backend_xid::text = $2 AND` + isWaiting
)

const (
	// shortestUnseen leaves the watchdog the time for a few looks.
	shortestUnseen = 70 * time.Millisecond
	// longestUnseen is the limit for the default deadlock_timeout, and for longer ones.
	longestUnseen = 700 * time.Millisecond
)

// unseenLimit is how long a handler may run while the watchdog can't see its batch, as without a free connection. The batch then gives
// way in any case. That is before the server looks for a deadlock, whose error a statement could catch too.
func (h *holder) unseenLimit() time.Duration {
	return min(max(db.Duration(0.7*h.deadlockSeconds), shortestUnseen), longestUnseen)
}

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
		one.seenAt, one.unseen = time.Now(), time.AfterFunc(one.unseenLimit(), one.giveUp)
	}
	w.watched[one] = true
	if !w.running {
		w.running = true
		time.AfterFunc(brief, w.look)
	}
}

func (w *watchdog) release(one *holder) {
	w.mu.Lock()
	delete(w.watched, one)
	w.mu.Unlock()
	one.seen(time.Now())
	one.mu.Lock()
	defer one.mu.Unlock()
	one.released = true
	if one.unseen != nil {
		one.unseen.Stop()
	}
}

// seen notes that the batch did not wait at the given time. After too long a gap the batch gives way nevertheless: in a process that
// was frozen, the timer may not have fired yet.
func (h *holder) seen(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.unseen == nil, h.released, h.waited.Load(), at.Before(h.seenAt):
	case at.Sub(h.seenAt) > h.unseenLimit():
		h.waited.Store(true)
	default:
		h.seenAt = at
		h.unseen.Reset(h.unseenLimit() - time.Since(at))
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

// endWaits leaves a batch that the server does not show to its timer. The connection may have reached another server.
func endWaits(ctx context.Context, on db.Session, all []*holder) error {
	processes := make([]string, len(all))
	for i, one := range all {
		processes[i] = strconv.Itoa(int(one.process))
	}
	asked, waiting := time.Now(), make(map[serverTx]bool)
	err := on.Rows(ctx, readWaiting, []any{strings.Join(processes, " ")}, func(scan func(...any) error) error {
		var one serverTx
		var waits bool
		err := scan(&one.process, &one.id, &waits)
		waiting[one] = waits
		return err
	})
	if err != nil {
		return err
	}
	for _, one := range all {
		switch waits, shown := waiting[one.serverTx]; {
		case waits:
			err = errors.Join(err, one.endWait(ctx, on))
		case shown:
			one.seen(asked)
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
	if !h.waited.Swap(true) { // the handler may keep trying, and the server may refuse the signal
		h.unseen.Reset(5 * brief)
	}
	_, err := on.Exec(ctx, cancelWaiting, []any{h.process, h.id})
	return err
}
