package streams_test

// This file is also compiled alone, in the tree of a release.

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	broker "github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	jobVariable  = "ONCEBOX_STREAMS_JOB"
	topic        = "orders"
	eventPayload = `"through the outbox"`
	lease        = time.Second
	poll         = 20 * time.Millisecond
)

// The roles of processes. The last two are guests: they take groups over from our readers.
const (
	relay        = "relay"
	reader       = "reader"
	lastRelease  = "last-release"
	watermillSQL = "watermill-sql"
)

// group is a consumer group. Some have no guests, whose repetitions could hide what our readers skip.
type group struct {
	name          string
	lanes, guests bool
}

var groups = []group{{"plain", false, false}, {"lanes", true, false}, {"shared-plain", false, true}, {"shared-lanes", true, true}}

// job is what a process does.
type job struct {
	Role, DSN string
	Seed      uint64
	Trap      syscall.Signal // see trapped
	Sprung    string         // the file that the trap makes
}

func TestMain(m *testing.M) {
	given := os.Getenv(jobVariable)
	if given == "" {
		m.Run()
		return
	}
	go func() { // the input ends with the test
		io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var j job
	check(json.Unmarshal([]byte(given), &j))
	config := must(pgxpool.ParseConfig(j.DSN))
	config.MaxConns, config.ConnConfig.RuntimeParams["application_name"] = 8, j.Role
	if j.Trap != 0 {
		j.setTrap(config)
	}
	pool := must(pgxpool.NewWithConfig(ctx, config))
	var running sync.WaitGroup
	keep := func(work func() error) { // a start fails if its connection is terminated
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(poll) {
				if err := work(); err != nil {
					log.Println(j.Role, err)
				}
			}
		})
	}
	if j.Role == relay {
		keep(func() error { return publish(ctx, pool) })
	}
	for i, g := range groups {
		if j.Role == reader || j.Role != relay && g.guests {
			keep(func() error { return j.read(ctx, pool, g, rand.New(rand.NewPCG(j.Seed, uint64(i)))) })
		}
	}
	running.Wait()
}

// publish runs a service that has only a relay.
func publish(ctx context.Context, pool *pgxpool.Pool) error {
	return oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{
		Broker: broker.Broker{}, NoSweeper: true, NoSignals: true, NoMetrics: true, LookEvery: -1,
		Relay: outbox.RelayConfig{PageMessages: 20, LeaseFor: lease, PollMax: 5 * poll, RetryMin: poll, RetryMax: 10 * poll, MaxAttempts: 1000},
	}).Run(ctx)
}

// read prints a line for each message before it acks that. It is slow with some, and nacks a few.
func (j job) read(ctx context.Context, pool *pgxpool.Pool, g group, random *rand.Rand) error {
	subscriber := must(j.subscriber(pool, g, random))
	defer subscriber.Close()
	messages, err := subscriber.Subscribe(ctx, topic)
	if err != nil {
		return err
	}
	for msg := range messages {
		luck := random.IntN(200)
		go func() {
			if luck < 5 {
				time.Sleep(time.Duration(luck) * time.Millisecond)
			}
			if luck == 0 {
				msg.Nack()
				return
			}
			must(fmt.Printf("\n%s %s %s.\n", j.Role, g.name, msg.UUID))
			msg.Ack()
		}()
	}
	return nil
}

func (j job) subscriber(pool *pgxpool.Pool, g group, random *rand.Rand) (message.Subscriber, error) {
	if j.Role == watermillSQL {
		return sql.NewSubscriber(sql.BeginnerFromPgx(pool), sql.SubscriberConfig{
			ConsumerGroup: g.name, SchemaAdapter: sql.DefaultPostgreSQLSchema{}, OffsetsAdapter: sql.DefaultPostgreSQLOffsetsAdapter{},
			PollInterval: poll, RetryInterval: poll, ResendInterval: time.Millisecond,
		}, nil)
	}
	config := sqlqueue.Config{Pool: pool, Group: g.name, Lease: lease, PollInterval: poll, NackDelay: 5 * time.Millisecond}
	if g.lanes {
		config.Concurrency, config.Buffer = 4, 32<<random.IntN(4)
		if g.guests { // after a takeover it repeats most of the run
			config.Buffer = 256
		}
	}
	return sqlqueue.NewSubscriber(config)
}

// trapped is a connection that signals its process at the worst moment, which a signal from outside hardly ever hits:
// SIGSTOP just before it sends events, or SIGKILL just after. As with a packet that is late, no deadline takes them back.
type trapped struct {
	net.Conn
	job    job
	writes *atomic.Int32 // those with events that are left until the signal
	mu     sync.Mutex
}

func (j job) setTrap(config *pgxpool.Config) {
	dial, writes := config.ConnConfig.DialFunc, new(atomic.Int32)
	writes.Store(1 + int32(j.Seed%5))
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &trapped{Conn: conn, job: j, writes: writes}, nil
	}
}

func (c *trapped) Write(data []byte) (int, error) {
	if !bytes.Contains(data, []byte(eventPayload)) || c.writes.Add(-1) != 0 {
		return c.Conn.Write(data)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	check(os.WriteFile(c.job.Sprung, nil, 0o600))
	if c.job.Trap == syscall.SIGSTOP { // the test sends it, so that it can't come after SIGCONT
		for err := error(nil); err == nil; time.Sleep(time.Millisecond) {
			_, err = os.Stat(c.job.Sprung)
		}
	}
	n, err := c.Conn.Write(data)
	time.Sleep(5 * poll) // for the server to commit
	if c.job.Trap == syscall.SIGKILL {
		check(syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}
	return n, err
}

func (c *trapped) SetDeadline(at time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Conn.SetDeadline(at)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
