package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A batch holds the locks of many messages, in no order. So its handlers wait only briefly for a lock, and it commits early when
// others wait for it.
//
// Invariant: a batch never commits after such a wait has failed. Alone, its message would have got the lock, so what a handler
// does instead must not last. Where the store could miss the error, a watchdog takes the place of the timeout.

var _, _ conflict.Yielding = (*batch)(nil), (*sqlBatch)(nil)

// brief is how long a batch waits for a lock, and how often it looks for others that wait for it.
const brief = 20 * time.Millisecond

const (
	// waitBriefly keeps the session's lock_timeout first: a select list is evaluated in its order.
	waitBriefly = keepTimeout + `, set_config('lock_timeout', '20ms', true)`
	// waitAsAlone leaves a timeout that a handler has set.
	waitAsAlone = resetTimeout + ` WHERE current_setting('lock_timeout') = '20ms'`
)

var errGaveWay = fmt.Errorf("%w: its batch has waited for a lock, so the message runs again alone", store.ErrAborted)

// queryCanceled is the SQLSTATE of a statement that was stopped. Whatever has stopped it, it is safe to run it again alone.
const queryCanceled = "57014"

// lostLock reports whether a statement may not have got a lock.
func lostLock(err error) bool {
	state := db.SQLState(err)
	return state == db.LockNotAvailable || state == db.DeadlockDetected || state == queryCanceled
}

// GaveWay reports whether the batch has failed for a lock; see [conflict.Yielding].
func (b *batch) GaveWay(err error) bool {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	return b.shared.gaveWay() || lostLock(err)
}

// gaveWay reports whether a handler of a batch is known not to have got a lock. Its caller holds the mutex.
func (s *shared) gaveWay() bool {
	return s.holder != nil && (s.troubles.lostLock || s.holder.waited.Load())
}

// checkWaits returns an error if a handler has not got a lock.
func (b *batch) checkWaits() error {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	if b.ended || b.shared.holder == nil {
		return nil
	}
	if b.shared.troubles.catchUp(b.inner); b.shared.gaveWay() {
		return errGaveWay
	}
	return nil
}

// waitAsAlone precedes a statement of a batch whose error the store may not see. Its caller holds the mutex.
func (s *shared) waitAsAlone() {
	if s.holder != nil {
		s.queued = append(s.queued, queued{step{sql: waitAsAlone}, ofStore})
		s.holder.by.watch(s.holder)
	}
}

// sendWatched sends the queue of a watched batch. With COMMIT, it would be too late to forbid that.
func (b *batch) sendWatched(ctx context.Context) error {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	if b.ended || b.holder.unseen == nil || !b.tx.healthy() {
		return nil
	}
	ctx, cancel := context.WithTimeout(b.holder.stoppable(context.WithoutCancel(ctx)), max(b.patience, db.DefaultEndTimeout))
	defer cancel()
	return b.tx.sendQueued(ctx)
}

// GaveWay reports whether the batch has failed for a lock; see [conflict.Yielding].
func (b *sqlBatch) GaveWay(err error) bool { return b.holder.waited.Load() || lostLock(err) }

// watchWaits follows the claims. The store sees no statement on database/sql.
func (b *sqlBatch) watchWaits(ctx context.Context) error {
	if !b.claims[0].GivesWay {
		return nil
	}
	if err := (db.SQLSession{On: b.tx}).Run(ctx, b.holder.identify()); err != nil {
		return err
	}
	b.lastSeen, _ = b.lastError()
	b.holder.by.watch(b.holder)
	return nil
}

// checkWaits returns an error if a handler has not got a lock. With the driver of pgx, that includes a deadlock that it has ignored.
func (b *sqlBatch) checkWaits() error {
	if b.ended || b.holder.since.IsZero() {
		return nil
	}
	if last, seen := b.lastError(); seen && last.at != b.lastSeen.at && lostLock(&last.PgError) {
		b.holder.waited.Store(true)
	}
	if b.holder.waited.Load() {
		return errGaveWay
	}
	return nil
}

// HoldsUp reports whether another transaction waits for the batch; see [conflict.Yielding].
func (b *batch) HoldsUp(ctx context.Context) (bool, error) {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	return b.store.blockers.have(ctx, b.holder, db.PgxSession{On: b.inner})
}

