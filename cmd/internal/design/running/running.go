package running

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
)

const (
	// gone is how long after its last report a consumer is left out of the design.
	gone = 30 * 24 * time.Hour
	// unswept is how long after the last sweep clean-up counts as stopped.
	unswept = 2 * 24 * time.Hour
)

// Read returns the design facts in the database. It only reads, and its result is stable until a setting changes. If
// the tables are missing or outdated, it reports their version.
func Read(ctx context.Context, pool *pgxpool.Pool, st doctor.Store, options migrations.Options) (design.Facts, error) {
	seen, err := doctor.Gather(ctx, pool, st, options)
	if err != nil {
		return design.Facts{}, err
	}
	if !seen.Readable {
		if seen.Schema.Current == 0 {
			return design.Facts{}, nil
		}
		return design.Facts{Schema: fact(int(seen.Schema.Current))}, nil
	}
	facts := design.Facts{
		Database: fact("PostgreSQL"),
		Schema:   fact(int(cmp.Or(seen.Schema.Current, seen.Schema.Latest))),
		Actions:  consumers(seen),
	}
	for _, part := range seen.Overview.Sweeps {
		if !part.DoneAt.IsZero() && seen.Now.Sub(part.DoneAt) < unswept {
			facts.Sweeps = fact("")
		}
	}
	if facts.Once, err = unique(ctx, pool, seen.Schema.Schema); err != nil {
		return design.Facts{}, fmt.Errorf("look for unique indexes: %w", err)
	}
	defined, err := sagas(ctx, pool, seen.Schema.Schema)
	if err != nil {
		return design.Facts{}, fmt.Errorf("look for sagas: %w", err)
	}
	facts.Actions = append(facts.Actions, defined...)
	return facts, nil
}

func fact[T any](is T) design.Fact[T] {
	return design.Fact[T]{Is: is, From: []document.Source{{By: document.Running}}}
}

// known returns a fact, which is unknown if the value is zero (not reported).
func known[T comparable](is T) (none design.Fact[T]) {
	if is == *new(T) {
		return none
	}
	return fact(is)
}

// consumers are those that have reported lately, as their latest report says. One that observes beside
// one that enforces is no action of its own.
func consumers(seen doctor.Facts) (actions []design.Action) {
	var names []string
	reports := slices.Clone(seen.Reports) // newest first
	slices.SortStableFunc(reports, func(a, b store.Reported) int {
		return cmp.Compare(first(a.Consumer.Shadow), first(b.Consumer.Shadow))
	})
	for _, one := range reports {
		if seen.Now.Sub(one.At) < gone && !slices.Contains(names, one.Consumer.Name) {
			names = append(names, one.Consumer.Name)
			actions = append(actions, action(one))
		}
	}
	slices.SortFunc(actions, func(a, b design.Action) int { return cmp.Compare(a.Name, b.Name) })
	return actions
}

func first(later bool) int {
	if later {
		return 1
	}
	return 0
}

var (
	kinds  = map[string]design.Kind{"messages": design.Message, "webhook": design.Webhook, "http": design.Request, "calls": design.Call, "schedule": design.Job}
	guards = map[string]design.Guard{"transactional": design.Transaction, "leased": design.Lease}
	paths  = map[string]design.Path{
		string(dedup.SafeToRepeat): design.Repeat, string(dedup.Reconcile): design.Ask,
		string(dedup.Manual): design.Decide, string(dedup.Abandon): design.Abandon,
	}
)

func action(reported store.Reported) design.Action {
	set := reported.Settings
	made := design.Action{
		Name: reported.Consumer.Name, Kind: kinds[set.Front], Guard: known(guards[set.Path]), Observes: fact(reported.Consumer.Shadow),
		Broker: known(set.Broker), Fingerprint: fact(set.Fingerprint), Recovery: known(design.Recovery{Path: paths[set.Recovery]}),
		Lease: known(set.Lease), Timeout: known(set.HandlerTimeout), Retention: known(set.Retention), Horizon: known(set.Horizon),
		Answers: known(set.Answers),
	}
	if set.Answers != "" {
		made.Sealed = fact(set.Sealed)
	}
	return made
}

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
		if len(made.Steps) > 0 && made.Steps[0].Given {
			made.RolledBack, made.Steps = made.Steps[0].Undo, made.Steps[1:]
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
