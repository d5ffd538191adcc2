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
	"weak"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [LeasedConfig].
const (
	// DefaultLease is how long a message waits after its process has died.
	DefaultLease = 30 * time.Second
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
	engine *engine.Leased
	config LeasedConfig

	warnedOfNamesakes atomic.Bool
	tags              sync.Map // by [engine.Tag]: a weak pointer to its only place, or nil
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
	found := roles.Of(st)
	bounds := found.Bounds()
	if !chosen && bounds.ValueBytes > 0 {
		config.Answers.MaxBytes = min(config.Answers.MaxBytes, bounds.ValueBytes)
	}
	wrong := errors.Join(config.validate(), config.needs(found), config.Answers.keeps(bounds), engine.CheckIsolation(found, config.Isolation))
	if config.Mode == dedup.Observe {
		wrong = errors.Join(engine.CheckTransactions(found, true), engine.CheckHandlerTimeout(found, config.HandlerTimeout), wrong)
	}
	if wrong != nil {
		return nil, fmt.Errorf("new leased consumer: %w", wrong)
	}
	l := &Leased{config: config, core: newCore(found, config.Config)}
	answers := config.Answers
	l.engine = engine.NewLeased(st, engine.LeasedConfig{
		Config: l.engineConfig(), Lease: config.Lease, NoHeartbeat: config.NoHeartbeat, NewKeys: config.NewKeys,
		WithholdKeys: config.WithholdKeys, OwnerBound: config.OwnerBound, RetryFailure: config.AfterFailure == RetryFailure,
		Recovery: engine.Recovery{Path: config.Recovery.path, Window: config.Recovery.window, Ask: forEngine(config.Recovery.ask)},
		Answers:  engine.AnswerConfig{Policy: string(answers.Policy), MaxBytes: answers.MaxBytes, For: answers.For, Encryption: answers.Encryption},
	})
	l.attach(l.engine.Core, l.engine)
	l.places.Allowed = true
	l.typedHandlers = typedHandlers{l.wrap, l.core}
	return l, nil
}

// Errors that [Leased.Do] returns in addition to those of [Consumer.Do].
var (
	// ErrUnresolved means that the intent's outcome is unknown. An operator or a reconciler must resolve it.
	ErrUnresolved = engine.ErrUnresolved
	// ErrForeignKey means that the key belongs to another scope. Don't reveal this to the client.
	ErrForeignKey = engine.ErrForeignKey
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
	return l.wrap(l.newPlace(), dispatch{}, next)
}

// wrap is Middleware with a given place.
func (l *Leased) wrap(at *routercheck.Place, told dispatch, next message.HandlerFunc) message.HandlerFunc {
	function := &wrapped{of: l, at: at, name: runtime.FuncForPC(reflect.ValueOf(next).Pointer()).Name()}
	return l.shielding(func(msg *message.Message) (produced []*message.Message, err error) {
		growStack(false)
		defer msg.SetContext(msg.Context()) // an outer retry must not see an ended lease
		if ended, err := l.checkWiring(msg, arrivalOf(msg), false); ended {
			return nil, err
		}
		if refused, err := l.refuseChanges(msg, told); refused {
			return nil, err
		}
		if probe, ended, err := l.tryPublisher(msg); ended {
			return probe, err
		}
		in := l.newIncoming(msg, told)
		in.Recipient = function.recipientOf(in)
		err = in.deliver(l.engine.Handle, func(ctx context.Context, _ store.Tracking) (_ store.Answer, err error) {
			produced, err = in.runLeased(ctx, next)
			return store.Answer{}, err
		})
		if err != nil {
			return nil, err
		}
		return append(produced, in.triedAfterwards()...), nil
	})
}

// runLeased runs the handler of a message under its lease. What the handler returns is stored with its success, or else passed on.
func (in *incoming) runLeased(ctx context.Context, handler message.HandlerFunc) (passedOn []*message.Message, err error) {
	c := in.of
	if !c.observes() && bell.Closed(in.msg.Acked()) { // no success could be recorded, and an outer timeout no longer applies
		return nil, dedup.Permanent(dedup.NoEffect(engine.ErrAckedEarly))
	}
	in.reset()
	made, err := in.watchForDeduplicator(ctx, handler)
	if err != nil || len(made) == 0 {
		return nil, err
	}
	if c.passesOn(ctx) {
		return made, nil
	}
	return nil, Settle(ctx, func(ctx context.Context) error {
		return in.send(outbox.WithIncoming(ctx, messageOf(in.Envelope)), made)
	})
}

// wrapped is a function that a leased consumer has wrapped. It is the [engine.Handlers] of its messages.
type wrapped struct {
	of   *Leased
	at   *routercheck.Place
	name string // in Go
}

// recipientOf returns the router's handler that has received a message, or the zero value if there is none.
func (w *wrapped) recipientOf(in *incoming) engine.Recipient {
	l := w.of
	if w.at == nil || in.Handler == "" {
		return engine.Recipient{}
	}
	// After an error the message's context has ended, so its handler does not run.
	several, _ := l.places.Several(despiteEarlyAck(in.msg), w.at)
	if l.config.Fingerprint == nil && l.places.AnyNamesakes() && !l.warnedOfNamesakes.Swap(true) {
		l.config.Logger.WarnContext(in.msg.Context(), "consumer wraps several functions under one handler name", "consumer", l.config.Name,
			"risk", "a duplicate or an unknown outcome becomes a dead letter unless it is known to be of the same function and topic",
			"next", "give each function a consumer with its own Name, or set a Fingerprint that tells their messages apart")
	}
	to := engine.Recipient{Name: in.Handler, Several: several != "" || l.places.AnySilent(), PerMessage: w.at == l.places.Late(), Handlers: w}
	if l.config.Fingerprint == nil && !l.shared.InService() && !to.PerMessage {
		to.Tag = engine.TagOf(w.name, in.Topic)
		if first, _ := l.tags.LoadOrStore(to.Tag, weak.Make(w.at)); first != weak.Make(w.at) {
			l.tags.Store(to.Tag, nil) // it is that of several
		}
	}
	return to
}

func (w *wrapped) OwnNames() []string { return w.at.Names() }
func (w *wrapped) AllNames() []string { return w.of.places.Names() }
func (w *wrapped) AnyNamesakes() bool { return w.of.places.AnyNamesakes() }

func (w *wrapped) IsUnique(tag engine.Tag) bool {
	place, _ := w.of.tags.Load(tag)
	return place != nil
}

// Errors of [Settle].
var (
	// ErrNotLeased means that the context is not that of a leased handler.
	ErrNotLeased = engine.ErrNotLeased
)

// Settle registers write to run in the transaction that records a leased handler's success. The context of
// write carries that transaction, so its database writes and outbox messages commit atomically with the
// record. Writes run in registration order after the handler returns nil, and again if the transaction is
// retried. They get as long as the handler, and at least 10 s. In a [Reconciler] they commit with the finding.
//
// On a store without transactions ([store.NoTransactions]) it logs the cause, and returns an error that wraps
// [errors.ErrUnsupported]. If the handler then fails and may have had an effect, [SafeToRepeat] parks the intent
// instead of repeating it. Behind a wrapper that hides the lack, the first write is refused only after its handler has
// returned, with the same result.
func Settle(ctx context.Context, write func(ctx context.Context) error) error {
	return engine.Settle(ctx, write)
}
