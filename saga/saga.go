package saga

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/roles"
	reasons "github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/jsontree"
	"github.com/oncebox/oncebox/store"
)

// Store is the part of a store that sagas use.
type Store interface {
	store.Sagas
	store.Appender
	// Classify is as in [store.Inbox].
	Classify(err error) dedup.Class
}

// Saga starts and finds the instances of one definition. A [Runner] executes them. It is safe for concurrent use.
type Saga[T any] struct {
	definition
	store       Store
	fingerprint dedup.Schema
	keys        store.AEAD
}

// New returns a saga on st. The error names every invalid field of d, including missing compensations.
func New[T any](st Store, d Definition[T]) (*Saga[T], error) {
	if st == nil {
		return nil, errors.New("new saga: store: missing")
	}
	d = d.withDefaults()
	if err := errors.Join(d.validate(), d.keeps(st), jsontree.CheckRoundTripOfType(reflect.TypeFor[T]())); err != nil {
		return nil, fmt.Errorf("new saga: %w", err)
	}
	return &Saga[T]{definition: d.untyped(), store: st, fingerprint: d.Fingerprint, keys: roles.Of(st).Bounds().Encryption}, nil
}

// Instance is one run of a saga.
type Instance[T any] struct {
	// ID names the instance, in logs and for operators.
	ID dedup.ClaimID
	// Status is the current status, and Step the step that is running or being compensated.
	Status store.SagaStatus
	Step   string
	// Data is the saga's data after the last successful step.
	Data T
	// Reason is the text of the last failure, for operators.
	Reason string
	// Joined reports whether Start found an existing instance instead of creating one.
	Joined bool
}

// ErrKeyReused is returned when a key has already started the saga with different data. It is [dedup.ErrKeyReused], marked as permanent.
var ErrKeyReused = dedup.ErrKeyReused

// Start starts an instance with data, under a key that identifies the intent. If the key already has an instance,
// Start returns its current state instead, so Start is safe to retry.
//
// With the context of a consumer's handler, the instance starts only if the handler's transaction commits. Otherwise
// it has started when Start returns. Errors: [dedup.ErrInvalidKey], [ErrKeyReused], and those of the store.
//
// A new instance keeps the trace context of ctx and the handled message's correlation ID. Its steps run in that trace,
// in whichever process, and the messages that they append inherit both.
//
// The trace context and the correlation ID are stored in clear text, in the instance's log. A second Start does not
// change them. For a span of each step, see [RunnerConfig].Tracer.
//
// An instance that is started in a transaction of more than 5 s may wait another 10 s for its first step.
func (s *Saga[T]) Start(ctx context.Context, key dedup.Key, data T) (Instance[T], error) {
	instance, err := s.start(ctx, key, data)
	if err != nil {
		return instance, fmt.Errorf("start saga %s: %w", s.name, err)
	}
	return instance, nil
}

func (s *Saga[T]) start(ctx context.Context, key dedup.Key, data T) (none Instance[T], err error) {
	opening := store.SagaOpening{
		Saga: store.Consumer{Name: s.name, Retention: s.retention}, Definition: s.version, State: s.plan.begin(),
		Headers: s.headersOf(ctx), MaxDataBytes: s.maxBytes,
	}
	if opening.ID, opening.Key, err = s.identify(key); err != nil {
		return none, err
	}
	if opening.Data, err = encode(data, s.maxBytes); err != nil {
		return none, err
	}
	whole, err := digestOf(opening.Data)
	if err != nil {
		return none, err
	}
	if opening.Fingerprint = whole; len(s.fingerprint.Fields) > 0 {
		if opening.Fingerprint, err = s.fingerprint.FromJSON(opening.Data); err != nil {
			return none, fmt.Errorf("fingerprint: %w", err)
		}
	}
	var found *store.Saga
	if !rebuild.Mutes(ctx) {
		found, err = s.store.OpenSaga(ctx, opening)
	}
	switch {
	case err != nil:
		return none, err
	case found == nil:
		return Instance[T]{ID: opening.ID, Status: opening.State.Status, Step: opening.State.Step, Data: data}, nil
	case found.Fingerprint.Declared() && !found.Fingerprint.Equal(opening.Fingerprint) && !found.Fingerprint.Equal(whole):
		return none, dedup.Permanent(ErrKeyReused)
	}
	instance, err := s.typed(*found)
	instance.Joined = true
	return instance, err
}

// identify returns the instance's ID and the canonical key.
func (d *definition) identify(key dedup.Key) (dedup.ClaimID, dedup.Key, error) {
	key.At = time.Time{} // stable times only order the claims of messages
	key, err := key.Canonical()
	if err != nil {
		return dedup.ClaimID{}, key, err
	}
	id, err := dedup.NewSagaID(d.name, key)
	return id, key, err
}

func (s *Saga[T]) typed(found store.Saga) (Instance[T], error) {
	instance := Instance[T]{ID: found.ID, Status: found.Status, Step: found.Step, Reason: reasons.Opened(s.keys, found.Reason)}
	if found.Unreadable != nil {
		return instance, dedup.NotNow(found.Unreadable)
	}
	return instance, decode(found.Data, &instance.Data)
}

// Find returns the instance that key has started, or [store.ErrNoSaga].
func (s *Saga[T]) Find(ctx context.Context, key dedup.Key) (Instance[T], error) {
	found, err := s.stored(ctx, key)
	if err != nil {
		return Instance[T]{}, err
	}
	return s.typed(found)
}

func (s *Saga[T]) stored(ctx context.Context, key dedup.Key) (found store.Saga, err error) {
	id, _, err := s.identify(key)
	if err == nil {
		found, err = s.store.FindSaga(ctx, id)
	}
	if err != nil {
		return found, fmt.Errorf("find saga %s: %w", s.name, err)
	}
	return found, nil
}

// Wait polls the instance that key has started, and returns it once it has ended or is parked. If ctx ends first, Wait
// returns the context's error. Use it to answer a waiting client; the saga runs without it. Within the transaction that starts
// the instance, the error wraps [store.ErrNoSaga].
func (s *Saga[T]) Wait(ctx context.Context, key dedup.Key) (Instance[T], error) {
	pause := backoff.NewExponentialBackOff()
	pause.InitialInterval, pause.MaxInterval = 5*time.Millisecond, 250*time.Millisecond
	for {
		found, err := s.stored(ctx, key) // its data may be large, and is decoded only once
		switch {
		case errors.Is(err, store.ErrNoSaga):
			return Instance[T]{}, fmt.Errorf("%w; one that a handler or an endpoint starts can be awaited only after that has committed", err)
		case err != nil:
			return Instance[T]{}, err
		case found.Status.Ended() || found.Status.Parked():
			return s.typed(found)
		}
		if !deadline.Sleep(ctx, pause.NextBackOff()) {
			instance, _ := s.typed(found)
			return instance, fmt.Errorf("wait for saga %s: %w", s.name, ctx.Err())
		}
	}
}
