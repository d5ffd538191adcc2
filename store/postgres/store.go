package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/catalog"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
	"github.com/oncebox/oncebox/store/postgres/internal/sagas"
)

var errEndTimeout = errors.New("time for the end of the transaction is over")

// Config is the configuration of a store. The zero value is ready to use.
type Config struct {
	// Schema is the schema in which package migrations created the tables. Defaults to "oncebox".
	Schema string
	// EndTimeout bounds COMMIT and ROLLBACK, which are not interrupted when the caller's
	// context is cancelled. A COMMIT that takes longer has an unknown outcome, and its
	// connection is closed. One that carries queued statements has the handler's time instead. Defaults to 10 s.
	EndTimeout time.Duration
	// MaxMessageBytes is the maximum size of an outbox message, counting topic, ID, key, headers and
	// payload. It must not exceed the broker's limit. Defaults to 1,000,000; at most 64 MiB.
	MaxMessageBytes int
	// NothingDistributed declares that handlers write to no distributed Citus table. Without it, the
	// coordinator of a cluster with workers is refused with [ErrUnsafeDatabase], because in a crash it
	// can lose the claim of an effect that a worker has committed. Other databases don't need it.
	NothingDistributed bool
	// Logger receives a warning when messages are appended while no relay is alive. Defaults to slog.Default at the time
	// of logging; use slog.New(slog.DiscardHandler) to turn it off.
	Logger *slog.Logger
	// Namespace keeps derived message IDs, provider keys and references apart from those of other databases or
	// schemas that run the same consumers and may have the same keys. At most 128 bytes. Defaults to the database's
	// name if the pool is from shards.Database.Pool, and otherwise to that of the database's first consumer. A new database
	// draws one at random.
	//
	// It is stored with each consumer and saga when that first runs on schema version 9 or later. One that has run
	// before keeps the namespace it has, or none, so that no intent gets a second ID or provider key.
	Namespace string
	// Encryption encrypts the headers and payloads of outbox messages, deferred messages and dead letters, the data of sagas,
	// and answers. Topics, IDs, keys and error texts stay in clear, and brokers get plain text. Rows in clear stay readable.
	// A process without the key leaves encrypted rows to others; see [store.ErrUnreadable] and [store.DecryptOnly].
	// Defaults to none.
	Encryption store.AEAD
}

// maxMessageBytes ensures that pages fit in memory.
const maxMessageBytes = 64 << 20

func (c Config) withDefaults() (Config, error) {
	var wrong []error
	if c.Schema == "" {
		c.Schema = db.DefaultSchema
	}
	if len(c.Schema) > 63 {
		wrong = append(wrong, fmt.Errorf("Schema: %d bytes, more than the 63 of a Postgres name", len(c.Schema)))
	}
	if strings.ContainsAny(c.Schema, "\x00\"'") {
		wrong = append(wrong, errors.New("Schema: holds a quote or NUL"))
	}
	wrong = append(wrong, checkNamespace(c.Namespace), seal.Check(c.Encryption))
	if c.MaxMessageBytes == 0 {
		c.MaxMessageBytes = store.DefaultMaxMessageBytes
	}
	if c.MaxMessageBytes < 0 || c.MaxMessageBytes > maxMessageBytes {
		wrong = append(wrong, fmt.Errorf("MaxMessageBytes: %d is not from 1 to %d", c.MaxMessageBytes, maxMessageBytes))
	}
	if c.EndTimeout == 0 {
		c.EndTimeout = db.DefaultEndTimeout
	}
	if c.EndTimeout < 0 {
		wrong = append(wrong, fmt.Errorf("EndTimeout: %v is negative", c.EndTimeout))
	}
	return c, errors.Join(wrong...)
}

