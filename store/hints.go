package store

import (
	"context"
	"database/sql"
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

// Tracking is the role of a [Unit] that knows whether its handler has used it. Without it, a consumer commits no run in which
// a middleware has retried the handler.
type Tracking interface {
	// Used reports false only if the transaction is known to hold nothing of the handler's so far.
	Used() bool
}

// Blaming is the role of a [Unit] or [Batch] that knows more about its handler's error than the error says. Without it, a
// handler's fault that looks like an outage is retried for ever, uncounted.
type Blaming interface {
	// Fault is given the handler's error before Rollback. Its result wraps [ErrAborted] if the handler is the cause,
	// [ErrConflict] if another transaction is, and [ErrUnavailable] if the store is. It is permanent if a retry would
	// repeat a write, and nil if the unit can't tell.
	Fault(ctx context.Context, err error) error
}

// Finishing is the role of a [Unit] that checks what its handler has left, such as open rows, before the handler's
// context ends. Without it, only Commit finds that out.
type Finishing interface {
	// Done is as in [Batch], for the claim 0.
	Done(claim int) (last bool, err error)
}

// OnSQL is the role of a store whose handlers get a transaction of database/sql. Without it, a handler that sends a
// statement while its rows are open is retried for ever, uncounted.
type OnSQL interface {
	// Tx returns an Appender for tx.
	Tx(tx *sql.Tx) Appender
}

// Encrypting is the role of a store that can have keys. Without it, the doctor takes stored answers for unencrypted.
type Encrypting interface {
	// Encrypts reports whether new content is encrypted.
	Encrypts() bool
}

// Limited is the role of a store with limits. Consumers check their configuration against them at startup.
type Limited interface {
	// MaxUnits is how many units can be open at once; 0 for no limit.
	MaxUnits() int
	// MaxTimedRetention is the longest retention of a consumer whose keys have a stable
	// time; 0 for no limit.
	MaxTimedRetention() time.Duration
}

// Bounded is the role of a store that limits time, size or isolation. Constructors refuse a configuration that would exceed them.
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
	// Isolation is the strictest level that a [Claim] can ask for. Zero means that it can ask for none above read committed.
	Isolation sql.IsolationLevel
	// SelfExpiring means that the server deletes each claim after the retention with which it was taken, and no sweeper can spare it.
	SelfExpiring bool
	// Encryption has the keys of a store that encrypts. The texts of errors are sealed with them before the store gets those.
	Encryption AEAD
}
