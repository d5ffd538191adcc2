package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A handler may lock a row in its transaction, and then write to it through the pool. That write waits until the transaction is rolled back,
// and then commits. So would that of each retry. Two things show it:
//
//   - Another connection of the program waits for the transaction, and the handler goes on until the server ends that for being idle.
//   - One waits for it, and the handler fails with a timeout of pgx although its own connection is healthy. pgx cancels in the background,
//     which may take longer than the rollback.
//
// Other code may wait for a handler that hangs for another cause. Its message then becomes a dead letter too early, which loses nothing.

var errOwnLock = dedup.Permanent(fmt.Errorf("a second connection has waited for a lock of the handler's own transaction, as a write through the pool does; "+
	"that write %s, so check it, and move it into the transaction before the message runs again", parked.MayHaveCommitted))

// isWaitedFor looks for a session of the same login and host that waits for the holder of the advisory lock $1. One that has or wants such a
// lock itself is another claim. If the server hides a session's host, it hides both.
const isWaitedFor = `
WITH locks AS MATERIALIZED (SELECT * FROM pg_lock_status())
SELECT EXISTS (
  SELECT FROM locks AS claim, pg_stat_get_activity(claim.pid) AS holder, locks AS wanted, pg_stat_get_activity(wanted.pid) AS waiter
  WHERE claim.locktype = 'advisory' AND claim.granted AND claim.objsubid = 1 AND (claim.classid::bigint << 32 | claim.objid::bigint) = $1
    AND NOT wanted.granted AND claim.pid = ANY (pg_blocking_pids(wanted.pid))
    AND waiter.usesysid = holder.usesysid AND waiter.client_addr IS NOT DISTINCT FROM holder.client_addr
    AND NOT EXISTS (SELECT FROM locks WHERE pid = wanted.pid AND locktype = 'advisory')
)`

// ownLock watches the handlers of a unit with claims.
type ownLock struct {
	of    *ledger // nil until a handler has begun
	claim dedup.ClaimID
	// begun are the claims of a batch whose handlers have begun.
	begun []dedup.ClaimID
	timer *time.Timer

	seen, over atomic.Bool
}

// watch looks from another connection once three quarters of the handler's time are over, and until the server ends an idle transaction.
func (o *ownLock) watch(handler context.Context, of *ledger, use *db.TxUse, claim dedup.ClaimID) {
	if use == nil || o.of != nil {
		return
	}
	o.of, o.claim = of, claim
	if end, has := handler.Deadline(); has {
		step := time.Until(end) / 8
		o.timer = time.AfterFunc(6*step, func() { o.keepLooking(step) })
	}
}

func (o *ownLock) watchBatch(handler context.Context, of *ledger, use *db.TxUse, claim dedup.ClaimID) {
	o.watch(handler, of, use, claim)
	o.begun = append(o.begun, claim)
}

func (o *ownLock) keepLooking(step time.Duration) {
	const looks = 8
	for left := looks; left > 0 && !o.over.Load() && !o.seen.Load(); left-- {
		ctx, cancel := context.WithTimeout(context.Background(), max(step, time.Second))
		_ = o.of.db.Query(ctx, func(on db.Session) error { // without a connection it sees nothing
			o.seen.Store(o.look(ctx, on))
			return nil
		})
		cancel()
		time.Sleep(step)
	}
}

// look reports whether another connection waits for the unit now.
func (o *ownLock) look(ctx context.Context, on db.Session) (waits bool) {
	if o.of == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	return on.Row(ctx, isWaitedFor, []any{o.claim.LockKey(o.of.db.Schema)}, &waits) == nil && waits
}

func (o *ownLock) stop() {
	if o.over.Store(true); o.timer != nil {
		o.timer.Stop()
	}
}

// explain is given the result of COMMIT or ROLLBACK. After a wait, it replaces an error by which the transaction was lost.
func (o *ownLock) explain(err error) error {
	if err == nil || !o.seen.Load() {
		return err
	}
	if errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, db.ErrOwnFault) || db.SQLState(err) == db.IdleInTransaction {
		return o.found()
	}
	return err
}

// found keeps the messages of a batch from running again when they come alone.
func (o *ownLock) found() error {
	for _, claim := range o.begun {
		o.of.waited.Add(claim, 0)
	}
	return errOwnLock
}

// refuseRepeat fails a message of such a batch, once.
func (l *ledger) refuseRepeat(claim dedup.ClaimID) error {
	if !l.waited.Has(claim) {
		return nil
	}
	l.waited.Forget(claim)
	return errOwnLock
}

// hasWaitedForItself is for a handler that has failed with err.
func (u *unit) hasWaitedForItself(ctx context.Context, err error) bool {
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	return pgconn.Timeout(err) && u.tx.healthy() && u.ownLock.look(ctx, db.PgxSession{On: u.inner})
}
