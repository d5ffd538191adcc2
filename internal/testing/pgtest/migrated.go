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

// Migrated gives the test a schema with the tables of oncebox, in a database of its own. That
// is a copy of one that was migrated once, which takes a quarter of the time.
func Migrated(t testing.TB) *DB {
	t.Helper()
	ofTemplate, err := migrated()
	require.NoError(t, err)
	name := "test_" + randomName()
	quoted := pgx.Identifier{name}.Sanitize()
	run := func(ctx context.Context, sql string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		conn, err := pgx.Connect(ctx, server(t).DSN)
		require.NoError(t, err)
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, sql)
		require.NoError(t, err)
	}
	run(t.Context(), `CREATE DATABASE `+quoted+ofTemplate)
	t.Cleanup(func() { run(context.WithoutCancel(t.Context()), `DROP DATABASE `+quoted+` WITH (FORCE)`) })

	dsn, err := address(server(t).DSN, name)
	require.NoError(t, err)
	dsn, err = inDatabase(dsn, name)
	require.NoError(t, err)
	db := &DB{Pool: openPool(t, dsn), Schema: name, DSN: dsn}
	// Sinks identify an outbox by its origin, so each copy needs its own.
	_, err = db.Pool.Exec(t.Context(), `UPDATE oncebox.outbox_origin SET id = gen_random_uuid()`)
	require.NoError(t, err)
	_, err = db.Pool.Exec(t.Context(), `ALTER SCHEMA oncebox RENAME TO `+quoted)
	require.NoError(t, err)
	return db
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
