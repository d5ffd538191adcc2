package main

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

// expected lists findings about the demo's server: it does not sync to disk, for speed, and may hold other programs'
// tables.
var expected = []string{"not-durable", "no-business-constraint"}

// examine is what `oncebox doctor` says of the running column.
func examine(ctx context.Context, pool *pgxpool.Pool, st *postgres.Store, schema string) (findings []string, err error) {
	facts, err := doctor.Gather(ctx, pool, st, migrations.Options{Schema: schema})
	if err != nil {
		return nil, err
	}
	for _, one := range doctor.Diagnose(facts) {
		if !slices.Contains(expected, one.Rule) {
			findings = append(findings, one.Rule+" "+one.Subject+": "+one.Found)
		}
	}
	return findings, nil
}
