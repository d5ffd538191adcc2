package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestMigrations_PassGrantsOnWithoutTheCommand(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), pgtest.Open(t)
	pgtest.MigrateTo(t, db.Pool, db.Schema, 5) // of the first release
	roles, onTables := make(map[store.Use]string), regexp.MustCompile(`^(GRANT .* ON TABLE )(.*)( TO .*)`)
	for _, use := range []store.Use{store.UseService, store.UseRelay, store.UseSweeper, store.UseReader, store.UseOperator} {
		roles[use] = role(t, db, string(use))
		grants, err := postgres.Grants(db.Schema, roles[use], use)
		require.NoError(t, err)
		for _, grant := range grants {
			if parts := onTables.FindStringSubmatch(grant); parts != nil {
				grant = ""
				for table := range strings.SplitSeq(parts[2], ", ") {
					grant += "DO $$ BEGIN " + parts[1] + table + parts[3] + " EXCEPTION WHEN undefined_table THEN NULL; END $$;"
				}
			}
			_, err := db.Pool.Exec(ctx, grant)
			require.NoError(t, err)
		}
	}
	_, err := db.Pool.Exec(ctx, `REVOKE ALL ON `+pgx.Identifier{db.Schema, "claim_audit"}.Sanitize()+` FROM `+pgx.Identifier{roles[store.UseService]}.Sanitize())
	require.NoError(t, err, "that release did not grant it")

	require.NoError(t, db.Pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: db.Schema})
	}))
	for use, name := range roles {
		config := db.Pool.Config()
		config.ConnConfig.RuntimeParams["role"] = name
		pool, err := pgxpool.NewWithConfig(ctx, config)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
		require.NoError(t, st.Check(ctx, use))
		require.ErrorIs(t, st.Check(ctx, store.UseEraser), store.ErrNoRights)
	}
}
