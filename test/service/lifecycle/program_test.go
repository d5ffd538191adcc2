package lifecycle_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	amqpsub "github.com/oncebox/oncebox/consumer/amqp"
	kafkasub "github.com/oncebox/oncebox/consumer/kafka"
	natssub "github.com/oncebox/oncebox/consumer/nats"
	sqlsub "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

const (
	programVariable = "ONCEBOX_TEST_PROGRAM"
	// back is how long each broker waits for a silent process.
	back = 4 * time.Second
	// working is logged once a service has subscribed.
	working = "the program is working"
	// channels is a broker of package pubsub.
	channels = "channels"
	// witness is a consumer with a topic of its own, which is never paused.
	witness = "witness"

	glance = 100 * time.Millisecond
	day    = 24 * time.Hour
)

func TestMain(m *testing.M) {
	given := os.Getenv(programVariable)
	if given == "" {
		os.Exit(m.Run())
	}
	var p program
	err := json.Unmarshal([]byte(given), &p)
	if err == nil {
		ctx, orphaned := context.WithCancel(context.Background())
		go func() { _, _ = io.Copy(io.Discard, os.Stdin); orphaned() }()
		err = p.run(ctx, os.Stderr)
	}
	fmt.Fprintln(os.Stderr, "the program has ended:", err)
	os.Exit(1)
}

// The messages differ only in their tags.
type (
	Entry struct {
		Number  int `once:"key"`
		Account int `once:"order"`
		Version int `once:"same"`
	}
	Loose struct {
		Number  int `once:"key"`
		Account int
		Version int `once:"same"`
	}
	Versioned struct {
		Number  int `once:"key,nofingerprint"`
		Account int `once:"order"`
		Version int `once:"version"`
	}
)

// line is what a handler writes into the book.
type line struct {
	Consumer        string
	Number, Account int
	Started         time.Time
	Redelivered     bool
}

// setting is the servers of a test, and how they are used.
type setting struct {
	Broker                      string
	Unordered, OnSQL, OnMongoDB bool
	// Connections limits the pool of database/sql, unless it is 0.
	Connections int
	// Defaults leaves Kafka and NATS as much patience with a silent process as a service does.
	Defaults   bool
	AckTimeout time.Duration
}

// program is one deployment of the service.
type program struct {
	setting
	ID, DSN, Schema string
	Roles           []role

	// These are optional.
	pool   *pgxpool.Pool
	adjust func(broker.Broker) broker.Broker
	// configure sets what the last release, which compiles this file too, does not have.
	configure func(*oncebox.Config)
	relays    bool
}

// role is a consumer. Its unexported fields don't reach another process.
type role struct {
	Name, Rebuilds string
	// Folds keeps balances in place of the book.
	Folds bool
	// Publishes sends an event for each message.
	Publishes bool
	// Timeouts are those of the steps of a checkout, for the role selling.
	Timeouts struct{ Charge, Paid time.Duration }

	startNow, republish        bool
	startAt                    time.Time
	leased, batches, versioned bool
	// plans starts a saga for each message, and replaces the account's reminder.
	plans bool
	// unreadable is a text for which the program's decoder refuses a payload.
	unreadable string
	before     func(context.Context, Entry) error
	edit       func(*oncebox.Settings)
}

func (p program) topicOf(name string) string {
	if name == witness {
		return brokers.Topic(p.Broker, "ticks_"+p.ID)
	}
	return p.topic()
}

func (p program) topic() string { return brokers.Topic(p.Broker, "entries_"+p.ID) }

func (p program) groupOf(name string) string {
	if p.Broker == brokers.RabbitMQ { // the kit publishes straight to a queue
		return p.topicOf(name)
	}
	return name + "_" + p.ID
}

