package webhook

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/greeting"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [Config].
const (
	// DefaultMaxBodyBytes equals the default size limit of an outbox message.
	DefaultMaxBodyBytes = store.DefaultMaxMessageBytes
	// spareRetention is how long a claim outlives the sender's last retry by default: a week, to allow for clock
	// skew and weekends on both sides.
	spareRetention = 7 * day
)

// Store is what an [Ingest] needs: claims, and an outbox in the same transaction.
type Store interface {
	store.Inbox
	store.Appender
}

// Config is the configuration of an [Ingest].
type Config struct {
	// Name identifies the endpoint and is part of every claim's identity, so it must be stable: after a rename,
	// every event is new. Each endpoint needs its own name. At most 128 bytes. Required.
	Name string
	// Sender describes the service that sends the requests. Required.
	Sender Sender
	// Topic is the topic to which the outbox publishes the events. Required.
	Topic string
	// OrderingKey returns an event's ordering key in the outbox, or "" if order does not matter. An event with an
	// invalid key is refused. Defaults to none.
	OrderingKey func(Event) string
	// Retention is the minimum time that claims are kept. An event redelivered later is stored again, so it must
	// exceed Sender.Resends. Defaults to Sender.Resends plus a week.
	Retention time.Duration
	// Timeout is how long a request may take from its arrival, including any wait for an unavailable database.
	// After that the sender is asked to retry, but a COMMIT in progress may finish. Defaults to Sender.Timeout.
	Timeout time.Duration
	// MaxBodyBytes limits the request body. An event that does not fit into the outbox (see the store's
	// MaxMessageBytes) is a dead letter. Defaults to Sender.MaxBodyBytes, which is 1,000,000 for most senders.
	MaxBodyBytes int64
	// Now is the clock that signed times are compared with. Defaults to time.Now.
	Now func() time.Time
	// Tracer creates the spans described at [consumer.Config], as children of the request's span. Defaults to none.
	Tracer trace.Tracer
	// OnEvent is called with the outcome of each attempt to store an event, including attempts that fail in the
	// database; see consumer.Config. Defaults to none.
	OnEvent func(context.Context, consumer.Event)
	// OnAnswer is called with how each request was answered. It must return quickly. A panic in it is recovered and
	// logged. Defaults to none.
	OnAnswer func(context.Context, Answered)
	// Logger receives the reasons for refused requests, at most once a minute per status and level, and the logs
	// described at consumer.Config. Defaults to slog.Default at the time of logging; slog.New(slog.DiscardHandler)
	// disables logging.
	Logger *slog.Logger
}

// Ingest is an http.Handler that stores the events of one sender. It is safe for concurrent use and does not need
// to be closed.
type Ingest struct {
	store  Store
	roles  *roles.Store
	config Config
	claims *consumer.Consumer
	outage *outage
	tally  logs.Tally
}

// New returns an Ingest that stores events in st, or an error that names every invalid field of config.
func New(st Store, config Config) (*Ingest, error) {
	if st == nil {
		return nil, errors.New("new webhook: store: missing")
	}
	if !store.HasTransactions(st) {
		return nil, fmt.Errorf("new webhook: store: has no transactions (store.NoTransactions): %w; "+
			"an event commits with its claim, so use a store with transactions", errors.ErrUnsupported)
	}
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("new webhook: %w", err)
	}
	claims, err := consumer.New(st, consumer.Config{
		Name: config.Name, Key: consumer.Metadata(HeaderID), // unused: this consumer gets no messages
		Retention: config.Retention, Horizon: config.Sender.Resends,
		HandlerTimeout: config.Timeout, ShutdownGrace: -1, BusyHold: config.Timeout / 2,
		Isolation:            sql.LevelReadCommitted, // none of the program's code runs in its transactions
		StoreRetries:         -1,                     // outage.bridge retries
		HandlerLeavesNoState: true,                   // for the same reason as Isolation
		Front:                "webhook", OnEvent: config.OnEvent, Tracer: config.Tracer, Logger: config.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("new webhook: %w", err)
	}
	if greeting.Accepts(config.OnAnswer) {
		config.OnAnswer(context.Background(), Answered{Webhook: config.Name, Sender: config.Sender.Name})
	}
	return &Ingest{store: st, roles: roles.Of(st), config: config, claims: claims, outage: newOutage(st)}, nil
}

func (c Config) withDefaults() Config {
	c.Sender.Resends = cmp.Or(c.Sender.Resends, defaultResends)
	c.Sender.Timeout = cmp.Or(c.Sender.Timeout, defaultTimeout)
	c.Retention = cmp.Or(c.Retention, c.Sender.Resends+spareRetention)
	c.Timeout = cmp.Or(c.Timeout, c.Sender.Timeout)
	c.MaxBodyBytes = cmp.Or(c.MaxBodyBytes, c.Sender.MaxBodyBytes, DefaultMaxBodyBytes)
	if c.OrderingKey == nil {
		c.OrderingKey = func(Event) string { return "" }
	}
	if c.OnAnswer == nil {
		c.OnAnswer = func(context.Context, Answered) {}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = logs.Or(c.Logger)
	return c
}

// validate expects the defaults to be filled in.
func (c Config) validate() error {
	name := dedup.Action{Name: c.Name, Retention: 1, HandlerTimeout: 1, MaxAttempts: 1}
	wrong := []error{name.Validate(), c.Sender.validate()}
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if c.Topic == "" || len(c.Topic) > store.MaxMessageTextBytes {
		refuse("Topic: %d bytes, want 1 to %d", len(c.Topic), store.MaxMessageTextBytes)
	}
	if c.Retention <= c.Sender.Resends {
		refuse("Retention: %v does not exceed the %v after which %s can still send an event again", c.Retention, c.Sender.Resends, c.Sender.Name)
	}
	if c.Timeout <= 0 {
		refuse("Timeout: %v is not positive", c.Timeout)
	}
	if c.MaxBodyBytes < 0 {
		refuse("MaxBodyBytes: %d is negative", c.MaxBodyBytes)
	}
	return errors.Join(wrong...)
}

// Format implements fmt.Formatter. It prints the name, and never the secrets.
func (i *Ingest) Format(f fmt.State, _ rune) { _, _ = fmt.Fprintf(f, "webhook %s", i.config.Name) }
