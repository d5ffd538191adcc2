package postgres

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/store"
)

// database is a schema with oncebox's tables, on either driver. Its errors name the remedy when tables or rights are missing.
type database struct {
	// schema is the name of the schema, unquoted.
	schema string
	// largest is the most bytes that an outbox message may have.
	largest int

	source    source
	prefix    string // the schema quoted, with a dot
	consumers *registry
}

// newDatabase does not connect. New consumers get the namespace on offer. vet is called with the ID of each consumer that
// is asked for, and may refuse the database.
func newDatabase(from source, schema string, largest int, offer namespace.Offer, vet func(ctx context.Context, consumer int16) error) *database {
	d := &database{schema: schema, largest: largest, source: from, prefix: pgx.Identifier{schema}.Sanitize() + "."}
	d.consumers = &registry{
		find: d.in(findConsumer), insert: d.in(registerConsumer), vet: vet, offer: offer, known: make(map[store.Consumer]*registered),
	}
	return d
}

// in puts the schema into a statement, in which "oncebox." stands for it.
//
// Invariant: the schema is put in last, since it may be named like anything.
func (d *database) in(text string) string { return strings.ReplaceAll(text, "oncebox.", d.prefix) }

// defaultSchema needs no --schema in a command.
const defaultSchema = "oncebox"