// HoldsUp reports whether another transaction waits for the batch; see [conflict.Yielding].
func (b *sqlBatch) HoldsUp(ctx context.Context) (bool, error) {
	return b.store.blockers.have(ctx, b.holder, db.SQLSession{On: b.tx.Tx})
}

// readBlockers lists the server processes for which others wait. Of another role's session, only its transaction is shown. A transaction
// keeps its first view of the activity unless it clears that; see https://www.postgresql.org/docs/current/monitoring-stats.html#MONITORING-STATS-VIEWS
const readBlockers = `
SELECT blocker, pg_stat_clear_snapshot() IS NULL
FROM unnest(0 || ARRAY(
  SELECT unnest(pg_blocking_pids(pid))
  FROM pg_stat_get_activity(NULL)
  WHERE wait_event_type = 'Lock' AND wait_event <> 'extend' OR state IS NULL AND coalesce(backend_xid, backend_xmin) IS NOT NULL
)) AS blocker`

// serverTx is how the server shows a transaction to other sessions.
type serverTx struct {
	process int32
	id      string
}

// holder is the transaction of a batch.
type holder struct {
	serverTx
	since  time.Time
	by     *watchdog
	waited atomic.Bool // for a lock, in vain

	// unseen is nil until it is watched; see unseenLimit.
	unseen          *time.Timer
	deadlockSeconds float64 // the session's deadlock_timeout

	stopping sync.Mutex
	stops    []context.CancelFunc

	mu       sync.Mutex
	released bool      // by its watchdog
	seenAt   time.Time // when it was last known not to wait
}

const identifyHolder = `
SELECT pg_backend_pid(), coalesce(pg_current_xact_id_if_assigned()::xid::text, ''),
       extract(epoch FROM current_setting('deadlock_timeout')::interval)::float8`

// identify returns the call that follows the claims.
func (h *holder) identify() db.Call {
	return db.Call{SQL: identifyHolder, Each: func(scan func(...any) error) error {
		h.since = time.Now()
		return scan(&h.process, &h.id, &h.deadlockSeconds)
	}}
}

// stoppable returns the context for a handler. It ends with the batch, and if the handler goes on after that has given way.
func (h *holder) stoppable(parent context.Context) context.Context {
	ctx, stop := context.WithCancel(parent)
	h.stopping.Lock()
	defer h.stopping.Unlock()
	h.stops = append(h.stops, stop)
	return ctx
}

func (h *holder) stopHandlers() {
	h.stopping.Lock()
	defer h.stopping.Unlock()
	for _, stop := range h.stops {
		stop()
	}
}

// blockers are the transactions that hold others up. Whichever batch is next asks for all batches of its store.
type blockers struct {
	asked   atomic.Int64 // in Unix nanoseconds
	last    atomic.Pointer[sighting]
	refused atomic.Bool // the server does not let this role ask
}

type sighting struct {
	at        time.Time
	processes []int32
}

// have reports whether a transaction was seen to hold another up. on is that transaction.
func (b *blockers) have(ctx context.Context, one *holder, on db.Session) (bool, error) {
	now := time.Now()
	if now.Sub(one.since) < brief || b.refused.Load() {
		return false, nil
	}
	if asked := b.asked.Load(); time.Duration(now.UnixNano()-asked).Abs() >= brief && b.asked.CompareAndSwap(asked, now.UnixNano()) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
		defer cancel()
		seen := &sighting{at: now}
		err := on.Rows(ctx, readBlockers, nil, func(scan func(...any) error) error {
			seen.processes = append(seen.processes, 0)
			return scan(&seen.processes[len(seen.processes)-1], new(bool))
		})
		if err != nil {
			if strings.HasPrefix(db.SQLState(err), "42") { // a missing right or function
				b.refused.Store(true)
			}
			return false, fmt.Errorf("look for transactions that wait: %w", err)
		}
		b.last.Store(seen)
	}
	seen := b.last.Load()
	return seen != nil && seen.at.After(one.since) && slices.Contains(seen.processes, one.process), nil
}
