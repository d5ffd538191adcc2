package handlers_test

import (
	"context"
	"strings"
	"testing"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// copiedBed is newBed on a copy of a migrated database.
func copiedBed(t *testing.T, statements ...string) *bed {
	t.Helper()
	t.Parallel()
	db := pgtest.Migrated(t)
	dsn := strings.NewReplacer(`search_path=%22%22`, `search_path=public`, `search_path=''`, `search_path=public`).Replace(db.DSN)
	b := &bed{t: t, name: db.Schema, dsn: dsn, events: map[string]int{}}
	b.own = b.pool()
	b.exec(`ALTER SCHEMA {db} RENAME TO oncebox`, tables)
	b.exec(statements...)
	return b
}

// runOnEither executes a statement in the handler's transaction, on either driver.
func runOnEither(ctx context.Context, statement string, args ...any) error {
	if tx, err := postgres.SQLTxFrom(ctx); err == nil {
		_, err = tx.ExecContext(ctx, statement, args...)
		return err
	}
	return run(ctx, statement, args...)
}
