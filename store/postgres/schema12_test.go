package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

func TestGrants_RolesOfSchema11WorkBeforeAndAfterMigration12(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), pgtest.Open(t)
	migrator := earlyMigrator(t, db)
	require.NoError(t, migrator.MigrateTo(ctx, 11))
	all := newTroupe(t, db)
	all.admit(t, db)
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
	}
	check(store.ErrNoTables)
	flowing(t, st)
	require.NoError(t, migrator.MigrateTo(ctx, 12))
	check(nil)
}
