package postgres_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func TestGrants_RolesOfSchema11WorkBeforeAndAfterMigration12(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), pgtest.Open(t)
	pgtest.MigrateTo(t, db.Pool, db.Schema, 11)
	all := newTroupe(t, db)
	all.admit(t, db)
	for _, use := range []store.Use{store.UseReader, store.UseOperator} { // as earlier releases have granted it
		execIn(t, db, `REVOKE ALL ON oncebox.inbox_version FROM `+pgx.Identifier{all.roles[use]}.Sanitize())
	}
	st := all.cast(t, db)
	contract := store.Contract{Consumer: "billing", Revision: 1, Terms: []byte("{}")}
	check := func(want error) {
		t.Helper()
		require.NoError(t, st.Check(ctx, store.UseService))
		require.NoError(t, st.reader.Check(ctx, store.UseReader))
		require.NoError(t, st.operator.Check(ctx, store.UseOperator))
		require.ErrorIs(t, st.SaveContract(ctx, contract), want)
		_, err := st.Contracts(ctx)
		require.ErrorIs(t, err, want)
		_, err = st.StaleEntities(ctx, store.StaleQuery{}, 1)
		require.ErrorIs(t, err, want)
		_, err = triage.Gather(ctx, roles.Of(st.reader), store.ReportsCurrent)
		require.NoError(t, err)
	}
	check(store.ErrNoTables)
	flowing(t, st)
	count, err := open(t, db).ResetVersions(ctx, store.VersionOrder{Consumer: "billing", All: true, Who: "ann", Why: "test"})
	require.NoError(t, err)
	require.EqualValues(t, 1, count)
	pgtest.MigrateTo(t, db.Pool, db.Schema, 12)
	check(nil)
}
