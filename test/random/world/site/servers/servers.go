// Package servers is a [site.Site] on real Postgres and real NATS JetStream, in the time of a bubble of testing/synctest.
//
// NATS runs inside the bubble. Postgres is another process: the bubble's time stands still while it works (proxy.go), and its SQL
// reads the bubble's clock (database.go). A "call of the store" is a round trip that runs a statement.
//
// Limits:
//
//   - A process has one open site at a time, since NATS has global timers. Open waits for the Close of the previous one.
//   - The timeouts of Postgres itself, such as idle_in_transaction_session_timeout, count real time. So does the age of a
//     transaction. While a statement waits for a lock, the bubble slows down to real time, so that lock_timeout holds.
//   - An outage cuts the links, and the server runs on. Only Sleep restarts NATS.
//   - A restored database is in the same cluster, so its transaction IDs stay valid.
//   - COPY FROM STDIN is not supported.
package servers

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// onlySite is held from Open to Close.
var onlySite sync.Mutex

// Start starts a private Postgres, or fails if the machine has none. Call it and stop outside any bubble. ctx bounds only the start.
func Start(ctx context.Context) (open site.Open, stop func(), err error) {
	server, err := embedpg.Start(ctx, embedpg.Config{Own: true})
	if err != nil {
		return nil, nil, err
	}
	config, err := pgxpool.ParseConfig(server.DSN)
	if err != nil {
		server.Stop()
		return nil, nil, err
	}
	config.MaxConns = 16 // as oncebox.Postgres has it
	return func(keeps time.Duration) site.Site {
		onlySite.Lock()
		return &servers{cluster: config, streams: newStreams(keeps)}
	}, server.Stop, nil
}

type servers struct {
	*streams
	cluster      *pgxpool.Config
	databaseAway [site.Databases]atomic.Bool
	brokerAway   atomic.Bool

	mu        sync.Mutex // guards the rest
	databases [site.Databases]*database
	backups   [site.Databases]string
	links     []*link
}

func (s *servers) database(number int) *database {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.databases[number] == nil {
		s.databases[number] = newDatabase(s.cluster)
	}
	return s.databases[number]
}

func (s *servers) Store(number int) *roles.Store {
	return roles.Of(must(postgres.New(s.database(number).pool, postgres.Config{})))
}

func (s *servers) Book(ctx context.Context, tx any, line string) error {
	_, err := tx.(interface {
		Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	}).Exec(ctx, `INSERT INTO books (line) VALUES ($1)`, line)
	return err
}

func (s *servers) Books(number int) []string {
	return texts(s.database(number).pool.Query(context.Background(), `SELECT line FROM books ORDER BY id`))
}

func (s *servers) Backup(number int) {
	dump := s.database(number).dump()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backups[number] = dump
}

func (*servers) Promote(int) {}

func (s *servers) Restore(number int) {
	s.database(number).drop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.databases[number] = newDatabase(s.cluster)
	must(s.databases[number].pool.Exec(context.Background(), s.backups[number]))
}

func (s *servers) DatabaseAway(number int, away bool) { s.setAway(&s.databaseAway[number], away) }

func (s *servers) BrokerAway(away bool) { s.setAway(&s.brokerAway, away) }

func (s *servers) setAway(server *atomic.Bool, away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	server.Store(away)
	for _, one := range s.links {
		one.cutUnreachable()
	}
}

func (s *servers) Sleep(length time.Duration) {
	s.stop()
	time.Sleep(length)
	s.start()
}

func (*servers) IsReal() bool { return true }

func (s *servers) Close() {
	defer onlySite.Unlock()
	for _, one := range s.databases {
		if one != nil {
			one.drop()
		}
	}
	s.remove()
	time.Sleep(time.Minute) // pgx and NATS leave goroutines that end by a timer
	// The client of NATS keeps timers in a sync.Pool, and no other bubble may use them. Two collections empty a pool.
	runtime.GC()
	runtime.GC()
}

func check(err error) {
	if err != nil {
		panic(fmt.Errorf("site of real servers: %w", err))
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
