package dynamodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/clock"
	"github.com/oncebox/oncebox/store/internal/items"
)

// Defaults of [Config].
const (
	DefaultTable      = "oncebox"
	DefaultGrace      = 30 * 24 * time.Hour
	defaultSkewBuffer = 5 * time.Second
)

// An item has at most 400 KB, and a transaction 100 items; see "Constraints in Amazon DynamoDB" in its Developer Guide.
const (
	largestMessage = 380_000
	largestAnswer  = 300_000
	mostItems      = 100
)

// Config is the configuration of a store. The zero Config is valid.
type Config struct {
	// Table is the name or the ARN of the store's own table; see [Store.Prepare]. Defaults to [DefaultTable].
	Table string
	// Grace is how long a claim is kept beyond its retention, at least a minute. For so long a consumer may be down, and the key
	// of a record is refused as expired. Defaults to [DefaultGrace].
	Grace time.Duration
	// SkewBuffer is added to each lease, at least a second. Conditions have no clock, so each process follows the service's by
	// the Date of its answers, which is cut to seconds. Defaults to 5 s.
	SkewBuffer time.Duration
	// MaxMessageBytes bounds a message in the outbox. Keep it within the broker's limit. Defaults to 380,000, which is the most.
	MaxMessageBytes int
	// OnlyWriter promises that all processes use one region, and so accepts a global table with eventual consistency. After a
	// change of that region, claims may be missing, as after a restore.
	OnlyWriter bool
	// Encryption encrypts answers, and the headers and payloads of messages and dead letters. Package consumer/sealed has keys for
	// it. Defaults to none.
	Encryption store.AEAD
}

func (c Config) validate() error {
	var wrong []error
	if c.SkewBuffer < time.Second {
		wrong = append(wrong, fmt.Errorf("SkewBuffer: %v is less than 1s", c.SkewBuffer))
	}
	if c.MaxMessageBytes < 1 || c.MaxMessageBytes > largestMessage {
		wrong = append(wrong, fmt.Errorf("MaxMessageBytes: %d is not from 1 to %d", c.MaxMessageBytes, largestMessage))
	}
	return errors.Join(wrong...)
}

// Store keeps claims, records, dead letters and an outbox in one table. It has the roles of package store, at which its methods are
// documented, except those of batches, sagas, deferral and versions, Canceler, Listening, Idling and Streaming.
// It is safe for concurrent use, and need not be closed.
type Store struct {
	*roles
	table *table
}

type roles = items.Transactions

var _ interface {
	store.Inbox
	store.Records
	store.ProviderCalls
	store.Outbox
	store.HoldupReader
	store.Marking
	store.Drops
	store.Contracts
	store.DeadLetters
	store.Repairs
	store.Releasing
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
	store.Checking
	store.Advising
	store.Probing
	store.Limited
	store.Bounded
} = (*Store)(nil)

// New returns a store on the client. It connects to nothing. The error names every invalid field of config.
func New(client *sdk.Client, config Config) (*Store, error) {
	config.Table, config.SkewBuffer = cmp.Or(config.Table, DefaultTable), cmp.Or(config.SkewBuffer, defaultSkewBuffer)
	config.MaxMessageBytes = cmp.Or(config.MaxMessageBytes, largestMessage)
	shared := items.Config{
		Clock: &clock.Clock{Step: time.Second, Lasts: time.Minute}, Skew: config.SkewBuffer, VetEvery: 10 * time.Minute, Groups: groups,
		ItemBytes: largestMessage + 20_000, AnswerBytes: largestAnswer, Grace: cmp.Or(config.Grace, DefaultGrace), Encryption: config.Encryption,
	}
	err := errors.Join(config.validate(), shared.Validate())
	if client == nil {
		err = errors.Join(errors.New("client: missing"), err)
	} else if !isGuarded(client) {
		err = errors.Join(errors.New("client: has no Guard, so a retry could repeat a handler's write; make it with NewFromConfig(config, dynamodb.Guard)"), err)
	}
	if err != nil {
		return nil, fmt.Errorf("new store: %w", err)
	}
	t := &table{client: client, name: &config.Table, onlyWriter: config.OnlyWriter, clock: shared.Clock}
	return &Store{items.NewTransactions(t, shared, items.Limits{Items: mostItems, MessageBytes: config.MaxMessageBytes}), t}, nil
}

// Table returns [Config].Table.
func (s *Store) Table() string { return *s.table.name }

// Transact runs write in a transaction without a claim, for code outside a handler. Its items and messages commit together if
// it returns nil. The messages get random IDs. Errors are those of write, and of [store.Unit].Commit. Within a handler's
// transaction it is refused, and fails that.
func (s *Store) Transact(ctx context.Context, write func(ctx context.Context, tx *Tx) error) error {
	return items.Transact(ctx, s.roles, func(ctx context.Context) error {
		tx, err := s.TxFrom(ctx)
		if err != nil {
			return err
		}
		return write(ctx, tx)
	})
}

// TxFrom returns the transaction of ctx. Errors: [store.ErrNoTx], [store.ErrTxClosed].
func (s *Store) TxFrom(ctx context.Context) (*Tx, error) {
	unit, err := items.UnitOf(ctx, s.roles)
	if err != nil {
		return nil, err
	}
	return &Tx{unit}, nil
}

// Classify tells failures of the service from those of a handler, also where a handler reads; see [store.Base].
func (s *Store) Classify(err error) dedup.Class {
	class := s.roles.Classify(err)
	if class == dedup.ClassTransient && !errors.Is(err, store.ErrAborted) && isDown(err) {
		return dedup.ClassInfrastructure
	}
	return class
}