func (p program) broker() (broker.Broker, error) {
	back := back
	if p.Defaults {
		back = 0
	}
	switch at := brokers.Environment(); p.Broker {
	case brokers.Kafka:
		return kafka.Broker{Addresses: at.Kafka, Create: true, Subscriber: kafkasub.Config{SessionTimeout: back}}, nil
	case brokers.NATS:
		return nats.Broker{URL: at.NATS, Subscriber: natssub.Config{AckWait: back, Concurrency: 2}}, nil
	case brokers.RabbitMQ:
		return amqp.Broker{URL: at.RabbitMQ, Create: true, Subscriber: amqpsub.Config{AckTimeout: p.AckTimeout}}, nil
	case brokers.SQSFIFO:
		client, err := sqstest.NewClient(nil)
		return sqs.Broker{Client: client, Subscriber: sqs.Config{Visibility: back}}, err
	case channels:
		return pubsub.Broker{Horizon: day, Subscriber: func(string) (message.Subscriber, error) { return gochannel.NewGoChannel(gochannel.Config{}, nil), nil }}, nil
	}
	return sqlqueue.Broker{Pool: p.pool, Subscriber: sqlsub.Config{Schema: "public", Lease: back, PollInterval: glance}}, nil
}

const writeLine = `INSERT INTO public.book (consumer, number, account, started, redelivered) VALUES ($1, $2, $3, $4, $5)`

func (p program) run(ctx context.Context, log io.Writer) error {
	if p.OnMongoDB {
		st, err := mongodb.Connect(p.DSN, mongodb.Config{})
		if err != nil {
			return err
		}
		defer st.Database().Client().Disconnect(context.WithoutCancel(ctx))
		return serve(ctx, p, log, oncebox.On(st), writeDocument)
	}
	if p.pool == nil {
		config, err := pgxpool.ParseConfig(p.DSN)
		if err != nil {
			return err
		}
		config.MaxConns = 8
		if p.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
			return err
		}
		defer p.pool.Close()
	}
	if p.OnSQL {
		db := stdlib.OpenDB(*p.pool.Config().ConnConfig)
		defer db.Close()
		db.SetMaxOpenConns(p.Connections)
		return serve(ctx, p, log, oncebox.SQL(db, postgres.Config{Schema: p.Schema}), func(ctx context.Context, tx *sql.Tx, l line) error {
			_, err := tx.ExecContext(ctx, writeLine, l.Consumer, l.Number, l.Account, l.Started, l.Redelivered)
			return err
		})
	}
	return serve(ctx, p, log, oncebox.Pool(p.pool, postgres.Config{Schema: p.Schema}), func(ctx context.Context, tx pgx.Tx, l line) error {
		_, err := tx.Exec(ctx, writeLine, l.Consumer, l.Number, l.Account, l.Started, l.Redelivered)
		return err
	})
}

func writeDocument(ctx context.Context, db *mongo.Database, l line) error {
	_, err := db.Collection("book").InsertOne(ctx, l)
	return err
}

// serve runs a relay only for the shop, or if asked to, so that other events stay in the outbox.
func serve[Tx any](ctx context.Context, p program, log io.Writer, db oncebox.Database[Tx], write func(context.Context, Tx, line) error) error {
	on, err := p.broker()
	if err != nil {
		return err
	}
	if p.adjust != nil {
		on = p.adjust(on)
	}
	logger := slog.New(slog.NewTextHandler(log, nil))
	isShop := p.Roles[0].Name == selling || p.Roles[0].Name == till
	config := oncebox.Config{Broker: on, NoSignals: true, NoSweeper: true, NoRelay: !isShop && !p.relays, NoMetrics: true, LookEvery: -1, Logger: logger}
	if p.configure != nil {
		p.configure(&config)
	}
	s := oncebox.New(db, config)
	if text := p.Roles[0].unreadable; text != "" {
		oncebox.Describe(s, oncebox.Type[Entry]{Decode: func(payload []byte) (e Entry, err error) {
			if bytes.Contains(payload, []byte(text)) {
				return e, errors.New("unknown format")
			}
			err = json.Unmarshal(payload, &e)
			return e, err
		}})
	}
	for _, r := range p.Roles {
		if isShop {
			addShop(s, p, r, write)
			continue
		}
		add(s, p, r, write)
		s.Configure(func(c *oncebox.Settings) {
			c.Group, c.MaxAttempts, c.HandlerTimeout = p.groupOf(r.Name), 1, p.AckTimeout/2
			c.StartNow, c.StartAt, c.Rebuilds, c.Republish = r.startNow, r.startAt, r.Rebuilds, r.republish
			c.Retention = consumer.DefaultRetention // some scenes need swept claims, also of a topic that keeps its messages for ever
			if r.edit != nil {
				r.edit(c)
			}
		}, r.Name)
	}
	s.Go(func(ctx context.Context) error { logger.Info(working); <-ctx.Done(); return nil })
	return s.Run(ctx)
}

