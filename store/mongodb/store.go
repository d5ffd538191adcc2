package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	neturl "net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/repeats"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/clock"
	"github.com/oncebox/oncebox/store/internal/rules"
)

const (
	// defaultLifetime is the default of the server's transactionLifetimeLimitSeconds.
	defaultLifetime = time.Minute
	// largestValue leaves room in a document of 16 MiB, also for a saga's encrypted data, which is in Base64.
	largestValue = 10 << 20
)

// Config is the configuration of a store. The zero Config is valid.
type Config struct {
	// MaxMessageBytes bounds a message in the outbox, up to 10 MiB. Keep it within the broker's limit. Defaults to
	// [store.DefaultMaxMessageBytes].
	MaxMessageBytes int
	// TransactionLifetime is the servers' transactionLifetimeLimitSeconds, at least 4 s. A handler may take three quarters
	// of it. Defaults to a minute, as the servers do.
	TransactionLifetime time.Duration
	// Locking says which ordering keys are locked. Defaults to [LockAll]. Give all processes of a database the same setting.
	Locking Locking
	// Encryption encrypts the headers and payloads of messages and dead letters, sagas' data and answers. Package
	// consumer/sealed has keys for it. Defaults to none.
	Encryption store.AEAD
	// Logger defaults to slog.Default.
	Logger *slog.Logger
}

func (c Config) validate() error {
	wrong := []error{seal.Check(c.Encryption)}
	if c.MaxMessageBytes < 1 || c.MaxMessageBytes > largestValue {
		wrong = append(wrong, fmt.Errorf("MaxMessageBytes: %d is not from 1 to %d", c.MaxMessageBytes, largestValue))
	}
	if c.TransactionLifetime < 4*time.Second {
		wrong = append(wrong, fmt.Errorf("TransactionLifetime: %v is less than 4s", c.TransactionLifetime))
	}
	if c.Locking != "" && c.Locking != LockAll && c.Locking != LockAsked {
		wrong = append(wrong, fmt.Errorf("Locking: %q is neither LockAll nor LockAsked", c.Locking))
	}
	return errors.Join(wrong...)
}

// Store keeps claims, records, sagas and an outbox in the collections of a database whose names begin with "oncebox_". It
// has every role of package store except Onward, Leftovers, Listening, Idling and Streaming. It is safe for concurrent use, and need not be
// closed.
type Store struct {
	forRelays
	users  *mongo.Database // as the program has given it
	db     *mongo.Database // with the store's own concerns and encoding
	c      collections
	config Config
	keys   seal.AEAD

	server  atomic.Pointer[server] // nil until it was vetted
	vetting chan struct{}          // has room for the one caller that vets
	clock   *clock.Clock
	// floor is a cluster time that reads outside transactions wait for, and latest the latest that this process has seen.
	floor, latest clusterTime
	guard         atomic.Pointer[guard] // nil until the client has been vetted
	probed        atomic.Bool           // the servers have passed probeTransactions

	registered sync.Map // of store.Consumer
	usage      sync.Map // of *usage, by the consumer's name
	doubtful   repeats.Counts[dedup.ClaimID]
	losses     repeats.Counts[dedup.ClaimID]
	contests   contests
	greeted    sync.Once
	warnings   logs.Tally
	pulse      pulse
	pages      rules.Pages[rowKey]

	appended, sagasDue *bell.Bell
}

var _ interface {
	store.Inbox
	store.Batches
	store.Records
	store.ProviderCalls
	store.Outbox
	store.HoldupReader
	store.Canceler
	store.Sagas
	store.SagaTimers
	store.Deferring
	store.Versioned
	store.Marking
	store.Drops
	store.Contracts
	store.Staleness
	store.DeferralReader
	store.DeferralOperator
	store.DeadLetters
	store.Repairs
	store.Resolver
	store.Distrusting
	store.Operator
	store.ParkedCounter
	store.Forecasting
	store.Auditing
	store.Sweeping
	store.Erasing
	store.Watched
	store.ReportFinder
	store.Retiring
	store.ConsumerRetiring
	store.Lifecycle
	store.Checking
	store.Advising
	store.Probing
	store.Limited
	store.Bounded
} = (*Store)(nil)

// New returns a store in db, which must have been prepared by [Store.Prepare] before it is used. New connects to nothing.
// Whatever the client's settings, the store reads from primaries and waits for a majority. The error names every invalid
// field of config.
func New(db *mongo.Database, config Config) (*Store, error) {
	if db == nil {
		return nil, errors.New("new store: db: missing")
	}
	config.MaxMessageBytes = cmp.Or(config.MaxMessageBytes, store.DefaultMaxMessageBytes)
	config.TransactionLifetime = cmp.Or(config.TransactionLifetime, defaultLifetime)
	config.Logger = logs.Or(config.Logger)
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("new store: %w", err)
	}
	own := db.Client().Database(db.Name(), options.Database().
		SetReadPreference(readpref.Primary()).SetReadConcern(readconcern.Majority()).SetWriteConcern(writeconcern.Majority()).
		SetRegistry(registry()).SetBSONOptions(new(options.BSONOptions)))
	s := &Store{
		users: db, db: own, c: collectionsOf(own), config: config, keys: seal.Cached(config.Encryption),
		clock: &clock.Clock{Step: time.Millisecond, Lasts: time.Second}, vetting: make(chan struct{}, 1), pulse: newPulse(), appended: bell.New(), sagasDue: bell.New(),
	}
	s.forRelays = rules.RoundsOf(s, s.saveRound)
	return s, nil
}

