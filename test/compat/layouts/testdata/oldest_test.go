package layouts_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
)

// TestStep is all that a release without a service does. It has only Postgres, and no encryption.
func TestStep(t *testing.T) {
	require.Equal(t, []string{"Postgres", "write"}, []string{*storeFlag, *stepFlag})
	pool := connectToPostgres(t)
	require.NoError(t, migratePostgres(t.Context(), pool, *placeFlag))
	st, err := postgres.New(pool, postgres.Config{Schema: *placeFlag})
	require.NoError(t, err)
	shop{T: t, st: st, bank: *bankFlag, writer: *writerFlag, isRelease: true}.write()
}
