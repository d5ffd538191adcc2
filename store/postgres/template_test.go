package postgres_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// namespaceIn registers a consumer, and returns the namespace that it has got.
func namespaceIn(t *testing.T, db *pgtest.DB, name string) (namespace string) {
	t.Helper()
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: name, Retention: time.Hour}, Scope: dedup.Global})
	require.NoError(t, err)
	require.NoError(t, unit.Rollback(t.Context()))
	require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT namespace FROM `+table(db, "consumer")+` WHERE name = $1`, name).Scan(&namespace))
	return namespace
}

// With one namespace, order 1 of each tenant would have the same provider key, and only one would be paid.
func TestNamespace_IsOwnInEachCopyOfAnUnusedTemplateAndStaysInABackup(t *testing.T) {
	t.Parallel()
	template := pgtest.Migrated(t)
	first, second := template.Copy(t), template.Copy(t)
	ofFirst, ofSecond, ofTemplate := namespaceIn(t, first, "paying"), namespaceIn(t, second, "paying"), namespaceIn(t, template, "paying")
	require.Len(t, map[string]bool{ofFirst: true, ofSecond: true, ofTemplate: true}, 3)
	require.Equal(t, ofFirst, namespaceIn(t, first, "billing"))
	require.Equal(t, ofTemplate, namespaceIn(t, template.Copy(t), "billing"))
}
