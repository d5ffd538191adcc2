package db

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// ErrNoRows is in the chain of the error of a query without rows, on pgx as on
// database/sql.
var ErrNoRows = sql.ErrNoRows

// SQLSTATEs that are looked for by name.
const (
	protocolViolation     = "08P01"
	NotNullViolation      = "23502"
	UniqueViolation       = "23505"
	ReadOnlyTransaction   = "25006"
	InFailedTransaction   = "25P02"
	IdleInTransaction     = "25P03"
	SerializationFailure  = "40001"
	DeadlockDetected      = "40P01"
	featureNotSupported   = "0A000"
	InvalidCursorName     = "34000"
	InsufficientPrivilege = "42501"
	LockNotAvailable      = "55P03"
)

// serversFaults says by SQLSTATE prefix whether the server or its setup is at fault when one of the store's own
// statements fails. The longest match wins. For a handler's statements see [unavailable.Postgres].
var serversFaults = map[string]bool{
	"22":    false, // data that the server does not take
	"2200H": true,  // a sequence is used up, as that of the consumers can be
	"23":    false, // a constraint
	"23505": true,  // the store's own keys clash only when a copy has left sequences behind
	"25P02": false, // the handler went on after a failed statement
	"25P03": false, // the handler left its transaction idle
	"25P04": false, // the handler's transaction took too long
	"40":    false, // a deadlock, or a conflict of serializable transactions
	"54":    false, // larger than the server can take
	"55P03": false, // another transaction holds a lock for too long
}

// isServersFault looks up a SQLSTATE in [serversFaults]. It is true for one that is unlisted or empty.
func isServersFault(state string) bool {
	for length := len(state); length > 0; length-- {
		if found, listed := serversFaults[state[:length]]; listed {
			return found
		}
	}
	return true
}

// SQLState returns the SQLSTATE in err's chain, empty when there is none. pgx and lib/pq
// both offer it this way.
func SQLState(err error) string {
	if state, ok := errors.AsType[interface {
		error
		SQLState() string
	}](err); ok {
		return state.SQLState()
	}
	return ""
}

// Classify distinguishes database failures from handler failures. It ignores error texts, which servers translate.
func Classify(err error) dedup.Class {
	class := dedup.ClassOf(err)
	switch {
	case class == dedup.ClassPermanent: // the handler's own classification wins
		return class
	case (errors.Is(err, ErrOwnFault) || errors.Is(err, ErrMadeReadOnly)) && class != dedup.ClassCanceled:
		return dedup.ClassTransient
	case errors.Is(err, ErrTogether), errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrUnknownOutcome), errors.Is(err, store.ErrConflict), notConnected(err):
		return dedup.ClassInfrastructure
	case unavailable.Postgres.Stop(unavailable.Transaction, SQLState(err)) && !refusedRow(err) && !refusedCaller(err) && !malformed(err), voidPlan(err):
		return dedup.ClassInfrastructure
	}
	return class
}

// notConnected reports whether connecting to a database failed, whether the handler's own or another.
func notConnected(err error) bool {
	if _, ok := errors.AsType[*pgconn.ConnectError](err); ok {
		return true
	}
	failure, ok := errors.AsType[*pgconn.ConnectionError](err) // of Connect2
	return ok && failure.Phase != "input"                      // a malformed address is no outage
}

// LostEarly reports whether the connection was lost while the driver prepared a batch. The driver uses
// the same error type for invalid statements.
func LostEarly(err error) bool {
	_, early := errors.AsType[pgx.ErrPreprocessingBatch](err)
	_, network := errors.AsType[net.Error](err)
	return early && (network || pgconn.Timeout(err) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed))
}

// refusedRow reports whether a row security policy refused a write. That has the SQLSTATE of a missing
// grant, but is the row's fault.
func refusedRow(err error) bool { return raisedBy(err, InsufficientPrivilege, "ExecWithCheckOptions") }

// refusedCaller reports whether a function has refused with the SQLSTATE of a missing grant or a wrong login.
func refusedCaller(err error) bool { return Raised(err) && unavailable.IsAboutRights(SQLState(err)) }