// Store keeps claims, an outbox, leased records and sagas in Postgres through pgx. It is safe for concurrent use.
//
// Most of its methods are not listed here, but with the roles that it implements:
//
//   - consumers: [store.Inbox], [store.Appender], [store.Batches], [store.Limited], [store.Bounded], [store.Advising],
//     [store.Distrusting]
//   - relays: [store.Outbox], [store.HoldupReader], [store.RetryReader], [store.Listening]
//   - leased consumers: [store.Records], [store.ProviderCalls], [store.Resolver]
//   - sagas and sweepers: [store.Sagas], [store.Sweeping]
//   - operators: [store.Operator], [store.DeadLetters], [store.Repairs], [store.RecordLister], [store.Forecasting],
//     [store.Auditing]
//   - monitoring: [store.Watched], [store.DeferralReader], [store.Checking], [store.Probing]
//
// What Postgres adds to their descriptions:
//
//   - TakeSagas, Forecast, Standings and Overview take one round trip. So does Take, unless it finds a lease much
//     longer than the one requested; concurrent callers share it.
//   - A page of Read never spans two slots (outbox tables). Tidy records the position of the message sequence, deletes
//     old cursors and empties the slots that are fully published.
//   - ResetOutbox rewrites the messages that are not published, in one transaction. It returns [ErrRelaysRun] while
//     relays hold leases.
//   - The audit entry of EditHeaders records the names of the headers, but not their values.
//   - OldestTransaction of Overview covers only the store's own database role, unless that is a member of
//     pg_read_all_stats.
type Store struct {
	ledger
	pool *pgxpool.Pool
	from db.PgxSource
	end  *deadline.Shared
	// hooked means that the pool has acquire or release hooks, for example for row security. Each unit
	// of work must then acquire its own connection.
	hooked bool
	// settlers has an entry for each settlement with writes that is running; see leaveRoom.
	settlers chan struct{}

	catalogs catalog.Cache // empty until a batch has asked

	joins atomic.Bool // the program has called Joined
	handles
}

// MaxUnits returns the size of the pool; see [store.Limited].
func (s *Store) MaxUnits() int { return int(s.pool.Config().MaxConns) }

// ports are the roles that both stores play.
type ports interface {
	store.Inbox
	store.Appender
	store.Batches
	store.Limited
	store.Bounded
	store.Advising
	store.Distrusting

	store.Outbox
	store.HoldupReader
	store.RetryReader
	store.Listening
	store.Idling
	store.Streaming
	store.Grouping
	store.Operator

	store.Records
	store.Answering
	store.ProviderCalls
	store.Resolver
	store.RecordLister

	store.Sagas
	store.Sweeping

	store.DeadLetters
	store.Repairs
	store.Forecasting
	store.Auditing
	store.Watched
	store.Checking

	store.Deferring
	store.BatchDeferring
	store.Versioned
	store.Marking
	store.Drops
	store.Contracts
	store.ConsumerRetiring
	store.Lifecycle
	store.Staleness
	store.DeferralReader
}

var (
	_ ports         = (*Store)(nil)
	_ ports         = (*SQLStore)(nil)
	_ store.Probing = (*Store)(nil)
)

// New returns a store that uses pool. It does not connect; create the tables with package migrations. Each
// running handler holds a connection, so the pool should have one per concurrently handled message.
//
// Concurrent leased messages share the statement that takes their leases, and the statement that records their successes.
// Sharing changes no outcome, and a message that is alone does not wait. A pgx tracer sees a shared statement once, with the
// context values of one of its messages. These are not shared:
//   - the statements of a message with a version
//   - a success with writes in consumer.Settle, or with an answer above 16 KiB
//   - anything on [NewSQL], or on a pool with PrepareConn, BeforeAcquire or AfterRelease, since a connection may be prepared
//     for one caller there. [GuardPool] sets such a hook.
func New(pool *pgxpool.Pool, config Config) (*Store, error) {
	if pool == nil {
		return nil, errors.New("open store: pool: missing")
	}
	config, err := config.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	by := roles.NewFence(nil)
	from, connections := db.NewPgxSource(pool, by), pool.Config().MaxConns
	s := &Store{
		pool:     pool,
		from:     from,
		end:      deadline.New(config.EndTimeout, errEndTimeout),
		hooked:   from.Hooked(),
		handles:  newHandles(config),
		settlers: make(chan struct{}, connections-connections/4),
	}
	offer := namespace.Of(pool)
	s.open(config, s.from, by, carriedOnPgx, namespace.Offer{Name: cmp.Or(config.Namespace, offer.Name), Tell: offer.Tell})
	relay.SharesRounds(s, &s.relayPart)
	sagas.SharesPoll(s, &s.sagaPart)
	return s, nil
}

// maxNamespaceBytes is also the limit of a consumer's name.
const maxNamespaceBytes = 128

func checkNamespace(name string) error {
	if len(name) > maxNamespaceBytes || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return fmt.Errorf("Namespace: %d bytes, want up to %d of UTF-8 without NUL", len(name), maxNamespaceBytes)
	}
	return nil
}

// AllInUse returns the pool's size if all its connections are in use, and otherwise 0; see [store.Advising].
func (s *Store) AllInUse() int {
	if now := s.pool.Stat(); now.AcquiredConns() >= now.MaxConns() {
		return int(now.MaxConns())
	}
	return 0
}
