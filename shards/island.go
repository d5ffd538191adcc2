package shards

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/namespace"
)

// Times of an island.
const (
	// firstRest and longestRest bound the restart backoff while the database is healthy.
	firstRest   = 100 * time.Millisecond
	longestRest = 15 * time.Second
	// askEvery is the polling interval for an unavailable database.
	askEvery = time.Second
	// wellAfter is how long a program must run to count as healthy.
	wellAfter = 2 * time.Second
)

// errReturned means that a program returned nil before it was stopped.
var errReturned = errors.New("it has returned")

// island is the program of one database, across its restarts.
type island struct {
	database Database
	stop     context.CancelFunc
	leaving  bool
	done     chan struct{} // closed when it and all its predecessors have ended
}

func (i *island) leave() {
	i.leaving = true
	i.stop()
}

func (i *island) ended() bool {
	select {
	case <-i.done:
		return true
	default:
		return false
	}
}

// begin starts an island. If before is not nil, it is stopped and waited for first.
func (s *Shards) begin(ctx context.Context, database Database, before *island) *island {
	ctx, stop := context.WithCancel(ctx)
	begun := &island{database: database, stop: stop, done: make(chan struct{})}
	if before != nil {
		before.leave()
	}
	go func() {
		defer close(begun.done)
		defer stop()
		if before != nil {
			<-before.done
		}
		s.keep(ctx, database)
	}()
	return begun
}

// keep runs and restarts a database's program until ctx is done.
func (s *Shards) keep(ctx context.Context, database Database) {
	rest := backoff.NewExponentialBackOff()
	rest.InitialInterval, rest.MaxInterval = firstRest, longestRest
	var outage logs.Outage
	tell := func(err error) {
		outage.Log(ctx, s.config.Logger, err, "program of a database is down, and started again until it runs; the others go on",
			"program of a database runs again", "database", database.Name)
	}
	for ctx.Err() == nil {
		began := time.Now()
		well := time.AfterFunc(wellAfter, func() { tell(nil) })
		err := s.once(ctx, database)
		well.Stop()
		if ctx.Err() != nil {
			return
		}
		took := time.Since(began)
		err = database.Withhold(err)
		tell(err)
		if took > longestRest {
			rest.Reset()
		}
		if answers(ctx, database) == nil { // the fault is elsewhere
			if took >= wellAfter { // each such run resets outage, which then logs nothing
				first, _, _ := strings.Cut(err.Error(), "\n")
				s.ends.Log(ctx, s.config.Logger, slog.LevelWarn, database.Name, "program of a database has ended, and is started again",
					"database", database.Name, "after", took.Round(time.Millisecond), "error", first)
			}
			deadline.Sleep(ctx, rest.NextBackOff())
			continue
		}
		for deadline.Sleep(ctx, askEvery) {
			if err := answers(ctx, database); err == nil {
				break
			} else if ctx.Err() == nil {
				tell(database.Withhold(err))
			}
		}
		rest.Reset()
	}
}

// once runs the program once. It always returns an error.
func (s *Shards) once(ctx context.Context, database Database) (err error) {
	defer func() {
		fault := recover()
		if fault == nil {
			return
		}
		if _, isError := fault.(error); !isError {
			if _, isText := fault.(string); !isText {
				fault = fmt.Sprintf("%T", fault) // don't reveal its contents
			}
		}
		err = fmt.Errorf("panic: %v", fault) // it must not end the others
		s.panics.Log(ctx, s.config.Logger, slog.LevelError, database.Name, "program of a database has panicked",
			"database", database.Name, "error", database.Withhold(err), "stack", string(debug.Stack()))
	}()
	ctx, cancel := context.WithCancel(ctx) // stops what the program leaves running
	defer cancel()
	ctx = context.WithValue(ctx, namespacesKey{}, s.namespaces)
	defer namespace.Announce(database.Address, database.offer(ctx))()
	if err := s.config.Run(ctx, database); err != nil {
		return err
	}
	return errReturned
}

// answers returns an error unless the database is reachable and a primary.
func answers(ctx context.Context, database Database) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	config, err := pgxpool.ParseConfig(database.Address) // which may have settings of a pool
	if err != nil {
		return errAddress
	}
	conn, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var follows bool
	if err := conn.QueryRow(ctx, `SELECT pg_is_in_recovery()`).Scan(&follows); err != nil {
		return err
	}
	if follows {
		return errors.New("it is a replica")
	}
	return nil
}
