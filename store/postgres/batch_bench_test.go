package postgres_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// BenchmarkBatch shows what a message costs whose claim shares a transaction with others.
func BenchmarkBatch(b *testing.B) {
	db := pgtest.Migrated(b)
	addEffects(b, db)
	_, err := db.Pool.Exec(b.Context(), `ALTER TABLE `+table(db, "effect")+` DROP CONSTRAINT effect_once`)
	require.NoError(b, err)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(b, err)
	insert := `INSERT INTO ` + table(db, "effect") + ` (value) VALUES ($1)`
	for what, handle := range map[string]func(ctx context.Context) error{
		"claims": func(context.Context) error { return nil },
		"queued": func(ctx context.Context) error { return postgres.Queue(ctx, insert, "effect") },
	} {
		for _, size := range []int{64, 100, 250, 1000} {
			b.Run(fmt.Sprint(what, "/", size), func(b *testing.B) {
				b.ReportAllocs()
				for done := 0; done < b.N; {
					claims := make([]store.Claim, min(size, b.N-done))
					for i := range claims {
						id, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(b.Name(), b.N, "-", done+i)})
						require.NoError(b, err)
						claims[i] = store.Claim{ID: id, Consumer: billing}
					}
					batch, _, err := st.BeginBatch(b.Context(), claims)
					require.NoError(b, err)
					for i := range claims {
						require.NoError(b, handle(batch.Context(b.Context(), i)))
						_, err := batch.Done(i)
						require.NoError(b, err)
					}
					require.NoError(b, batch.Commit(b.Context()))
					done += len(claims)
				}
			})
		}
	}
}
