// Package reach tells a server that is not up yet from one that refuses a service, so that the service waits only for the
// first. It knows clients by the methods of their errors, and imports none.
package reach

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/unavailable"
)

// ErrNoPool is the error of a broker that needs the pool of a service that has none.
var ErrNoPool = errors.New("Pool: missing, and the service's database has no pool of pgx to lend")

// ErrNoSink is the error of a broker that only delivers.
var ErrNoSink = errors.New("the loop's Broker has no Sink; give it one, or set NoRelay if another process publishes the outbox")

// ErrNoTopic ends the error of a broker that lacks a topic.
var ErrNoTopic = errors.New("set the broker's Create")

// Exchange is the key of a context value: the name of the exchange from which messages should reach a subscription's queue.
type Exchange struct{}

// Down marks an error of a client as one for [IsDown]. Its text stays.
func Down(err error) error { return downError{err} }

type downError struct{ error }

func (e downError) Unwrap() error { return e.error }

// IsSilent reports whether a server has not answered in time.
func IsSilent(err error) bool {
	if _, answered := answerIn(err); answered {
		return false
	}
	late, is := errors.AsType[net.Error](err)
	return is && late.Timeout() || errors.Is(err, context.DeadlineExceeded)
}

// IsDown reports whether a server can't be reached, hangs up, or says that it is starting. An unknown host counts, since a
// container often gets its name when it starts. Any other answer of a server does not, nor does a malformed address.
func IsDown(err error) bool {
	if err == nil {
		return false
	}
	if _, marked := errors.AsType[downError](err); marked {
		return true
	}
	if starting, answered := answerIn(err); answered { // another address of the host may have refused the connection
		return starting
	}
	if _, malformed := errors.AsType[*net.AddrError](err); malformed {
		return false
	}
	if lookup, is := errors.AsType[*net.DNSError](err); is {
		return !strings.ContainsAny(lookup.Name, "/:@ ")
	}
	if fault, is := errors.AsType[*net.OpError](err); is {
		return fault.Op != "remote error" && fault.Op != "local error" // alerts of TLS
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, driver.ErrBadConn) ||
		says(err, "all sentinels specified in configuration are unreachable")
}

// answerIn looks for the answer of Postgres, of Redis or of an HTTP server.
func answerIn(err error) (starting, answered bool) {
	if answer, is := errors.AsType[interface {
		error
		SQLState() string
	}](err); is {
		if answer.SQLState() == "08P01" { // PgBouncer has this code for a wrong password too
			return says(answer, "server down", "connect failed", "query_wait_timeout", "the database system is", "try again later", "conn crashed", "DNS lookup failed"), true
		}
		return unavailable.Postgres.Stop(unavailable.Start, answer.SQLState()), true
	}
	if answer, is := errors.AsType[interface {
		error
		RedisError()
	}](err); is {
		return slices.ContainsFunc(unavailable.Redis, func(one unavailable.Code) bool {
			return one.Stops&unavailable.Start != 0 && says(answer, one.Prefix)
		}), true
	}
	if answer, is := errors.AsType[interface {
		error
		HTTPStatusCode() int
	}](err); is && answer.HTTPStatusCode() != 0 {
		return answer.HTTPStatusCode() >= http.StatusInternalServerError, true
	}
	return false, false
}

func says(err error, texts ...string) bool {
	return slices.ContainsFunc(texts, func(one string) bool { return strings.Contains(err.Error(), one) })
}
