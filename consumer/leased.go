package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/lenient"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [LeasedConfig].
const (
	// DefaultLease is how long a message waits after its process has died.
	DefaultLease = 30 * time.Second
	// DefaultNewKeys is more new keys per minute than people and ordinary clients need.
	DefaultNewKeys = 100
)

// LeasedConfig is the configuration of a leased consumer.
type LeasedConfig struct {
	// Config holds the settings common to all consumers. Wait must be zero, because there is no transaction
	// to wait for. Concurrency is not checked, because a running handler holds no connection. StoreRetries
	// applies before the handler runs; recording the end of an intent, or that a run had no effect, is
	// retried for up to 10 s while the database is unavailable.
	Config
	// Recovery decides what happens after an unknown outcome. Required.
	Recovery Recovery
	// Lease is how long a process owns an intent without a heartbeat, and so how long its messages wait
	// after a crash. At least a second. Defaults to 30 s.
	Lease time.Duration
	// NoHeartbeat disables lease extension while the handler runs; Lease must then exceed HandlerTimeout.
	// By default the lease is extended every third of its length, and a handler that ignores the end of its
	// context keeps the lease for one more length.
	NoHeartbeat bool
	// AfterFailure is the policy for duplicates of a permanently failed intent. Defaults to ReplayFailure.
	AfterFailure FailurePolicy
	// Answers configures how answers are stored. The zero value stores up to 1 MiB each, unencrypted.
	Answers AnswerConfig
	// NewKeys limits the new keys per scope and minute. Further keys are refused, and their messages are redelivered
	// later. The scope dedup.Global is exempt. Defaults to 100 for [Leased.Do], and to no limit for messages,
	// [Leased.Perform] and [Leased.Forestall], whose keys come from your own systems. Negative: no limit.
	NewKeys int
	// WithholdKeys stores only digests of scopes and keys.
	WithholdKeys bool
	// OwnerBound binds a key to the first scope that uses it; other scopes get ErrForeignKey. By default
	// each scope has its own keys.
	OwnerBound bool
}

// FailurePolicy selects what happens to a duplicate of a permanently failed intent.
type FailurePolicy string

// The policies for intents that have failed. The zero FailurePolicy means ReplayFailure.
const (
	// ReplayFailure returns the stored failure; a message is dead-lettered.
	ReplayFailure FailurePolicy = "replay"
	// RetryFailure reruns the handler as a new generation with new provider keys, because a provider may replay the
	// failure for the old ones. If a provider call may have had an effect, it acts like ReplayFailure.
	RetryFailure FailurePolicy = "retry"
)

func (c LeasedConfig) withDefaults() LeasedConfig {
	c.Config = c.Config.withDefaults()
	c.Lease = cmp.Or(c.Lease, DefaultLease)
	c.AfterFailure = cmp.Or(c.AfterFailure, ReplayFailure)
	c.Answers = c.Answers.withDefaults()
	return c
}

// validate expects the defaults to be filled in.
func (c LeasedConfig) validate() error {
	wrong := []error{c.Config.validate(&dedup.LeasePolicy{Length: c.Lease, Heartbeat: !c.NoHeartbeat, Recovery: c.Recovery.path})}
	wrong = append(wrong, c.Recovery.check(c.HandlerTimeout), c.Answers.validate(c.Retention))
	if c.Wait != 0 {
		wrong = append(wrong, errors.New("Wait: a leased claim has no transaction to wait for; use BusyHold"))
	}
	if c.Lease > 0 && c.Lease < time.Second {
		wrong = append(wrong, fmt.Errorf("Lease: %v is shorter than a second: a pause of the process would lose it", c.Lease))
	}
	if c.AfterFailure != ReplayFailure && c.AfterFailure != RetryFailure {
		wrong = append(wrong, fmt.Errorf("AfterFailure: unknown value of %d bytes; use ReplayFailure or RetryFailure", len(c.AfterFailure)))
	}
	return errors.Join(wrong...)
}

// LeasedStore is what a leased consumer needs of a store.
type LeasedStore interface {
	store.Inbox
	store.Records
	store.ProviderCalls
}

// Leased runs handlers whose effect is outside the database, such as a payment or an email. No transaction
// is open while a handler runs: a lease excludes other deliveries, and a recovery path handles unknown
// outcomes. It is safe for concurrent use and needs no closing.
type Leased struct {
	typedHandlers
	*core
	store  LeasedStore
	config LeasedConfig

	lenient             lenient.Fact
	warnedOfCredentials atomic.Bool
	warnedOfNamesakes   atomic.Bool
	tags                sync.Map // by [tag]: a weak pointer to its only place, or nil
	owed                owed
	endpoint            *endpointEngine // nil unless it keeps the records of a transactional endpoint
}

