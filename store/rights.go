package store

import (
	"context"
	"errors"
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
