package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Above READ COMMITTED, all statements see the database as it was before the claim's lock. An insert still meets every row, so a
// claim is taken once. What else relies on a later snapshot is done in another way:
//
//   - A claim is looked up first. If it is not there, a sweeper that has deleted it has also recorded its cutoff by then.
//   - An old intent, which is not claimed in the ring, is inserted there for a moment; see probeRing.
//   - An endpoint reads and counts its keys outside of the transaction, where its requests would conflict with each other.

// Bounds says that a claim can ask for any isolation level; see [store.Bounded].
func (l *ledger) Bounds() store.Bounds {
	return store.Bounds{Isolation: sql.LevelSerializable, Encryption: l.db.Keys}
}

// DefaultIsolation returns the database's default_transaction_isolation, which handlers get unless they ask for another level.
func (l *ledger) DefaultIsolation(ctx context.Context) (sql.IsolationLevel, error) {
	var name string
	err := l.db.Query(ctx, func(on db.Session) error {
		return on.Row(ctx, `SELECT current_setting('default_transaction_isolation')`, nil, &name)
	})
	return sqlLevel(strictLevels[pgx.TxIsoLevel(name)]), db.Unavailable("read the default isolation level", err)
}

// probeRing fails if the ring has the claim, and the snapshot does not show it.
const probeRing = `
INSERT INTO oncebox.inbox_ring (consumer, claim_id)
SELECT $1, $2
WHERE current_setting('oncebox_claim.locked') = 'true'
ON CONFLICT DO NOTHING`

// probeSteps follow the inserts of a claim. They are left out for an intent that is too young to have left the ring, by any clock.
func (l *ledger) probeSteps(claim store.Claim, consumer int16) []step {
	if !db.IsStrict(claim.Isolation) || time.Since(claim.At) < RingMaxAge/2 {
		return nil
	}
	return []step{
		{sql: `SAVEPOINT oncebox_probe`},
		{l.sql.ring[db.RingDay(claim.At)]().probe, []any{consumer, db.UUIDOf(claim.ID)}},
		{sql: `ROLLBACK TO SAVEPOINT oncebox_probe`},
		{sql: `RELEASE SAVEPOINT oncebox_probe`},
	}
}

// conflictAt is asConflict for a strict transaction. For any other, a conflict is rare, and is retried like an outage.
func conflictAt(level sql.IsolationLevel, err error) error {
	if db.IsStrict(level) {
		return asConflict(err)
	}
	return err
}

// activeTransaction is the SQLSTATE of a SET TRANSACTION that follows the claim, unless it names the level that is in force.
const activeTransaction = "25001"

// levelFault returns a conflict if one of a handler's errors comes from its isolation level, and otherwise nil. The server does not say
// which level a handler has asked for, so the runs try both.
func levelFault(level sql.IsolationLevel, errs ...error) error {
	for _, err := range errs {
		switch state := db.SQLState(err); {
		case state == activeTransaction && level != sql.LevelRepeatableRead:
			next := sql.LevelSerializable
			if level == next {
				next = sql.LevelRepeatableRead
			}
			return fmt.Errorf("%w: %w", store.ErrConflict, &conflict.LevelError{Next: next})
		case state == db.SerializationFailure && db.IsStrict(level):
			return asConflict(err)
		}
	}
	return nil
}

// sqlLevel is the level of BEGIN on database/sql.
func sqlLevel(asked sql.IsolationLevel) sql.IsolationLevel {
	return cmp.Or(asked, sql.LevelReadCommitted)
}

// levelFault is given the error of a handler or of COMMIT. Only a unit with a claim can change its level.
func (u *unit) levelFault(err error) error {
	if err == nil || u.use == nil && (!u.settles || !db.IsStrict(u.level)) {
		return nil
	}
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	return levelFault(u.level, err, u.shared.cause)
}

func (u *sqlUnit) levelFault(err error) error {
	if err == nil || u.use == nil && (!u.settles || !db.IsStrict(u.level)) {
		return nil
	}
	return levelFault(u.level, err)
}

// ignoredConflict returns a serialization failure that a handler has rolled back to a savepoint. What it has left out for that would
// have worked at READ COMMITTED.
func (u *unit) ignoredConflict() error {
	if !db.IsStrict(u.level) {
		return nil
	}
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	if u.shared.troubles.catchUp(u.inner); db.SQLState(u.shared.troubles.first) != db.SerializationFailure {
		return nil
	}
	return asConflict(u.shared.troubles.first)
}

// ignoredConflict sees only the last error, and only with the driver of pgx.
func (u *sqlUnit) ignoredConflict() error {
	if !db.IsStrict(u.level) {
		return nil
	}
	if last, known := u.lastError(); known && last.at != u.earlier.at && last.Code == db.SerializationFailure {
		return asConflict(&last.PgError)
	}
	return nil
}
