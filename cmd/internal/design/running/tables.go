package running

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// latestSagas are the rules of each saga's latest version that its runners have stored.
const latestSagas = `
SELECT DISTINCT ON (c.name) c.name, d.rules::text
FROM oncebox.saga_definition AS d
JOIN oncebox.consumer AS c ON c.id = d.consumer
ORDER BY c.name, d.definition DESC`

func sagas(ctx context.Context, pool *pgxpool.Pool, schema string) ([]design.Action, error) {
	sql := strings.ReplaceAll(latestSagas, "oncebox.", pgx.Identifier{schema}.Sanitize()+".")
	rows, err := pool.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (design.Action, error) {
		var name, rules string
		if err := row.Scan(&name, &rules); err != nil {
			return design.Action{}, err
		}
		made := design.Action{Name: name, Kind: design.Saga, Guard: fact(design.Steps), Recovery: fact(design.Recovery{Path: design.Resume})}
		if err := json.Unmarshal([]byte(rules), &made.Steps); err != nil {
			return made, fmt.Errorf("rules of %s: %w", name, err)
		}
		return made, nil
	})
}

// uniqueColumns are the unique indexes of other tables that hold for all rows. Columns that the
// database fills in by itself stop nothing.
const uniqueColumns = `
SELECT c.relname, array_agg(a.attname::text ORDER BY k.place)
FROM pg_index AS i
JOIN pg_class AS c ON c.oid = i.indrelid AND c.relkind IN ('r', 'p') AND NOT c.relispartition
JOIN pg_namespace AS n ON n.oid = c.relnamespace
CROSS JOIN LATERAL unnest(i.indkey::int[]) WITH ORDINALITY AS k (number, place)
JOIN pg_attribute AS a ON a.attrelid = c.oid AND a.attnum = k.number
WHERE i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL AND k.place <= i.indnkeyatts
  AND n.nspname <> $1 AND n.nspname <> 'information_schema' AND n.nspname !~ '^pg_'
GROUP BY i.indexrelid, c.relname
HAVING NOT bool_or(a.attidentity <> '' OR a.atthasdef AND a.atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype, 'uuid'::regtype))
ORDER BY c.relname, 2
LIMIT 1000`

func unique(ctx context.Context, pool *pgxpool.Pool, schema string) ([]design.Fact[design.Unique], error) {
	rows, err := pool.Query(ctx, uniqueColumns, schema)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (design.Fact[design.Unique], error) {
		found := design.Unique{Held: true}
		err := row.Scan(&found.Table, &found.Columns)
		return fact(found), err
	})
}
