package main

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// The sizes in the documentation are those that its script measures.
func TestSizing_RowsTakeWhatThePageSays(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(docs + "/performance.md")
	require.NoError(t, err)
	script, err := os.ReadFile(operations + "/sizing.sql")
	require.NoError(t, err)
	db := pgtest.Migrated(t)
	conn, err := db.Pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()

	results, err := conn.Conn().PgConn().Exec(t.Context(), strings.ReplaceAll(string(script), "oncebox.", db.Schema+".")).ReadAll()
	require.NoError(t, err)
	measured := 0
	for _, result := range results {
		for _, row := range result.Rows {
			bytes, err := strconv.ParseFloat(string(row[1]), 64)
			require.NoError(t, err)
			said := regexp.MustCompile(`\| ` + regexp.QuoteMeta(string(row[0])) + ` \| (\d+) \|`).FindSubmatch(page)
			require.NotNil(t, said, "%s is not on the page", row[0])
			known, err := strconv.ParseFloat(string(said[1]), 64)
			require.NoError(t, err)
			require.InEpsilon(t, known, bytes, 0.15, "%s", row[0])
			measured++
		}
	}
	require.Equal(t, 4, measured)
}
