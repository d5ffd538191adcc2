//go:build !nokafka && !norabbitmq

package service_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wmkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	wmsql "github.com/ThreeDotsLabs/watermill-sql/v3/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	kit "github.com/oncebox/oncebox/test/kit/brokers"
)

// adoption is a program of testdata/adopted, with its database and its topic.
type adoption struct {
	t          *testing.T
	dsn, topic string
	db         *sql.DB
	publisher  message.Publisher
	// isUnordered means that the program says so, and its messages need no ordering key.
	isUnordered bool
	// events returns the payloads that the program has published. It is nil if it publishes none.
	events func() []string
}

func (a *adoption) number(query string) (found int) {
	a.t.Helper()
	require.NoError(a.t, a.db.QueryRowContext(a.t.Context(), query).Scan(&found))
	return found
}

func (a *adoption) until(what string, holds func() bool) {
	a.t.Helper()
	await.True(a.t, 6*time.Minute, 50*time.Millisecond, holds, "waiting until %s", what)
}

// sendTwice publishes the orders with these numbers twice. No handler can book number 17.
func (a *adoption) sendTwice(from, to int) {
	for i := range 2 * (to - from) {
		number, cents := from+i%(to-from), 100
		if number == 17 {
			cents = -1
		}
		msg := message.NewMessage(fmt.Sprint("m", number), fmt.Appendf(nil, `{"id":"o%d","cents":%d}`, number, cents))
		msg.Metadata.Set("name", "Placed")
		if !a.isUnordered {
			msg.Metadata.Set(outbox.MetadataKey, msg.UUID)
		}
		require.NoError(a.t, a.publisher.Publish(a.topic, msg))
	}
}

