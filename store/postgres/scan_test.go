package postgres_test

import (
	"context"
	"database/sql"
	"reflect"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

func TestJoined_ScansWhatThePoolScans(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	pool, st := openSQLDB(t, db), openSQL(t, db)
	unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
	require.NoError(t, err)
	defer func() { require.NoError(t, unit.Rollback(t.Context())) }()
	for value, like := range map[string]any{
		`'{a,"b c"}'::text[]`:   []string{},
		`'{1,NULL}'::int[]`:     []*int{},
		`'{}'::int[]`:           []int{},
		`NULL::text[]`:          []string{},
		`'{"a": 1}'::jsonb`:     map[string]int{},
		`'{"A": 1}'::json`:      struct{ A int }{},
		`'{"b": 1}'::jsonb`:     []byte{},
		`'[1,5)'::int4range`:    pgtype.Range[pgtype.Int4]{},
		`md5('a')::uuid`:        [16]byte{},
		`'{a}'::text[]`:         "",
		`'a'::text`:             sql.NullString{},
		`'no number'::text`:     0,
		`'{no number}'::text[]`: []int{},
	} {
		scan := func(ctx context.Context, on *sql.DB) (any, bool) {
			into := reflect.New(reflect.TypeOf(like))
			if on.QueryRowContext(ctx, `SELECT `+value).Scan(into.Interface()) != nil {
				return nil, false
			}
			return into.Elem().Interface(), true
		}
		want, works := scan(t.Context(), pool)
		for _, ctx := range []context.Context{t.Context(), unit.Context(t.Context())} {
			got, scanned := scan(ctx, st.Joined())
			require.Equal(t, []any{want, works}, []any{got, scanned}, value)
		}
	}
}
