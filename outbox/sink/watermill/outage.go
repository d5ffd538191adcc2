package watermill

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
)

// isAway reports whether err means that the broker is unreachable or accepts no messages.
func isAway(err error) bool {
	for _, known := range []error{
		context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, driver.ErrBadConn,
		syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE,
	} {
		if errors.Is(err, known) {
			return true
		}
	}
	var network net.Error
	return errors.As(err, &network) || redisSays(err, redisAway) || sqlSays(err, sqlAway)
}

// isShut reports whether err means that a topic accepts no messages.
func isShut(err error) bool { return redisSays(err, redisShut) || sqlSays(err, sqlShut) }

// redisAway lists the prefixes of Redis errors that affect every write: the server is a replica, is
// full, can't save or is starting, the cluster is incomplete, or the password is wrong.
var redisAway = []string{
	"READONLY ", "OOM ", "MISCONF ", "NOREPLICAS ", "LOADING ", "MASTERDOWN ", "CLUSTERDOWN ", "TRYAGAIN ",
	"NOAUTH ", "WRONGPASS ", "ERR max number of clients",
}

// redisShut lists those that affect one key: a permission is missing, or the key is not a stream.
var redisShut = []string{"NOPERM ", "WRONGTYPE "}

func redisSays(err error, beginnings []string) bool {
	var answer interface {
		error
		RedisError() // github.com/redis/go-redis marks what the server has answered with it
	}
	return errors.As(err, &answer) && slices.ContainsFunc(beginnings, func(beginning string) bool {
		return strings.HasPrefix(answer.Error(), beginning)
	})
}

// sqlAway lists the SQLSTATE prefixes of server-wide or transient errors: no connection, a standby, a
// transaction to retry, no resources, operator intervention, a system error.
var sqlAway = []string{"08", "25006", "40", "53", "57", "58"}

// sqlShut lists those that affect one table: it or its schema is missing or different, or a grant is missing.
var sqlShut = []string{"3F", "42"}

func sqlSays(err error, beginnings []string) bool {
	var answer interface {
		error
		SQLState() string // of pgx and of lib/pq
	}
	return errors.As(err, &answer) && slices.ContainsFunc(beginnings, func(beginning string) bool {
		return strings.HasPrefix(answer.SQLState(), beginning)
	})
}
