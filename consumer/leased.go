package consumer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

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
}

// NewLeased returns a leased consumer on st. The error lists every invalid field of config. Only observe mode
// needs a store with transactions. Missing roles are logged as by [New].
func NewLeased(st LeasedStore, config LeasedConfig) (*Leased, error) {
	if st == nil {
		return nil, errors.New("new leased consumer: store: missing")
	}
	config = config.withDefaults()
	wrong := config.validate()
	if config.Mode == dedup.Observe {
		wrong = errors.Join(needTransactions(st, adviseEnforce), wrong)
	}
	if wrong != nil {
		return nil, fmt.Errorf("new leased consumer: %w", wrong)
	}
	l := &Leased{store: st, config: config, core: newCore(st, rolesOf(st, config.Config), config.Config)}
	l.ownerBound, l.places.Allowed = config.OwnerBound, true
	l.reports.lease(config)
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
// identifies it as a duplicate.
func (l *Leased) Middleware(next message.HandlerFunc) message.HandlerFunc {
	return l.wrap(l.newPlace(), next)
}

// wrap is Middleware with a given place.
func (l *Leased) wrap(at *routercheck.Place, next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) (produced []*message.Message, err error) {
		ctx := msg.Context()
		defer msg.SetContext(ctx) // an outer retry must not see an ended lease
		from := arrivalOf(msg)
		if err := l.reaches(msg, from, false); err != nil {
			return nil, fmt.Errorf("consumer %s: %w", l.config.Name, err)
		}
		l.tellHandlersApart(msg, at)

		came, through := original(msg), false
		defer func() {
			if !through {
				copyOnto(msg, came)
			}
		}()
		e := l.newEffort(func(ctx context.Context) (store.Answer, error) {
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
		e.letter = l.letterOf(msg)
		ctx, admitted := l.admitRedriven(l.arrived(stillThere(ctx, msg), e.delivery, msg, from), e.delivery, msg)
		if !admitted {
			return nil, nil
		}
		err = l.identifyPatiently(e.delivery, msg)
		switch {
		case err == nil:
			if err = l.handle(ctx, e); err != nil {
				return nil, l.unlessAcked(ctx, e.delivery, msg, err)
			}
		case l.identity.Shadow:
			err = l.observe(ctx, e, &classedError{dedup.ClassInvalidKey, err})
		default:
			err = l.quarantine(ctx, e.delivery, dedup.ClassInvalidKey, err)
		}
		if err != nil {
			return nil, err
		}
		through = true
		return produced, nil
	}
}

// Request is an intent that is passed to [Leased.Do] instead of arriving as a message.
type Request struct {
	// Key identifies the intent; its scope identifies the client. Required.
	Key dedup.Key
	// Fingerprint digests the fields that must be equal under one key. The zero value declares none.
	Fingerprint dedup.Fingerprint
}

// Reply is the result of a [Request].
type Reply struct {
	// Verdict is Proceed if fn ran; a nil error then means that its success is recorded. It is Replay if
	// the intent had already taken effect. Any other verdict is returned with an error.
	Verdict dedup.Verdict
	// Answer is the answer of this or an earlier run of fn, or of a reconciler. It is also set with ErrFailedBefore.
	Answer store.Answer
	// Recorded reports whether this call ended the intent and recorded this answer.
	Recorded bool
}

// Do runs fn once for the request's key, under a lease. It stores the answer for duplicates if fn succeeds
// or returns an error marked by [dedup.Permanent].
//
// Errors: [ErrBusy], with the time to wait in [dedup.DelayOf]; [ErrKeyReused]; [ErrFailedBefore];
// [ErrExpired]; [ErrUnresolved]; [ErrForeignKey]; [store.ErrFlooded]; [dedup.ErrLeaseLost], if another
// owner took over and the result of fn was discarded; store errors; and the error of fn.
func (l *Leased) Do(ctx context.Context, request Request, fn func(ctx context.Context) (store.Answer, error)) (Reply, error) {
	e := l.newEffort(fn)
	if err := l.identify(e.delivery, request.Key); err != nil {
		return Reply{}, fmt.Errorf("consumer %s: key: %w", l.config.Name, err)
	}
	e.claim.Fingerprint = request.Fingerprint
	err := l.handle(l.traceCall(ctx, e.delivery), e)
	return Reply{Verdict: e.verdict, Answer: e.answer, Recorded: e.recorded}, err
}

// Lookup returns the stored result for key without running anything. It returns [ErrUnknownKey] if the key
// is unused or, with OwnerBound, belongs to another scope. It returns [ErrBusy] if the intent has not
// ended, with a delay in [dedup.DelayOf] while it is in progress. Other results are as for [Leased.Do].
func (l *Leased) Lookup(ctx context.Context, key dedup.Key) (Reply, error) {
	e := l.newEffort(nil)
	if err := l.identify(e.delivery, key); err != nil {
		return Reply{}, fmt.Errorf("consumer %s: key: %w", l.config.Name, err)
	}
	scope, _ := l.recordClaim(e).KeptKey()
	held, err := l.store.Find(ctx, e.claim.ID, scope)
	if err != nil {
		return Reply{}, err
	}
	if held == nil {
		return Reply{}, ErrUnknownKey
	}
	e.verdict = dedup.Decide(held.Record, e.claim.Fingerprint, held.Now)
	switch e.verdict {
	case dedup.Busy, dedup.Recover, dedup.Retry:
		e.verdict = dedup.Busy
		return Reply{Verdict: e.verdict}, dedup.RetryAfter(ErrBusy, held.Record.LockedUntil.Sub(held.Now))
	}
	err = l.replay(ctx, e, held)
	return Reply{Verdict: e.verdict, Answer: e.answer}, err
}

// ErrUnknownKey means that nothing is stored for a key.
var ErrUnknownKey = errors.New("nothing is stored for this key")
