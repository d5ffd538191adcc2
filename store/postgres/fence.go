package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/admin"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// fenceHandle is an alias, so that embedding it adds no exported field.
type fenceHandle = roles.FenceHandle

// checkedServer is the [roles.FencedServer] of a store.
type checkedServer struct{ *ledger }

const (
	hasLockVersion = `SELECT FROM oncebox.idempotency_store WHERE claim_id = $1 AND lock_version >= $2`
	// wasForgotten finds a claim that an operator has removed.
	wasForgotten = `SELECT FROM oncebox.claim_audit WHERE claim_id = $1 AND verb = '` + store.VerbForget + `'`
)

func (s checkedServer) Has(ctx context.Context, started time.Time, commit roles.Commit) (has bool, err error) {
	read := s.heldStep(store.Claim{ID: commit.Claim, At: commit.At})
	if commit.LockVersion > 0 {
		read = step{s.db.In(hasLockVersion), []any{db.UUIDOf(commit.Claim), commit.LockVersion}}
	}
	sql := `SELECT EXISTS (` + read.sql + `) OR EXISTS (` + s.db.In(wasForgotten) + `) WHERE ` + db.StartedAt(started)
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, sql, read.args, &has) })
	return has, db.Unavailable("look for the last commits", err)
}

func (s checkedServer) SaveOn(ctx context.Context, started time.Time, contract store.Contract) error {
	return admin.SaveOn(ctx, &s.adminPart, started, contract)
}

// passFence fails if the unit is on a server that the process has not checked.
func (u *sqlUnit) passFence(ctx context.Context) error {
	var direct *pgx.Conn
	_ = u.conn.Raw(func(driven any) error { // if this fails, so does the guard
		if ofPgx, is := driven.(interface{ Conn() *pgx.Conn }); is {
			direct = ofPgx.Conn()
		}
		return nil
	})
	return u.store.db.RunGuard(ctx, db.SQLSession{On: u.tx.Tx}, direct)
}
