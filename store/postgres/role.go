package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A handler may switch to a role without privileges on the store's tables, for example for row security. The
// store makes its own writes as the role that began the transaction, then restores the handler's role,
// because deferred triggers run at COMMIT. Afterwards the session has its original role.
//
// On pgx the store sees the handler's statements; on database/sql it has to query the role.

// errRoleUnchecked keeps a run from being counted, whatever its handler has done with the error of the store's statement.
var errRoleUnchecked = fmt.Errorf("%w: a right was missing, and the next run checks whether the handler switches roles", store.ErrUnavailable)

// identity is a role with its session user, which SET SESSION AUTHORIZATION changes. Both are names or, where a
// statement is built, expressions.
type identity struct{ user, role string }

// Identities as expressions.
var (
	current = identity{`session_user::text`, `current_setting('role')`}
	// A savepoint may have rolled back the settings, and the handler's role with them.
	noted = identity{
		`coalesce(nullif(current_setting('oncebox_role.own_user', true), ''), ` + current.user + `)`,
		`coalesce(nullif(current_setting('oncebox_role.own', true), ''), ` + current.role + `)`,
	}
	ofHandler = identity{`current_setting('oncebox_role.taken_user')`, `current_setting('oncebox_role.taken')`}
	argued    = identity{`$1::text`, `$2::text`}
)

// saveAs is an expression that keeps the identity in settings until the transaction ends.
func (i identity) saveAs(name string) string {
	return fmt.Sprintf(`(set_config('oncebox_role.%[1]s_user', %[2]s, true) || set_config('oncebox_role.%[1]s', %[3]s, true))`, name, i.user, i.role)
}

// assume is an expression that switches to the identity, for the transaction if local. The user comes first, since
// setting it resets the role, and only if it differs from that of from.
func (i identity) assume(from identity, local bool) string {
	return inOrder(
		fmt.Sprintf(`CASE WHEN %[1]s = %[2]s THEN '' ELSE set_config('session_authorization', %[2]s, %[3]t) END`, from.user, i.user, local),
		fmt.Sprintf(`set_config('role', %s, %t)`, i.role, local))
}

// differs is an expression that compares two identities.
func (i identity) differs(from identity) string {
	return fmt.Sprintf(`(%s <> %s OR %s <> %s)`, i.user, from.user, i.role, from.role)
}

// inOrder is an expression that evaluates others in turn, which CASE makes sure of. It is true, since none is NULL.
func inOrder(expressions ...string) string {
	return `CASE WHEN ` + strings.Join(expressions, ` IS NULL THEN false WHEN `) + ` IS NULL THEN false ELSE true END`
}

// Statements that change the role.
var (
	noteRole  = `SELECT ` + noted.saveAs("own")
	ownRole   = `SELECT ` + inOrder(current.saveAs("taken"), noted.assume(current, true))
	takenRole = `SELECT ` + ofHandler.assume(current, true)
	// leaveRole follows ownRole. It also reports whether the handler had switched roles.
	leaveRole = `SELECT CASE WHEN ` + noted.assume(ofHandler, false) + ` THEN CASE WHEN ` + noted.differs(ofHandler) +
		` THEN ` + ofHandler.assume(current, true) + ` ELSE false END END`
)

// roleUse is what is known of the handlers of a transaction.
type roleUse struct {
	changed bool // a handler may have switched roles, and the original role is saved unless undone
	undone  bool // saving it failed, or a rollback to a savepoint may have discarded it since
	watched bool // see unseen of roles
	taken   bool // the role was different at COMMIT
	denied  bool // see errRoleUnchecked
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
		err := run()
		if !t.roles.watched && db.SQLState(err) == db.InsufficientPrivilege && !errors.Is(err, db.ErrQueued) {
			t.roles.denied = true
		}
		return err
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

// takenRoles is what a store knows of the roles that handlers take.
type takenRoles struct {
	// unseen is the number of further pgx units that save the role unconditionally, since a function may change it.
	unseen atomic.Int32

	// These are for database/sql.
	own   atomic.Pointer[identity] // of its sessions; nil until the database has passed, see vet
	alike atomic.Int32             // consecutive checks that found the role unchanged
}

// met updates unseen from the outcome of a pgx unit, to catch role changes that no statement revealed.
func (r *takenRoles) met(err error, in *shared) {
	switch left := r.unseen.Load(); {
	case db.SQLState(err) == db.InsufficientPrivilege, in.roles.denied, err == nil && in.roles.watched && in.roles.taken:
		r.unseen.Store(enoughAlike)
	case err == nil && in.roles.watched && left > 0:
		r.unseen.Store(left - 1)
	}
}

// enoughAlike is the number of checks after which handlers are assumed to keep their role: each costs a round trip.
const enoughAlike = 100

// Statements for database/sql, whose arguments are the store's own user and role.
var (
	readRole = `SELECT ` + current.user + `, ` + current.role
	beOwn    = `SELECT CASE WHEN ` + current.differs(argued) + ` THEN ` + inOrder(current.saveAs("taken"), argued.assume(current, true)) + ` ELSE false END`
	leaveOwn = `SELECT ` + inOrder(current.saveAs("taken"), argued.assume(current, false), ofHandler.assume(current, true))
)

// trusted reports whether handlers change no role, as far as is known.
func (r *takenRoles) trusted() bool { return r.alike.Load() >= enoughAlike }

// asStore runs what writes to the store's tables in a handler's transaction.
func (r *takenRoles) asStore(ctx context.Context, on *handlerTx, run func() error) error {
	if r == nil {
		return run()
	}
	own, changed := r.own.Load(), false
	if own == nil || r.trusted() {
		err := run()
		if db.SQLState(err) == db.InsufficientPrivilege {
			r.alike.Store(0) // the message is redelivered
			on.unit.unchecked.Store(own != nil)
		}
		return err
	}
	if err := on.QueryRowContext(ctx, beOwn, own.user, own.role).Scan(&changed); err != nil {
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

// keptAfter runs a statement without arguments, and reports in the same round trip whether the transaction is known to
// have the store's own role.
func (r *takenRoles) keptAfter(ctx context.Context, on db.SQLQuerier, statement string) (bool, error) {
	if own := r.own.Load(); own != nil {
		statement += `; SELECT WHERE NOT ` + current.differs(identity{literal(own.user), literal(own.role)})
	}
	result, err := on.ExecContext(ctx, statement)
	if err != nil {
		return false, err
	}
	rows, _ := result.RowsAffected() // 0 if the driver does not know
	return rows == 1, nil
}

// literal returns a name as a constant of SQL.
func literal(name string) string {
	return `E'` + strings.ReplaceAll(strings.ReplaceAll(name, `\`, `\\`), `'`, `''`) + `'`
}

// leave gives the session its own role back when the transaction ends. It fails in an aborted transaction.
func (r *takenRoles) leave(ctx context.Context, on db.SQLQuerier) error {
	var found identity
	if err := on.QueryRowContext(ctx, readRole).Scan(&found.user, &found.role); err != nil {
		return err
	}
	own := r.own.Load()
	if own == nil || *own == found {
		return nil
	}
	r.alike.Store(0)
	_, err := on.ExecContext(ctx, leaveOwn, own.user, own.role)
	return err
}
