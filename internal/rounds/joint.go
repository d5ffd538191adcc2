package rounds

import (
	"context"

	"github.com/oncebox/oncebox/store"
)

// Step is what an outbox must store if, and only if, some messages of a bucket are published.
type Step struct {
	Cursor store.Cursor
	// Parked are the page's other messages.
	Parked []store.Parked
	// Retried are the numbers of the messages if they are parked ones, and otherwise nil.
	Retried []int64
}

// Statement is SQL for pgx.
type Statement struct {
	SQL  string
	Args []any
}

const (
	// Locate selects a text that only the sessions of one database share, in one run of its server.
	Locate = `SELECT concat_ws(' ', system_identifier, extract(epoch FROM pg_postmaster_start_time()), current_database()) FROM pg_control_system()`
	// Overtaken is in the error of a step whose lease is lost, or whose parked message is gone.
	Overtaken = "oncebox: this relay was overtaken"
)

// Books is an outbox on Postgres, as a sink in the same database needs it.
type Books struct {
	// Locate runs the statement [Locate].
	Locate func(ctx context.Context) (string, error)
	// Around returns the statements before and after the inserts of a transaction. They store the steps, or fail.
	Around func(steps []Step) (before, after []Statement)
}

// WithBooks is [HandleOf] for a store that has books.
func WithBooks(owner Holder, save Save, books Books) Handle { return Handle{owner, save, &books} }

// BooksOf returns nil if a store has none, and where [SaveOf] does.
func BooksOf(of Holder) *Books {
	if SaveOf(of) == nil {
		return nil
	}
	return of.roundsHandle().books
}

// Publish is that of an outbox.Sink, with the step in the same transaction. Retried messages are published each by itself if need be.
// Others all get one result: nil, outbox.ErrNotTried if the database has refused them, outbox.ErrFenced, or an error that leaves the outcome unknown.
type Publish func(ctx context.Context, messages []store.Outgoing, step Step) []error

// Joiner is a sink whose topics may be in the outbox's own database.
type Joiner interface {
	// Join returns nil if they are not. An error means that this is unknown.
	Join(ctx context.Context, books *Books) (Publish, error)
}
