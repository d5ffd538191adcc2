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
	DeadlockDetected      = "40P01"
	featureNotSupported   = "0A000"
	InvalidCursorName     = "34000"
	InsufficientPrivilege = "42501"
	LockNotAvailable      = "55P03"
)

// fault is the party responsible for a database error.
type fault string

const (
	// messages: the message or its handler would cause the error again. It counts as an attempt.
	messages fault = "messages"
	// servers: the database is unavailable, full or misconfigured. The message waits until it recovers.
	servers fault = "servers"
	// others: another transaction was in the way. The message may run again at once.
	others fault = "others"
)

// faults maps SQLSTATE prefixes to the responsible party; the longest match wins. The statement's
// sender matters: if one of the store's own fails for a reason other than its data, the server or its
// setup is at fault. Codes: https://www.postgresql.org/docs/current/errcodes-appendix.html
var faults = map[string]struct{ ofHandler, ofStore fault }{
	"":      {messages, servers},  // unlisted codes, and errors that are not from a server
	"08":    {servers, servers},   // the connection was lost or refused
	"22":    {messages, messages}, // data that the server does not take
	"2200H": {messages, servers},  // a sequence is used up, as that of the consumers can be
	"23":    {messages, messages}, // a constraint
	"23505": {messages, servers},  // the store's own keys clash only when a copy has left sequences behind
	"25006": {servers, servers},   // it only reads, as after a failover
	"25P02": {messages, messages}, // the handler went on after a failed statement
	"25P03": {messages, messages}, // the handler left its transaction idle
	"25P04": {messages, messages}, // the handler's transaction took too long
	"26000": {servers, servers},   // a pooler has moved on: the statement was prepared elsewhere
	"28":    {servers, servers},   // the role may not log in, or no more
	"3D":    {servers, servers},   // the database is not there, or not yet
	"40":    {others, others},     // a deadlock, or a conflict of serializable transactions
	"42501": {servers, servers},   // a grant is missing; see refusedRow
	"42P05": {servers, servers},   // a pooler again: the statement was prepared already
	"53":    {servers, servers},   // disk, memory or connections are used up
	"54":    {messages, messages}, // larger than the server can take
	"55P03": {others, others},     // another transaction holds a lock for too long
	"57P":   {servers, servers},   // it stops, starts, or was told to end the session
	"58":    {servers, servers},   // its files can't be read or written
}

// faultOf looks up a SQLSTATE in [faults].
func faultOf(state string) struct{ ofHandler, ofStore fault } {
	for length := len(state); length > 0; length-- {
		if found, listed := faults[state[:length]]; listed {
			return found
		}
	}
	return faults[""]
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
	case errors.Is(err, ErrTogether), errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrUnknownOutcome), notConnected(err):
		return dedup.ClassInfrastructure
	case faultOf(SQLState(err)).ofHandler != messages && !refusedRow(err) && !malformed(err), voidPlan(err):
		return dedup.ClassInfrastructure
	}
	return class
}

// notConnected reports whether connecting to a database failed, whether the handler's own or another.
func notConnected(err error) bool {
	_, is := errors.AsType[*pgconn.ConnectError](err)
	return is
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
	case faultOf(SQLState(err)).ofStore == servers && !errors.Is(err, context.Canceled) && !errors.Is(err, store.ErrTxClosed) && !errors.Is(err, store.ErrAborted):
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
