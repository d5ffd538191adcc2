package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A handler may switch to a role without privileges on the store's tables, for example for row security. The
// store makes its own writes as the role that began the transaction, then restores the handler's role,
// because deferred triggers run at COMMIT. Afterwards the session has its original role.
//
// On pgx the store sees the handler's statements; on database/sql it has to query the role.

// Statements that change the role. CASE makes sure of the order.
const (
	noteRole = `SELECT set_config('oncebox_role.own', ` + notedRole + `, true)`
	// A savepoint may have rolled back the setting, and the handler's role with it.
	notedRole = `coalesce(nullif(current_setting('oncebox_role.own', true), ''), current_setting('role'))`
	ownRole   = `
SELECT CASE WHEN set_config('oncebox_role.taken', current_setting('role'), true) IS NOT NULL
  THEN set_config('role', ` + notedRole + `, true)
END`
	takenRole = `SELECT set_config('role', current_setting('oncebox_role.taken'), true)`
	// leaveRole also reports whether the handler had switched roles.
	leaveRole = `
SELECT CASE WHEN set_config('role', ` + notedRole + `, false) <> current_setting('oncebox_role.taken')
  THEN set_config('role', current_setting('oncebox_role.taken'), true) IS NOT NULL
  ELSE false
END`
)

// roleUse is what is known of the handlers of a transaction.
type roleUse struct {
	changed bool // a handler may have switched roles, and the original role is saved unless undone
	undone  bool // saving it failed, or a rollback to a savepoint may have discarded it since
	watched bool // see unseen of roles
	taken   bool // the role was different at COMMIT
}

// noteRole remembers the role of the transaction before a handler may change it. Its caller holds the mutex.
func (t *managedTx) noteRole(ctx context.Context) error {
	if t.given || t.roles.changed && (!t.roles.undone || !t.healthy()) {
		return nil
	}
	err := sendSteps(ctx, t.inner, []step{{sql: noteRole}})
	t.roles.changed, t.roles.undone = true, err != nil // the handler may go on, as after an expired context
	return err
}

// asStore runs the store's statements with its own role, if a handler may have changed the role. The switch has a
// round trip of its own, because pgx prepares all statements of a trip before it runs the first, and preparing needs
// rights on the schema. Its caller holds the mutex.
func (t *managedTx) asStore(ctx context.Context, run func() error) error {
	if !t.roles.changed {
		return run()
	}
	err := sendSteps(ctx, t.inner, []step{{sql: ownRole}})
	if err != nil {
		return err
	}
	if err = run(); db.SQLState(err) == "" { // the transaction lives, and the handler may go on
		err = errors.Join(err, t.mustHaveRun(sendSteps(ctx, t.inner, []step{{sql: takenRole}})))
	}
	return err
}

// roles is what a store knows of the roles that handlers take.
type roles struct {
	// unseen is the number of further pgx units that save the role unconditionally, since a function may change it.
	unseen atomic.Int32

	// These are for database/sql.
	own   atomic.Pointer[string] // of its sessions; nil until the database has passed, see vet
	alike atomic.Int32           // consecutive checks that found the role unchanged
}

// met updates unseen from the outcome of a pgx unit, to catch role changes that no statement revealed.
func (r *roles) met(err error, in *shared) {
	switch left := r.unseen.Load(); {
	case db.SQLState(err) == db.InsufficientPrivilege, err == nil && in.roles.watched && in.roles.taken:
		r.unseen.Store(enoughAlike)
	case err == nil && in.roles.watched && left > 0:
		r.unseen.Store(left - 1)
	}
}

// enoughAlike is the number of checks after which handlers are assumed to keep their role: each costs a round trip.
const enoughAlike = 100

const (
	readRole = `SELECT current_setting('role')`
	beOwn    = `
SELECT current_setting('role') <> $1 AND CASE WHEN set_config('oncebox_role.taken', current_setting('role'), true) IS NOT NULL
  THEN set_config('role', $1, true) IS NOT NULL
END`
	leaveOwn = `
SELECT CASE WHEN set_config('role', $1, false) IS NOT NULL THEN set_config('role', $2, true) END`
)

// trusted reports whether handlers change no role, as far as is known.
func (r *roles) trusted() bool { return r.alike.Load() >= enoughAlike }

// asStore runs what writes to the store's tables in a handler's transaction.
func (r *roles) asStore(ctx context.Context, on db.SQLQuerier, run func() error) error {
	if r == nil {
		return run()
	}
	own, changed := r.own.Load(), false
	if own == nil || r.trusted() {
		err := run()
		if db.SQLState(err) == db.InsufficientPrivilege {
			r.alike.Store(0) // the message is redelivered
		}
		return err
	}
	if err := on.QueryRowContext(ctx, beOwn, *own).Scan(&changed); err != nil {
		return fmt.Errorf("write as the store's own role: %w", err)
	}
	err := run()
	switch {
	case changed && db.SQLState(err) == "": // as above
		r.alike.Store(0)
		_, back := on.ExecContext(ctx, takenRole)
		err = errors.Join(err, back)
	case err == nil:
		r.alike.Add(1)
	}
	return err
}

// leave gives the session its own role back when the transaction ends. It fails in an aborted transaction.
func (r *roles) leave(ctx context.Context, on db.SQLQuerier) error {
	var role string
	if err := on.QueryRowContext(ctx, readRole).Scan(&role); err != nil {
		return err
	}
	own := r.own.Load()
	if own == nil || *own == role {
		return nil
	}
	r.alike.Store(0)
	_, err := on.ExecContext(ctx, leaveOwn, *own, role)
	return err
}