// Connect returns a store in the database that url names, as in mongodb://localhost/shop, on a client of its own that has
// a [Guard]. The client connects in the background. Errors omit the address, which may hold a password.
func Connect(url string, config Config) (*Store, error) {
	const form = "it is like mongodb://localhost:27017/shop"
	// net/url refuses a list of hosts.
	_, rest, _ := strings.Cut(url, "://")
	rest, _, _ = strings.Cut(rest, "?")
	_, path, _ := strings.Cut(rest, "/")
	name, err := neturl.PathUnescape(path)
	if name == "" || err != nil {
		return nil, errors.New("connect: the address names no database; " + form)
	}
	client, err := mongo.Connect(Guard(options.Client().ApplyURI(url)))
	if err != nil {
		return nil, errors.New("connect: the address can't be parsed, or names a file or a DNS record that is missing; " + form)
	}
	st, err := New(client.Database(name), config)
	if err != nil {
		_ = client.Disconnect(context.Background())
	}
	return st, err
}

// Database returns the store's database as the program has given it.
func (s *Store) Database() *mongo.Database { return s.users }

// TxFrom returns [Store.Database] if ctx is that of a handler whose transaction is open. The transaction itself is in ctx.
// Errors: [store.ErrNoTx], [store.ErrTxClosed], [store.ErrManagedTx].
func (s *Store) TxFrom(ctx context.Context) (*mongo.Database, error) {
	if _, err := s.handlerOf(ctx); err != nil {
		return nil, err
	}
	return s.users, nil
}

// Encrypts reports whether new content is encrypted; see [Config].
func (s *Store) Encrypts() bool { return seal.Encrypts(s.keys) }

// MaxUnits returns 0, since an open transaction holds no connection; see [store.Limited]. For loadBalanced, see [Guard].
func (*Store) MaxUnits() int { return 0 }

// MaxTimedRetention returns 0: there is no limit; see [store.Limited].
func (*Store) MaxTimedRetention() time.Duration { return 0 }

// Bounds returns three quarters of [Config].TransactionLifetime, and 10 MiB; see [store.Bounded].
func (s *Store) Bounds() store.Bounds {
	return store.Bounds{Handler: s.config.TransactionLifetime * 3 / 4, ValueBytes: largestValue, Encryption: s.config.Encryption}
}

// AllInUse returns 0, since an open transaction holds no connection; see [store.Advising].
func (*Store) AllInUse() int { return 0 }

// Command returns the shell command for this kind of store; see [store.Advising].
func (*Store) Command(arguments ...string) string {
	return strings.Join(append([]string{"oncebox"}, arguments...), " ")
}

// do runs operations that are outside of any transaction, also of one that ctx carries.
func (s *Store) do(ctx context.Context, doing string, run func(ctx context.Context) error) error {
	if err := s.ready(ctx); err != nil {
		return failed(doing, err)
	}
	return failed(doing, s.outside(ctx, run))
}

// outside gives run a causally consistent session. A plain read with the concern "majority" passes over a transaction
// that has committed on several shards but is not applied yet; one with afterClusterTime waits for it.
// See "Outside Reads During Commit" in the manual's "Production Considerations (Sharded Clusters)".
func (s *Store) outside(ctx context.Context, run func(ctx context.Context) error) error {
	session, err := s.db.Client().StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)
	if floor := s.floor.get(); !floor.IsZero() {
		_ = session.AdvanceOperationTime(&floor) // fails only after its end
	}
	defer s.latest.raise(session)
	return run(mongo.NewSessionContext(apart(ctx), session))
}

// apart hides a handler's transaction from the store's own operations.
func apart(ctx context.Context) context.Context {
	return mongo.NewSessionContext(context.WithValue(ctx, memberKey{}, nil), nil)
}

// clusterTime is a timestamp that only grows.
type clusterTime struct{ packed atomic.Uint64 }

func (c *clusterTime) get() bson.Timestamp {
	packed := c.packed.Load()
	return bson.Timestamp{T: uint32(packed >> 32), I: uint32(packed)}
}

// raise advances it to the session's last operation.
func (c *clusterTime) raise(session *mongo.Session) {
	if at := session.OperationTime(); at != nil {
		c.raiseTo(*at)
	}
}

func (c *clusterTime) raiseTo(at bson.Timestamp) {
	next := uint64(at.T)<<32 | uint64(at.I)
	for was := c.packed.Load(); was < next && !c.packed.CompareAndSwap(was, next); {
		was = c.packed.Load()
	}
}

// greeting is the answer to the command hello.
type greeting struct {
	LocalTime time.Time      `bson:"localTime"`
	SetName   string         `bson:"setName"`
	Message   string         `bson:"msg"`
	Wire      int            `bson:"maxWireVersion"`
	At        bson.Timestamp `bson:"operationTime"`
}

// greet reads the clock of the primary, or of a mongos.
func (s *Store) greet(ctx context.Context) (hello greeting, err error) {
	asked := time.Now()
	if err = s.db.RunCommand(apart(ctx), bson.D{{Key: "hello", Value: 1}}).Decode(&hello); err == nil {
		s.clock.Set(hello.LocalTime, asked)
		s.latest.raiseTo(hello.At)
	}
	return hello, err
}

// Now returns the time by the server's clock, which is read at most a second before; see [store.Base].
func (s *Store) Now(ctx context.Context) (time.Time, error) {
	if err := s.ready(ctx); err != nil {
		return time.Time{}, failed("read clock", err)
	}
	return s.clock.Now(), nil
}
