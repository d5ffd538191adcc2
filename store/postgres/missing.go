package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/oncebox/oncebox/store"
)

// noTables is the error of a statement of the store's own that has not found its tables.
type noTables struct {
	schema string
	cause  error
}

func (e *noTables) Error() string {
	return fmt.Sprintf("schema %s has no tables of oncebox, or not all of them: make them with `%s`, or migrations.Up: %v",
		e.schema, commandFor(e.schema, "migrate", "up"), e.cause)
}

func (e *noTables) Unwrap() []error { return []error{store.ErrNoTables, e.cause} }

// explain adds the remedy to an error about missing tables or privileges.
//
// Invariant: it is applied only to the store's own statements, never to errors about a handler's tables.
func (l *ledger) explain(err error) error { return explained{schema: l.schema}.explain(err) }

// explained is a source whose errors name the remedy when tables or rights are missing.
type explained struct {
	source
	schema string
}

func (s explained) explain(err error) error {
	switch sqlState(err) {
	case "42P01", "3F000", "42703": // a table, a schema or a column is not there
		return &noTables{s.schema, err}
	case "42883": // a function is missing, possibly a built-in one that this server lacks
		if strings.Contains(err.Error(), s.schema+".") { // names are not translated
			return &noTables{s.schema, err}
		}
	case insufficientPrivilege: // only Check can name the missing privilege
		return fmt.Errorf("%w: %w: `%s` prints the grants that the program needs", store.ErrNoRights, err, commandFor(s.schema, "migrate", "grants", "--role", "ROLE"))
	}
	return err
}

func (s explained) query(ctx context.Context, run func(session) error) error {
	return s.explain(s.source.query(ctx, run))
}

func (s explained) transaction(ctx context.Context, run func(session) error) error {
	return s.explain(s.source.transaction(ctx, run))
}

func (s explained) pipeline(ctx context.Context, calls ...call) error {
	return s.explain(s.source.pipeline(ctx, calls...))
}

func (s explained) linked(ctx context.Context, run func(on session, link store.Link, process uint32) error) error {
	return s.explain(s.source.linked(ctx, run))
}
