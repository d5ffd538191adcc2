package joined

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// On a pool, what a repository writes under an advisory lock of the session has committed when it releases that. In a handler it has not.
// So the transaction takes each such lock too, and keeps it to its end.

// lockAgain takes each advisory lock of the backend once more, which never waits, and has a row for each. For its keys, see
// https://www.postgresql.org/docs/current/view-pg-locks.html
const lockAgain = `
SELECT CASE WHEN objsubid = 1 AND mode = 'ExclusiveLock' THEN %[1]s(classid::bigint << 32 | objid::bigint)
            WHEN objsubid = 1 THEN %[1]s_shared(classid::bigint << 32 | objid::bigint)
            WHEN mode = 'ExclusiveLock' THEN %[1]s(classid::int, objid::int)
            ELSE %[1]s_shared(classid::int, objid::int) END
FROM pg_lock_status() WHERE locktype = 'advisory' AND granted AND pid = pg_backend_pid()`

var (
	// KeepLocks makes the transaction hold each advisory lock of its session.
	KeepLocks     = fmt.Sprintf(lockAgain, "pg_advisory_xact_lock")
	lockInSession = fmt.Sprintf(lockAgain, "pg_advisory_lock")
)

const (
	unlockAll = `SELECT pg_advisory_unlock_all()`
	// RollBackAndUnlock replaces the ROLLBACK of a transaction that has [Savepoints.Unlocking].
	RollBackAndUnlock = `ROLLBACK; ` + unlockAll
)

// Unlocking returns the statements that must precede COMMIT, so that no advisory lock outlasts it. Mostly there are none.
func (s *Savepoints) Unlocking() []string {
	if !s.locks.Load() {
		return nil
	}
	return []string{KeepLocks, unlockAll}
}

// runLocking runs a statement that takes or releases a lock of the session. again means that its goroutine may now share that with another.
func (s *Savepoints) runLocking(ctx context.Context, tx Execer, does sqltext.Locking, statement func() error) (again bool, err error) {
	s.locks.Store(true)
	me := Goroutine()
	if does.Releases && !does.Takes {
		at := max(0, slices.Index(s.lockers, me))
		s.lockers = slices.Delete(s.lockers, at, min(at+1, len(s.lockers)))
		s.lockers = slices.DeleteFunc(s.lockers, func(one string) bool { return does.All && one == me })
		s.unlocked.wake()
	}
	before, err := s.control(ctx, tx, KeepLocks)
	if err == nil {
		err = statement()
	}
	if err != nil {
		return false, err
	}
	keep := KeepLocks
	if does.Releases && (len(s.stack) > 0 || s.saved) { // the rollback to a savepoint would release those of the transaction
		keep = lockInSession
	}
	after, err := s.control(ctx, tx, keep)
	if err != nil || does.Releases {
		return false, err
	}
	if after > before {
		s.lockers = append(s.lockers, me)
	}
	s.locked = s.locked || after > before
	return after == before && s.locked, nil // else a try has failed
}

// awaitLockers follows a statement that may have taken a lock which its session had. The server does not keep goroutines of one session apart.
func awaitLockers[T Execer](ctx context.Context, of HandlerOn[T]) error {
	me := Goroutine()
	return once(ctx, of, func(all *Savepoints) *waiting {
		if all.refused == nil && slices.ContainsFunc(all.lockers, func(one string) bool { return one != me }) && !slices.Contains(all.lockers, me) {
			return &all.unlocked
		}
		return nil
	}, func(_ T, all *Savepoints) error {
		all.lockers = append(all.lockers, me)
		return nil
	})
}
