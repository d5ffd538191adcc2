package pgtest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/migrations"
)

// Migrated gives the test a schema with the tables of oncebox, in a database of its own.
func Migrated(t testing.TB) *DB {
	t.Helper()
	name := "test_" + randomName()
	dsn, err := address(install(t, name), name)
	require.NoError(t, err)
	db := newDB(t, name, dsn)
	_, err = db.Pool.Exec(t.Context(), newOrigin+`; ALTER SCHEMA oncebox RENAME TO `+pgx.Identifier{name}.Sanitize())
	require.NoError(t, err)
	return db
}

// Copy returns a database with all that one of [Migrated] has now. It ends the connections to that.
func (db *DB) Copy(t testing.TB) *DB {
	t.Helper()
	db.Pool.Reset()
	execute(t.Context(), t, server(t).DSN, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '`+db.Schema+`'`)
	dsn, err := address(create(t, "test_"+randomName(), "TEMPLATE "+db.Schema), db.Schema)
	require.NoError(t, err)
	return newDB(t, db.Schema, dsn)
}

// Installed returns the address of a database of the test's own, which is like a new user's after `oncebox migrate up`.
func Installed(t testing.TB) string {
	t.Helper()
	dsn := install(t, "test_"+randomName())
	execute(t.Context(), t, dsn, newOrigin)
	return dsn
}

// newOrigin is for each copy of a database, since sinks identify an outbox by its origin.
const newOrigin = `UPDATE oncebox.outbox_origin SET id = gen_random_uuid()`

// install copies a database that was migrated once, which takes a fifth of the time, and returns the copy's address.
func install(t testing.TB, name string) string {
	t.Helper()
	ofTemplate, err := migrated()
	require.NoError(t, err)
	return create(t, name, ofTemplate)
}

// migrated makes the database that others are copies of, unless it is there, and returns how CREATE
// DATABASE copies it. It is named after the migrations, and stays on the server.
var migrated = sync.OnceValues(func() (ofTemplate string, err error) {
	started, err := shared()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var sql bytes.Buffer
	if err := migrations.Print(&sql, migrations.Options{}); err != nil {
		return "", err
	}
	sum := sha256.Sum256(sql.Bytes())
	template := "oncebox_template_" + hex.EncodeToString(sum[:6])
	conn, err := pgx.Connect(ctx, started.DSN)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, `SELECT pg_advisory_lock(hashtext($1))`, template); err != nil {
		return "", err
	}
	ofTemplate = ` TEMPLATE ` + template
	var found, copiesPages bool
	if err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1), current_setting('server_version_num')::int >= 150000`,
		template).Scan(&found, &copiesPages); err != nil {
		return "", err
	}
	if copiesPages {
		ofTemplate += ` STRATEGY FILE_COPY` // half the work, and all that older servers know
	}
	if found {
		return ofTemplate, nil
	}
	unfinished := template + "_new"
	for _, one := range []string{`DROP DATABASE IF EXISTS ` + unfinished, `CREATE DATABASE ` + unfinished} {
		if _, err := conn.Exec(ctx, one); err != nil {
			return "", err
		}
	}
	if err := migrate(ctx, started.DSN, unfinished); err != nil {
		return "", err
	}
	_, err = conn.Exec(ctx, `ALTER DATABASE `+unfinished+` RENAME TO `+template)
	return ofTemplate, err
})

func migrate(ctx context.Context, dsn, database string) error {
	dsn, err := inDatabase(dsn, database)
	if err != nil {
		return err
	}
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return migrations.Up(ctx, conn, migrations.Options{})
}