func add[Tx any](s *oncebox.Service[Tx], p program, r role, write func(context.Context, Tx, line) error) {
	var review *saga.Saga[Entry]
	if r.plans { // each consumer has its own, or the saga's key would hide a second start
		step := saga.Step[Entry]{Name: "review", Do: saga.Local(func(context.Context, *Entry) error { return nil })}
		review = oncebox.AddSaga(s, saga.Definition[Entry]{Name: "review-" + r.Name, Steps: []saga.Step[Entry]{step}})
	}
	handle := func(ctx context.Context, tx Tx, e Entry) error {
		l, err := r.begin(ctx, e)
		if err == nil {
			err = write(ctx, tx, l)
		}
		if err == nil && r.Publishes {
			err = oncebox.Publish(ctx, "events", []byte(strconv.Itoa(e.Number)))
		}
		if err == nil && r.plans {
			err = plan(ctx, review, e)
		}
		return err
	}
	switch topic := p.topicOf(r.Name); {
	case r.Folds:
		oncebox.HandleAll(s, r.Name, topic, func(ctx context.Context, tx Tx, all []Entry) error { return fold(ctx, any(tx).(pgx.Tx), r.Name, all) })
	case r.leased:
		oncebox.HandleLeased(s, r.Name, topic, consumer.Manual(), r.begin, func(ctx context.Context, tx Tx, _ Entry, l line) error { return write(ctx, tx, l) })
	case r.batches:
		oncebox.HandleAll(s, r.Name, topic, func(ctx context.Context, tx Tx, all []Entry) (err error) {
			for i := 0; i < len(all) && err == nil; i++ {
				err = handle(oncebox.ContextOf(ctx, i), tx, all[i])
			}
			return err
		})
	case r.versioned:
		oncebox.Handle(s, r.Name, topic, func(ctx context.Context, tx Tx, e Versioned) error { return handle(ctx, tx, Entry(e)) })
	case p.Unordered, r.Name == witness:
		oncebox.Handle(s, r.Name, topic, func(ctx context.Context, tx Tx, e Loose) error { return handle(ctx, tx, Entry(e)) })
	default:
		oncebox.Handle(s, r.Name, topic, handle)
	}
}

func (r role) begin(ctx context.Context, e Entry) (l line, err error) {
	said := oncebox.MessageFrom(ctx).Metadata
	again := cmp.Or(said[natssub.MetadataDelivered], said["sqs_receive_count"], "1") != "1" || said[amqpsub.MetadataRedelivered] == "true"
	if l = (line{r.Name, e.Number, e.Account, time.Now(), again}); r.before != nil {
		err = r.before(ctx, e)
	}
	return l, err
}

func plan(ctx context.Context, review *saga.Saga[Entry], e Entry) error {
	number, account := strconv.Itoa(e.Number), strconv.Itoa(e.Account)
	if _, err := oncebox.Cancel(ctx, outbox.Delayed{Topic: "reminders", Key: account}); err != nil {
		return err
	}
	_, err := review.Start(ctx, dedup.Key{Scope: dedup.Global, ID: number}, e)
	return errors.Join(err, oncebox.Publish(ctx, "reminders", []byte(number), func(m *outbox.Message) { m.Key, m.Delay = account, day }))
}

// balance depends on the order of an account's entries.
type balance struct{ Entries, Digest int64 }

func (b balance) with(number int) balance {
	return balance{b.Entries + 1, b.Digest*1_000_003 + int64(number)}
}

func fold(ctx context.Context, tx pgx.Tx, name string, all []Entry) error {
	numbers := make(map[int][]int)
	for _, e := range all {
		numbers[e.Account] = append(numbers[e.Account], e.Number)
	}
	for account, some := range numbers {
		var b balance
		err := tx.QueryRow(ctx, `SELECT entries, digest FROM public.balance WHERE (consumer, account) = ($1, $2) FOR UPDATE`, name, account).Scan(&b.Entries, &b.Digest)
		if err != nil {
			return err
		}
		for _, number := range some {
			b = b.with(number)
		}
		if _, err := tx.Exec(ctx, `UPDATE public.balance SET entries = $3, digest = $4 WHERE (consumer, account) = ($1, $2)`, name, account, b.Entries, b.Digest); err != nil {
			return err
		}
	}
	return nil
}
