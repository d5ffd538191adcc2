package store

import (
	"context"
	"errors"
	"time"
)

// Use is a way of using a store. It determines the privileges needed.
type Use string

// The uses of a store. A program usually has several.
const (
	// UseService is handling messages, saga steps and calls, appending to the outbox, and serving metrics and probes.
	UseService Use = "service"
	// UseRelay is publishing the outbox.
	UseRelay Use = "relay"
	// UseSweeper is deleting expired data.
	UseSweeper Use = "sweeper"
	// UseReader is read-only inspection, by the doctor or an operator.
	UseReader Use = "reader"
	// UseOperator is inspection and repair.
	UseOperator Use = "operator"
	// UseEraser is deleting content: a person's, and that which [Expiring] deletes. Unlike an operator it can change
	// the audit trail.
	UseEraser Use = "eraser"
	// UseMigrator is creating the tables.
	UseMigrator Use = "migrator"
)

// ErrNoRights means that a program lacks privileges in the store. The wrapping error names them and the remedy.
// Nothing is lost meanwhile, and granting them needs no restart.
var ErrNoRights = errors.New("rights are missing")

// Checking is an optional role of a store that detects at startup what would make a program fail later or
// intermittently.
type Checking interface {
	// Check returns nil if the store is ready for the given use, and [ErrUnavailable] if it does not respond. Other
	// errors, such as [ErrNoTables] or [ErrNoRights], name the problem and the remedy. Check changes nothing.
	Check(ctx context.Context, use Use) error
	// Ungranted returns the database roles that lack privileges for an apparent use. A use is apparent if the role
	// has more than half of its write privileges.
	Ungranted(ctx context.Context) ([]Ungranted, error)
}

// Ungranted is a database role that lacks privileges.
type Ungranted struct {
	// Role is its name.
	Role string
	// Uses are what it seems to be used for.
	Uses []Use
	// Lacks names the missing privileges. Remedy is a shell command that prints the grants.
	Lacks, Remedy string
}

// Advising is an optional role of a store that adds diagnostic hints to error reports.
type Advising interface {
	// AllInUse returns the connection limit if all connections are in use, and 0 otherwise.
	AllInUse() int
	// Command returns the shell command that runs oncebox with these arguments against this store.
	Command(arguments ...string) string
}

// Probing is the role of a store that can check its health even while all its connections are in use.
type Probing interface {
	// Probe returns nil if the store answers and has its tables. Its errors are those of [Watched].Reports.
	Probe(ctx context.Context) error
}

// Watchful is the role of a [Unit] that detects a handler which seems to write outside its transaction. Consumers
// warn about such handlers.
type Watchful interface {
	// Aside is called after Commit. It returns a human-readable observation and remedy. Both are empty if nothing
	// suspicious was seen, or the consumer was already reported.
	Aside() (seen, remedy string)
}

// Limited is the role of a store with limits. Consumers check their configuration against them at startup.
type Limited interface {
	// MaxUnits is how many units can be open at once; 0 for no limit.
	MaxUnits() int
	// MaxTimedRetention is the longest retention of a consumer whose keys have a stable
	// time; 0 for no limit.
	MaxTimedRetention() time.Duration
}

// Bounded is the role of a store that limits time or size. Constructors refuse a configuration that would exceed them.
type Bounded interface {
	// Bounds returns the limits, without I/O.
	Bounds() Bounds
}

// Bounds are the limits of a [Bounded] store. Zero means none.
type Bounds struct {
	// Handler is the longest that a handler, or a saga's local step, can run in a transaction.
	Handler time.Duration
	// ValueBytes bounds a stored answer, and a saga's data.
	ValueBytes int
	// Skew is how much longer than was asked for a lease may last, because clocks may differ.
	Skew time.Duration
}
