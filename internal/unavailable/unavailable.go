// Package unavailable recognises the errors of servers that are down or refuse all requests.
package unavailable

import (
	"context"
	"database/sql/driver"
	"errors"
	"net"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

// ErrFull marks the outage of a store that takes no new claims, but still answers for those that it has.
var ErrFull = errors.New("the server is full")

// ErrUnseen means that a handler's statement has failed, and the store can't see whether an outage was the cause.
var ErrUnseen = errors.New("a statement has failed, and the driver does not show why")

// ErrRaised means that a function of the database has refused a handler's statement, with the code of an outage.
var ErrRaised = errors.New("a function has raised an error that may pass")

// Raise is the routine that Postgres names in an error which a function has raised itself; see pl_exec.c. A bare RAISE, which
// passes on a caught error, keeps the routine of that.
const Raise = "exec_stmt_raise"

// IsAboutRights reports whether a SQLSTATE is that of a missing grant or a refused login.
func IsAboutRights(state string) bool { return state == "42501" || strings.HasPrefix(state, "28") }

// Is reports whether a handler failed because any server that it uses is unavailable or refuses all
// requests. (The store classifies its own errors.) It recognizes clients by their errors' methods and
// texts, without importing them. An error about the message's data is the message's fault.
func Is(err error) bool {
	if dedup.ClassOf(err) == dedup.ClassPermanent { // the handler's own classification wins
		return false
	}
	if refusal, ok := errors.AsType[interface { // pgx, lib/pq
		error
		SQLState() string
	}](err); ok {
		return ofPostgres(refusal, refusal.SQLState())
	}
	if refusal, ok := errors.AsType[interface { // go-redis
		error
		RedisError()
	}](err); ok {
		return Redis.Stop(Handler, refusal.Error())
	}
	if number := mysqlNumber(err); number != 0 {
		return slices.Contains(mysqlRefusals, number)
	}
	if ConnectionFault(err) != nil {
		return true
	}
	if strings.Contains(err.Error(), "conn busy") { // pgx calls it safe to retry, but the handler has left rows open
		return false
	}
	// An expired context, as from middleware.Timeout, may mean that the message takes too long.
	if errors.Is(err, context.DeadlineExceeded) || overHTTP(err) {
		return false
	}
	late, isLate := errors.AsType[net.Error](err)
	unsent, isUnsent := errors.AsType[interface { // pgx, whose connection was lost before
		error
		SafeToRetry() bool
	}](err)
	return isLate && late.Timeout() || isUnsent && unsent.SafeToRetry() || errors.Is(err, driver.ErrBadConn)
}

// Mark returns err, marked by [dedup.NotNow] if it is an outage. A closed or broken connection and an unknown host are none
// here: the caller may cause them in every run. If the server is down, the next run can't connect.
func Mark(err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, driver.ErrBadConn) || strings.Contains(err.Error(), "conn closed") || !Is(err) {
		return err
	}
	lookup, _ := errors.AsType[*net.DNSError](err)
	if fault := ConnectionFault(err); fault != nil && fault.Op != "dial" || lookup != nil && lookup.IsNotFound {
		return err
	}
	return dedup.NotNow(err)
}

// IsOutage reports whether err is marked by [dedup.NotNow], or would be by [Mark]. It is for the errors of reading a message,
// which are otherwise final.
func IsOutage(err error) bool {
	return err != nil && dedup.ClassOf(Mark(err)) == dedup.ClassInfrastructure
}

// OrPermanent marks an error of reading a message: by [dedup.NotNow] if it is an outage, and else by [dedup.Permanent]. Nil stays nil.
func OrPermanent(err error) error {
	if IsOutage(err) {
		return dedup.NotNow(err)
	}
	return dedup.Permanent(err)
}

// ConnectionFault returns the network error in err, or nil. It ignores errors of HTTP clients.
func ConnectionFault(err error) *net.OpError {
	fault, _ := errors.AsType[*net.OpError](err)
	if overHTTP(err) {
		return nil
	}
	return fault
}

// overHTTP reports whether err is from an HTTP client. The message may determine the host, as with outgoing
// webhooks, and a host that is permanently gone must not be waited for.
func overHTTP(err error) bool {
	_, ok := errors.AsType[*url.Error](err)
	return ok
}

func ofPostgres(refusal error, state string) bool {
	// Two errors share their SQLSTATE with others and differ only in the server routine that reported them.
	// pgx and lib/pq expose it as a field.
	if fields := reflect.Indirect(reflect.ValueOf(refusal)); fields.Kind() == reflect.Struct {
		switch routine := fields.FieldByName("Routine"); {
		case !routine.IsValid():
		case routine.String() == "ExecWithCheckOptions": // a policy rejects this row
			return false
		case routine.String() == Raise && IsAboutRights(state): // a function refuses this caller
			return false
		case state == "08P01" && routine.String() != "" && fields.FieldByName("Severity").String() != "FATAL": // a NUL, or too few arguments
			return false
		case routine.String() == "RevalidateCachedQuery": // a table has changed since the statement was prepared
			return true
		}
	}
	return Postgres.Stop(Handler, state)
}

// mysqlRefusals are the numbers of the errors of MySQL that stop a handler. MySQL's perror explains each.
var mysqlRefusals = []int{
	1021, 1037, 1041, 1114, 1135, // disk, memory, threads or a table are used up
	1040, 1047, 1053, 1129, 1130, 1203, 1226, // connection refused, shutting down, or not yet in its cluster
	1290, 1792, 1836, // read-only
	1205, 1213, 3101, 3572, // locks, and conflicts between transactions
	mysqlLost,
	1044, 1045, 1049, 1142, 1143, 1227, 1370, 1698, // no grant, or no such database
}

// Errors of go-sql-driver/mysql have no distinguishing method, so they are matched by text.
var (
	mysqlText     = regexp.MustCompile(`^Error (\d+)(?: \(\w{5}\))?: `) // an error from the server
	mysqlLostText = "invalid connection"                                // connection lost during a statement
)

// mysqlLost is the number that MySQL's own client gives to a connection that was lost in the same way.
const mysqlLost = 2013

// mysqlNumber returns the number of an error of MySQL somewhere in err, else zero.
func mysqlNumber(err error) (number int) {
	if found := mysqlText.FindStringSubmatch(err.Error()); found != nil {
		number, _ = strconv.Atoi(found[1])
		return number
	}
	if err.Error() == mysqlLostText {
		return mysqlLost
	}
	switch wrapping := err.(type) {
	case interface{ Unwrap() error }:
		if inner := wrapping.Unwrap(); inner != nil {
			return mysqlNumber(inner)
		}
	case interface{ Unwrap() []error }:
		for _, inner := range wrapping.Unwrap() {
			if number = mysqlNumber(inner); number != 0 {
				return number
			}
		}
	}
	return 0
}
