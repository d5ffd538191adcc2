package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/clock"
	"github.com/oncebox/oncebox/store/internal/items"
)

// Defaults of [Config].
const (
	DefaultPrefix  = "oncebox"
	DefaultGrace   = 7 * 24 * time.Hour
	defaultConfirm = time.Second
)

// largestAnswer keeps one answer from stalling the server.
const largestAnswer = 8 << 20

// Keeps says who keeps a claim when a primary fails. The zero Keeps is invalid.
type Keeps struct {
	by       string
	replicas int
}

var (
	// ByService is for servers that lose no write which they have answered: MemoryDB, or one server with appendfsync always
	// that nothing replaces. It is not for ElastiCache's asynchronous replicas, nor for Upstash.
	ByService = Keeps{by: "ByService"}
	// MayForget accepts that a failover or a restart repeats effects, as for mails.
	MayForget = Keeps{by: "MayForget"}
)

// ByReplicas makes each write wait until n replicas of its primary have it; n is at least 1. Choose all replicas that can be
// promoted. While fewer confirm, no handler starts.
func ByReplicas(n int) Keeps { return Keeps{"ByReplicas", n} }

// String returns it as it is written in Go.
func (k Keeps) String() string {
	if k.by == "ByReplicas" {
		return fmt.Sprintf("%s(%d)", k.by, k.replicas)
	}
	return k.by
}

// Config is the configuration of a store.
type Config struct {
	// Keeps is [ByService], [ByReplicas] or [MayForget]. Required.
	Keeps Keeps
	// Confirm is how long a write waits for replicas, at least a millisecond. It must be less than the client's ReadTimeout. Defaults
	// to 1 s.
	Confirm time.Duration
	// Prefix is in each key, as in "{oncebox:3f}…". It has 1 to 64 letters, digits and signs of "-_.". Defaults to
	// [DefaultPrefix].
	Prefix string
	// Grace is how long a record is kept beyond its retention, without its answer, and at least a minute. For so long its key
	// is refused as expired, and a consumer may be down. Defaults to [DefaultGrace].
	Grace time.Duration
	// Encryption encrypts answers, and the metadata and payloads of dead letters. Package consumer/sealed has keys for it.
	// Defaults to none.
	Encryption store.AEAD
	// Logger defaults to slog.Default.
	Logger *slog.Logger
}

var prefixForm = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

func (c Config) validate() error {
	var wrong []error
	switch {
	case c.Keeps == Keeps{}:
		wrong = append(wrong, errors.New("Keeps: missing. A failover can lose a claim, and repeat its effect: choose ByService, ByReplicas(n) or MayForget"))
	case c.Keeps != ByService && c.Keeps != MayForget && c.Keeps.replicas < 1:
		wrong = append(wrong, fmt.Errorf("Keeps: %v waits for no replica", c.Keeps))
	}
	if c.Confirm < time.Millisecond {
		wrong = append(wrong, fmt.Errorf("Confirm: %v is less than 1ms", c.Confirm))
	}
	if !prefixForm.MatchString(c.Prefix) {
		wrong = append(wrong, errors.New(`Prefix: is not 1 to 64 letters, digits and signs of "-_."`))
	}
	return errors.Join(wrong...)
}

// Store keeps records and dead letters in Redis. It has the leased tier of package store, and the roles for operating that:
// all but Operator and ParkedCounter, and those of sagas and deferral. Its methods are documented at those roles. It is safe for concurrent use, runs nothing in the background, and need not be closed.
type Store struct {
	store.NoTransactions
	*roles
	table *table
}

type roles = items.Store

var _ interface {
	store.Inbox
	store.Records
	store.ProviderCalls
	store.Drops
	store.Contracts
	store.DeadLetters
	store.Repairs
	store.Releasing
	store.Resolver
	store.Distrusting
	store.Forecasting
	store.Auditing
	store.Sweeping
	store.Erasing
	store.Watched
	store.ReportFinder
	store.Retiring
	store.Checking
	store.Advising
	store.Probing
	store.Limited
	store.Bounded
} = (*Store)(nil)