// refuseConnections cuts the program off from its database until over is called.
func (a *adoption) refuseConnections() (over func()) {
	address, err := url.Parse(a.dsn)
	require.NoError(a.t, err)
	name := strings.TrimPrefix(address.Path, "/")
	address.Path = "/postgres"
	run := func(statement string) {
		conn, err := pgx.Connect(a.t.Context(), address.String())
		require.NoError(a.t, err)
		defer conn.Close(a.t.Context())
		_, err = conn.Exec(a.t.Context(), statement)
		require.NoError(a.t, err)
	}
	run(`ALTER DATABASE ` + name + ` ALLOW_CONNECTIONS false`)
	run(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '` + name + `'`)
	return func() { run(`ALTER DATABASE ` + name + ` ALLOW_CONNECTIONS true`) }
}

func adoptedOnKafka(a *adoption) {
	at := kit.Environment()
	a.isUnordered = true
	kafka, err := kit.Open(a.t.Context(), kit.Kafka, at)
	require.NoError(a.t, err)
	a.t.Cleanup(kafka.Close)
	for _, topic := range []string{a.topic, a.topic + "_events", a.topic + "_poison"} {
		require.NoError(a.t, kafka.Make(a.t.Context(), topic))
		a.t.Cleanup(func() { _ = kafka.Remove(context.Background(), topic) })
	}
	a.publisher, err = wmkafka.NewPublisher(wmkafka.PublisherConfig{Brokers: []string{at.Kafka}, Marshaler: wmkafka.DefaultMarshaler{}}, nil)
	require.NoError(a.t, err)
	a.events = func() (payloads []string) {
		poisoned, err := kafka.Read(a.t.Context(), a.topic+"_poison")
		require.NoError(a.t, err)
		require.Empty(a.t, poisoned)
		all, err := kafka.Read(a.t.Context(), a.topic+"_events")
		require.NoError(a.t, err)
		for _, payload := range all {
			payloads = append(payloads, string(payload))
		}
		return payloads
	}
}

func adoptedOnSQL(a *adoption) {
	var err error
	schema := wmsql.DefaultPostgreSQLSchema{}
	for _, query := range slices.Concat(schema.SchemaInitializingQueries(a.topic), schema.SchemaInitializingQueries(a.topic+"_events")) {
		_, err = a.db.ExecContext(a.t.Context(), query.Query)
		require.NoError(a.t, err)
	}
	a.publisher, err = wmsql.NewPublisher(a.db, wmsql.PublisherConfig{SchemaAdapter: schema}, watermill.NopLogger{})
	require.NoError(a.t, err)
	a.events = func() []string {
		var all string
		require.NoError(a.t, a.db.QueryRowContext(a.t.Context(), `SELECT coalesce(string_agg(payload::text, ' '), '') FROM watermill_`+a.topic+`_events`).Scan(&all))
		return strings.Fields(all)
	}
}

func adoptedOnAMQP(a *adoption) {
	config := wmamqp.NewDurableQueueConfig(kit.Environment().RabbitMQ)
	subscriber, err := wmamqp.NewSubscriber(config, watermill.NopLogger{})
	require.NoError(a.t, err)
	require.NoError(a.t, errors.Join(subscriber.SubscribeInitialize(a.topic), subscriber.Close()))
	a.publisher, err = wmamqp.NewPublisher(config, watermill.NopLogger{})
	require.NoError(a.t, err)
}

// newLines counts those that a program has gained. It ignores indentation and empty lines.
func newLines(t *testing.T, folder string) (added int) {
	read := func(stage string) []string {
		text, err := os.ReadFile(filepath.Join(folder, stage, "main.go"))
		require.NoError(t, err)
		return strings.Split(strings.ReplaceAll(string(text), "\t", ""), "\n")
	}
	left := read("before")
	for _, line := range read("after") {
		if at := slices.Index(left, line); at >= 0 {
			left = slices.Delete(left, at, at+1)
		} else if line != "" {
			added++
		}
	}
	return added
}

func TestAdopted_InFifteenLinesARouterIsExactThroughDuplicatesPoisonAnOutageAndAKill(t *testing.T) {
	t.Parallel()
	const orders = 60
	for name, c := range map[string]struct {
		connect   func(*adoption)
		consumers int
	}{"feed": {adoptedOnKafka, 2}, "books": {adoptedOnSQL, 1}, "queue": {adoptedOnAMQP, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			folder, built := "./testdata/adopted/"+name, t.TempDir()
			t.Log("new lines:", newLines(t, folder))
			require.LessOrEqual(t, newLines(t, folder), 15)
			require.NoError(t, child.Build(t.Context(), "-o", built+"/", folder+"/before", folder+"/after"))

			a := &adoption{t: t, dsn: pgtest.Empty(t), topic: "orders_" + strings.ToLower(rand.Text()[:10])}
			var err error
			a.db, err = sql.Open("pgx", a.dsn)
			require.NoError(t, err)
			a.db.SetMaxIdleConns(0)
			_, err = a.db.ExecContext(t.Context(), `CREATE TABLE effects (consumer text, id text, cents int CHECK (cents > 0))`)
			require.NoError(t, err)
			c.connect(a)
			t.Cleanup(func() { _ = errors.Join(a.publisher.Close(), a.db.Close()) })
			log := new(lines)
			start := func() *child.Process {
				command := child.Command(t.Context(), filepath.Join(built, "after"), "TOPIC="+a.topic, "DATABASE_URL="+a.dsn)
				command.Stderr = io.MultiWriter(os.Stderr, log)
				process, err := child.Start(command)
				require.NoError(t, err)
				t.Cleanup(func() { process.End(syscall.SIGKILL) })
				return process
			}
			const effects = `SELECT count(*) FROM effects`

			a.sendTwice(0, orders/3)
			first := start()
			a.until("it is at work", func() bool { return a.number(effects) > 0 })
			first.End(syscall.SIGKILL)
			a.sendTwice(orders/3, 2*orders/3)
			start()
			a.until("the healthy orders have passed the poison", func() bool { return a.number(effects) >= c.consumers*(2*orders/3-1) })
			require.Zero(t, a.number(`SELECT count(*) FROM oncebox.dead_letter`), "they have waited for all its attempts")

			if name == "books" { // its broker is the database
				a.sendTwice(2*orders/3, orders)
			}
			over := a.refuseConnections()
			if name != "books" {
				a.sendTwice(2*orders/3, orders)
			}
			a.until("it has met the outage", func() bool { return strings.Contains(log.String(), "55000") }) // the SQLSTATE of a database that takes no connections
			over()
			a.until("the poison is a dead letter, and nothing waits", func() bool {
				return a.number(`SELECT count(DISTINCT claim_id) FROM oncebox.dead_letter`) >= c.consumers && a.number(effects) >= c.consumers*(orders-1)
			})
			require.Equal(t, c.consumers, a.number(`SELECT count(DISTINCT claim_id) FROM oncebox.dead_letter`))
			require.Equal(t, c.consumers*(orders-1), a.number(effects))
			require.Equal(t, c.consumers*(orders-1), a.number(`SELECT count(DISTINCT (consumer, id)) FROM effects`))
			if a.events != nil {
				a.until("the events are published", func() bool { return len(a.events()) >= orders-1 })
				events := a.events()
				require.Len(t, events, orders-1)
				require.Len(t, slices.Compact(slices.Sorted(slices.Values(events))), orders-1)
			}
		})
	}
}
