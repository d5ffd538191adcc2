package db

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/store"
)

// registry remembers the consumers that this process has registered.
type registry struct {
	find, insert string // statements
	vet          func(ctx context.Context, consumer int16) error
	offer        namespace.Offer // for new consumers

	mu    sync.RWMutex // guards the rest
	known map[store.Consumer]*Registered
	begun map[store.Consumer]chan struct{} // closed when the first of concurrent registrations has ended
}

// Registered is a consumer with its smallint ID.
type Registered struct {
	ID         int16
	Duplicates share
	Streak     streak
	Use        TxUse
}

// Known returns nil for a consumer that this process has not registered.
func (d *DB) Known(consumer store.Consumer) *Registered {
	d.consumers.mu.RLock()
	defer d.consumers.mu.RUnlock()
	return d.consumers.known[consumer]
}

func (r *registry) put(ctx context.Context, consumer store.Consumer, id int16, namespace string) *Registered {
	if r.offer.Tell != nil && !consumer.Shadow {
		r.offer.Tell(ctx, consumer.Name, namespace)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[consumer] == nil {
		r.known[consumer] = &Registered{ID: id, Use: TxUse{Namespace: namespace}}
		r.known[consumer].Use.Trusted.Store(consumer.Shadow) // an observed handler need not be changed yet
	}
	return r.known[consumer]
}

// findConsumer runs first: a conflicting INSERT would use up a smallint ID each time a process starts.
const findConsumer = `
SELECT id, ` + OwnNamespace + `
FROM oncebox.consumer
WHERE name = $1 AND shadow = $2 AND retention >= make_interval(secs => $3)`

// registerConsumer passes the namespace of a new row by the setting that the column's default reads.
const registerConsumer = `
INSERT INTO oncebox.consumer (name, shadow, retention)
SELECT $1::text, $2::boolean, make_interval(secs => $3)
FROM set_config('oncebox_new.namespace', $4, true)
ON CONFLICT ON CONSTRAINT consumer_once
DO UPDATE SET retention = greatest(consumer.retention, excluded.retention)
RETURNING id, ` + OwnNamespace

// ConsumerArgs are a consumer as columns: name, shadow, and retention in seconds.
func ConsumerArgs(consumer store.Consumer) []any {
	return []any{consumer.Name, consumer.Shadow, Seconds(consumer.Retention)}
}

// RegisterCall registers a consumer in a transaction of the caller's. The process does not remember that.
func (d *DB) RegisterCall(consumer store.Consumer) Call {
	return Call{SQL: d.consumers.insert, Args: append(ConsumerArgs(consumer), d.consumers.offer.Name), Each: SkipRow}
}

// Register returns the consumer with its number, which it gets when it is new. The registered retention
// is the longest that any process has asked for. It costs a few round trips the first time, in
// transactions of its own, and the first consumer a few more, in which the database is vetted.
func (d *DB) Register(ctx context.Context, consumer store.Consumer) (*Registered, error) {
	if found := d.Known(consumer); found != nil {
		return found, Unavailable("register consumer", d.consumers.vet(ctx, found.ID))
	}
	if consumer.Name == "" || len(consumer.Name) > 128 {
		return nil, fmt.Errorf("register consumer: Name: %d bytes, want 1 to 128", len(consumer.Name))
	}
	if consumer.Retention <= 0 {
		return nil, fmt.Errorf("register consumer: Retention: %v is not positive", consumer.Retention)
	}
	defer d.consumers.awaitFirst(ctx, consumer)()
	if found := d.Known(consumer); found != nil {
		return found, Unavailable("register consumer", d.consumers.vet(ctx, found.ID))
	}
	var id int16
	var namespace string
	err := d.Query(ctx, func(s Session) error { return s.Row(ctx, d.consumers.find, ConsumerArgs(consumer), &id, &namespace) })
	if errors.Is(err, ErrNoRows) {
		err = d.Transaction(ctx, func(s Session) error {
			insert := d.RegisterCall(consumer)
			return s.Row(ctx, insert.SQL, insert.Args, &id, &namespace)
		})
	}
	if err == nil {
		err = d.consumers.vet(ctx, id)
	}
	if err != nil {
		return nil, Unavailable("register consumer", err)
	}
	return d.consumers.put(ctx, consumer, id, namespace), nil
}

// firstPatience bounds the wait for another caller's registration, which may hang on a dead connection.
const firstPatience = 5 * time.Second

// awaitFirst lets one of concurrent callers go ahead, until it calls done. Otherwise each lane of a new consumer would use
// up a smallint ID, and each lane of any consumer would vet the database.
func (r *registry) awaitFirst(ctx context.Context, consumer store.Consumer) (done func()) {
	r.mu.Lock()
	ended, follows := r.begun[consumer]
	if !follows {
		ended = make(chan struct{})
		r.begun[consumer] = ended
	}
	r.mu.Unlock()
	if follows {
		select {
		case <-ended:
		case <-time.After(firstPatience):
		case <-ctx.Done():
		}
		return func() {}
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.begun, consumer)
		close(ended)
	}
}

// Recognise looks up a consumer that is new to this process. It uses the handler's connection, since
// all others in the pool may be held by handlers that would be waiting here too.
func (d *DB) Recognise(ctx context.Context, on Session, consumer store.Consumer) error {
	if d.Known(consumer) != nil {
		return nil
	}
	var id int16
	var namespace string
	err := on.Row(ctx, d.consumers.find, ConsumerArgs(consumer), &id, &namespace)
	if errors.Is(err, ErrNoRows) {
		return nil // it gets registered on another connection; only the very first process gets here
	}
	if err == nil {
		d.consumers.put(ctx, consumer, id, namespace)
	}
	return err
}

// CheckClaim checks what transactional and leased claims have in common.
func CheckClaim(claim store.Claim) error {
	if claim.ID.IsZero() {
		return errors.New("claim: ID: missing")
	}
	if claim.Wait < 0 {
		return fmt.Errorf("claim: Wait: %v is negative", claim.Wait)
	}
	return nil
}

// OwnNamespace is the namespace of the row called consumer. It is empty before migration 9.
const OwnNamespace = `coalesce(to_jsonb(consumer.*) ->> 'namespace', '')`

// TxUse counts the units of work that a consumer has committed, and those whose handler did not use the
// transaction: its writes are not protected then.
type TxUse struct {
	Units, Unused atomic.Int64

	// Trusted means that the handler has used a transaction, or has already been reported.
	Trusted atomic.Bool

	Namespace string // of the consumer; it is here because each unit with a claim has its use
}

// Counts returns both counts.
func (u *TxUse) Counts() (units, unused int64) { return u.Units.Load(), u.Unused.Load() }