// New returns a store on a client of one server, of a Sentinel's primary, or of a cluster. It uses only primaries, and connects
// to nothing yet. The error names every invalid field of config.
func New(client goredis.UniversalClient, config Config) (*Store, error) {
	config.Confirm, config.Prefix = cmp.Or(config.Confirm, defaultConfirm), cmp.Or(config.Prefix, DefaultPrefix)
	config.Logger = logs.Or(config.Logger)
	shared := items.Config{
		Clock: &clock.Clock{Step: time.Microsecond, Lasts: time.Second}, VetEvery: time.Minute, Groups: groups,
		ItemBytes: largestAnswer, AnswerBytes: largestAnswer, AnswersApart: true,
		Grace: cmp.Or(config.Grace, DefaultGrace), Encryption: config.Encryption,
		MayForget: config.Keeps == MayForget, OnLoss: func(ctx context.Context, consumer string) {
			config.Logger.ErrorContext(ctx, "the server has lost its claims, as by a flush or a restart", "consumer", consumer, "next", "see oncebox stuck")
		},
	}
	primaries, err := primariesOf(client)
	if waits := primaries.readTimeout(); config.Keeps.replicas > 0 && waits > 0 && waits <= config.Confirm {
		err = errors.Join(err, fmt.Errorf("Confirm: %v is not less than the client's ReadTimeout, %v", config.Confirm, waits))
	}
	if err = errors.Join(err, config.validate(), shared.Validate()); err != nil {
		return nil, fmt.Errorf("new store: %w", err)
	}
	t := newTable(primaries, config, shared.Clock)
	return &Store{roles: items.New(t, shared), table: t}, nil
}

// Prepare only checks the servers, since the store needs nothing made; see oncebox.Backend.
func (s *Store) Prepare(ctx context.Context) error { return s.Check(ctx, store.UseService) }

// Check refuses servers that can't keep the promises; see [store.Checking]. Unless the use is only reading, it also names the
// commands that the server or the user lacks.
func (s *Store) Check(ctx context.Context, use store.Use) error {
	if err := s.roles.Check(ctx, use); err != nil || use == store.UseReader {
		return err
	}
	return s.table.vetWriter(ctx)
}

// probeName is that of an item which means nothing.
const probeName = ":probe"

// Probe returns nil if a handler could start now; see [store.Probing]. It makes a write, which a full server refuses and replicas
// must confirm. On a cluster, one primary of several that takes it is enough.
func (s *Store) Probe(ctx context.Context) error {
	if err := s.roles.Probe(ctx); err != nil {
		return err
	}
	var err error
	for group := range s.table.triesForAny() {
		probe := items.Item{Key: items.Key{Group: group, Name: probeName}, Revision: 1, Until: s.table.clock.Now().Add(time.Minute)}
		if err = s.table.Write(ctx, items.Write{Changes: []items.Change{items.Setting(probe)}, Opens: true}); err == nil {
			return nil
		}
	}
	return fmt.Errorf("probe: %w", err)
}

// TxFrom returns an error that wraps [errors.ErrUnsupported]: no handler has a transaction. See oncebox.Backend.
func (*Store) TxFrom(context.Context) (struct{}, error) {
	return struct{}{}, fmt.Errorf("%w: Redis has no transaction for a handler", errors.ErrUnsupported)
}

// Sweep removes what has expired from the store's lists, which writes also do; see [store.Sweeping]. The records expire by
// themselves, so a sweeper's Outage and Tombstones don't count: [Config].Grace stands for both.
func (s *Store) Sweep(ctx context.Context, order store.SweepOrder) (store.Swept, error) {
	done, err := s.roles.Sweep(ctx, order)
	if err != nil || order.Part != store.SweepRemains || order.Dry {
		return done, err
	}
	if done, err = s.table.trim(ctx, order.Rows); err != nil {
		return done, fmt.Errorf("sweep: %w", err)
	}
	return done, nil
}