// Raised reports whether err comes from a RAISE of PL/pgSQL, which may choose any SQLSTATE.
func Raised(err error) bool { return raisedBy(err, SQLState(err), unavailable.Raise) }

// malformed reports whether Postgres could not read a statement, as with a NUL in its text or too few arguments. That has
// the SQLSTATE of PgBouncer's own errors, but those name no routine, and they end the session.
func malformed(err error) bool {
	found, is := errors.AsType[*pgconn.PgError](err)
	return is && found.Code == protocolViolation && found.Routine != "" && found.SeverityUnlocalized == "ERROR"
}

// voidPlan reports whether a table was changed since the statement was prepared, as by a deployment. The
// driver prepares it again the next time. The SQLSTATE is that of all that Postgres can't do.
func voidPlan(err error) bool { return raisedBy(err, featureNotSupported, "RevalidateCachedQuery") }

// raisedBy reports whether a function in the server has raised err.
func raisedBy(err error, state, routine string) bool {
	found, is := errors.AsType[*pgconn.PgError](err)
	return is && found.Code == state && found.Routine == routine
}

// Refused reports whether the server answered with an error and lives, so that a COMMIT has
// committed nothing. A server that goes down may have committed before it said so.
func Refused(err error) bool {
	state := SQLState(err)
	return state != "" && !strings.HasPrefix(state, "08") && !strings.HasPrefix(state, "57P")
}

// Unavailable wraps the error of one of the store's own statements. It adds [store.ErrUnavailable] if
// the server is at fault or unreachable, but not if the caller caused the error.
func Unavailable(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrQueued): // it was only sent ahead of the store's
	case errors.Is(err, store.ErrManagedTx): // the handler has ended the transaction
	case pgconn.SafeToRetry(err) && strings.Contains(err.Error(), "conn busy"): // pgx exports no error for it
		return fmt.Errorf("%s: %w: %w", doing, err, errRowsOpen)
	case isServersFault(SQLState(err)) && !errors.Is(err, context.Canceled) && !errors.Is(err, store.ErrTxClosed) && !errors.Is(err, store.ErrAborted):
		return fmt.Errorf("%s: %w: %w", doing, store.ErrUnavailable, err)
	}
	return fmt.Errorf("%s: %w", doing, err)
}

// Unanswered is like unavailable, for monitoring reads: a server that answers with an error counts as available.
func Unanswered(doing string, err error) error {
	if Refused(err) {
		return fmt.Errorf("%s: %w", doing, err)
	}
	return Unavailable(doing, err)
}

// ErrQueued means that a statement of a handler is at fault, and not one of the store.
var ErrQueued = errors.New("queued statement")

// errRowsOpen means that a statement of the store has found the handler's connection busy, so that it can't even roll back.
var errRowsOpen = fmt.Errorf("%w: close rows before the next statement", ErrOwnFault)

// ErrTogether means that statements may have failed only because they shared a round trip.
var ErrTogether = errors.New("statements that were sent together will be sent one by one")

// ErrOwnFault means that the handler has cost its transaction the connection. That counts as an attempt.
var ErrOwnFault = fmt.Errorf("%w, and the connection is closed", store.ErrAborted)

// ErrMadeReadOnly means that a write has failed on a server that takes writes. That counts as an attempt.
// The resend command looks for its text in dead letters.
var ErrMadeReadOnly = fmt.Errorf("%w: the handler has made it read-only before a write", store.ErrAborted)

// RepairError distinguishes a refused repair from an unavailable database.
func RepairError(doing string, err error) error {
	if SQLState(err) == LockNotAvailable {
		return fmt.Errorf("%s: %w: it is in progress", doing, store.ErrClaimTaken)
	}
	for _, refusal := range []error{store.ErrNoLetter, store.ErrNoClaim, store.ErrClaimTaken, store.ErrKeyTaken, store.ErrMessage, store.ErrChanged, store.ErrUnreadable} {
		if errors.Is(err, refusal) {
			return fmt.Errorf("%s: %w", doing, err)
		}
	}
	return Unavailable(doing, err)
}
