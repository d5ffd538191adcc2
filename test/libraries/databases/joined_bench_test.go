package databases_test

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// BenchmarkJoined runs each query outside a handler, on the pool and through the handle in turn. It reports the ratio of their median times.
func BenchmarkJoined(b *testing.B) {
	server := pgtest.Open(b)
	_, err := server.Pool.Exec(b.Context(), `CREATE TABLE `+server.Schema+`.invoices AS SELECT n AS id, md5(n::text) AS name, now() AS at FROM generate_series(1, 10000) n;
		CREATE INDEX ON `+server.Schema+`.invoices (id); ANALYZE `+server.Schema+`.invoices`)
	require.NoError(b, err)
	query := `SELECT id, name, at FROM ` + server.Schema + `.invoices WHERE id <= $1`
	for _, driver := range []string{"pgx", "postgres"} {
		pool, err := sql.Open(driver, server.DSN)
		require.NoError(b, err)
		st, err := postgres.NewSQL(pool, postgres.Config{})
		require.NoError(b, err)
		handles := []*sql.DB{pool, st.Joined()}
		for name, rows := range map[string]int{"1 row": 1, "100 rows": 100, "10000 rows": 10_000} {
			b.Run(driver+"/"+name, func(b *testing.B) {
				var took [2][]time.Duration
				for b.Loop() {
					for i, db := range handles {
						began := time.Now()
						require.NoError(b, readAll(b.Context(), db, query, rows))
						took[i] = append(took[i], time.Since(began))
					}
				}
				median := func(all []time.Duration) float64 { return float64(slices.Sorted(slices.Values(all))[len(all)/2]) }
				b.ReportMetric(median(took[0])/1000, "µs-on-the-pool")
				b.ReportMetric(median(took[1])/median(took[0]), "joined/pool")
			})
		}
		require.NoError(b, handles[1].Close())
		require.NoError(b, pool.Close())
	}
}

func readAll(ctx context.Context, db *sql.DB, query string, args ...any) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	var id int
	var name string
	var at time.Time
	for rows.Next() {
		if err := rows.Scan(&id, &name, &at); err != nil {
			return err
		}
	}
	return rows.Err()
}
