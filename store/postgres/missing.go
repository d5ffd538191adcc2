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
func (d *database) explain(err error) error {
	switch sqlState(err) {
	case "42P01", "3F000", "42703": // a table, a schema or a column is not there
		return &noTables{d.schema, err}
	case "42883": // a function is missing, possibly a built-in one that this server lacks
		if strings.Contains(err.Error(), d.schema+".") { // names are not translated
			return &noTables{d.schema, err}
		}
	case insufficientPrivilege: // only Check can name the missing privilege
		return fmt.Errorf("%w: %w: `%s` prints the grants that the program needs", store.ErrNoRights, err, commandFor(d.schema, "migrate", "grants", "--role", "ROLE"))
	}
	return err
}

func (d *database) query(ctx context.Context, run func(session) error) error {
	return d.explain(d.source.query(ctx, run))
}

func (d *database) transaction(ctx context.Context, run func(session) error) error {
	return d.explain(d.source.transaction(ctx, run))
}

func (d *database) pipeline(ctx context.Context, calls ...call) error {
	return d.explain(d.source.pipeline(ctx, calls...))
}

func (d *database) linked(ctx context.Context, run func(on session, link store.Link, process uint32) error) error {
	return d.explain(d.source.linked(ctx, run))
}