// NewLeased returns a leased consumer on st. The error lists every invalid field of config. Only observe mode,
// [Settle] and handlers with a topic to publish to need a store with transactions. Missing roles are logged as by
// [New].
func NewLeased(st LeasedStore, config LeasedConfig) (*Leased, error) {
	if st == nil {
		return nil, errors.New("new leased consumer: store: missing")
	}
	chosen := config.Answers.MaxBytes != 0
	config = config.withDefaults()
	can := rolesOf(st, config.Config)
	if !chosen && can.bounds.ValueBytes > 0 {
		config.Answers.MaxBytes = min(config.Answers.MaxBytes, can.bounds.ValueBytes)
	}
	wrong := errors.Join(config.validate(), config.needs(st), config.Answers.keeps(can.bounds))
	if config.Mode == dedup.Observe {
		wrong = errors.Join(needTransactions(st, adviseEnforce), config.keeps(can.bounds), wrong)
	}
	if wrong != nil {
		return nil, fmt.Errorf("new leased consumer: %w", wrong)
	}
	l := &Leased{store: st, config: config, core: newCore(st, can, config.Config)}
	l.ownerBound, l.leased, l.places.Allowed = config.OwnerBound, true, true
	l.reports.lease(config, st)
	l.typedHandlers = typedHandlers{l.wrap, l.core}
	l.warnOfMissingRoles(true)
	return l, nil
}

// Errors that [Leased.Do] returns in addition to those of [Consumer.Do].
var (
	// ErrUnresolved means that the intent's outcome is unknown. An operator or a reconciler must resolve it.
	ErrUnresolved = errors.New("outcome of this intent is unknown: it has to be reconciled")
	// ErrForeignKey means that the key belongs to another scope. Don't reveal this to the client.
	ErrForeignKey = errors.New("key belongs to another scope")
)

// Middleware makes next take effect once per intent. Messages that next returns are stored in the outbox in
// the transaction that records its success.
//
// It may wrap several handlers of a router, such as one per payment provider; only one of them then runs a
// given intent. A message whose key another handler has used is dead-lettered, unless Config.Fingerprint
// identifies it as a duplicate. In a process with only one handler, such a message is acked with a warning, since the
// handler may have been renamed. Without Config.Fingerprint, the unknown outcome of another handler is never repeated or
// reconciled, and an intent that had no effect may be taken over.
//
// Handlers are told apart by their names in the router. If a process finds two functions under one name, it tells them apart by
// their Go names and topics, and dead-letters a duplicate that may be the other's.
// Without a router, all functions count as one. Give each its own consumer, or set a Config.Fingerprint that differs.
// One function that is wrapped once and added for several topics is one handler only for the topics from which this
// process has had a message; set Config.Fingerprint for it.
//
// After a handler is renamed, an operator can complete, fail or release its unknown outcomes. To repeat them, restore the
// name. An intent that the new name takes over gets new provider keys. Removing a Fingerprint can act like a rename.
// A reconciler gets the records of all handlers.
func (l *Leased) Middleware(next message.HandlerFunc) message.HandlerFunc {
	return l.wrap(l.newPlace(), next)
}

// wrap is Middleware with a given place.
func (l *Leased) wrap(at *routercheck.Place, next message.HandlerFunc) message.HandlerFunc {
	function := runtime.FuncForPC(reflect.ValueOf(next).Pointer()).Name()
	return func(msg *message.Message) (produced []*message.Message, err error) {
		defer msg.SetContext(msg.Context()) // an outer retry must not see an ended lease
		from := arrivalOf(msg)
		if ended, err := l.checkWiring(msg, from, false); ended {
			return nil, err
		}
		if refused, err := l.refuseWithoutTransactions(msg); refused {
			return nil, err
		}
		to, came := l.recipientOf(msg, at, function), original(msg)
		e := l.newEffort(func(ctx context.Context) (store.Answer, error) {
			if !l.identity.Shadow && bell.Closed(msg.Acked()) { // no success could be recorded, and an outer timeout no longer applies
				return store.Answer{}, dedup.Permanent(dedup.NoEffect(ErrAckedEarly))
			}
			copyOnto(msg, came)
			made, err := l.runGuarded(ctx, msg, next)
			if err != nil || len(made) == 0 {
				return store.Answer{}, err
			}
			if l.passesOn(ctx) {
				produced = made
				return store.Answer{}, nil
			}
			return store.Answer{}, Settle(ctx, func(ctx context.Context) error {
				return l.send(outbox.WithIncoming(ctx, came), made)
			})
		})
		e.to = to
		err = l.admit(e.delivery, msg, came, from, func(ctx context.Context, invalid error) error {
			if invalid != nil {
				return l.observe(ctx, e, &classedError{dedup.ClassInvalidKey, invalid})
			}
			return l.handle(ctx, e)
		})
		if err != nil {
			return nil, err
		}
		return produced, nil
	}
}
