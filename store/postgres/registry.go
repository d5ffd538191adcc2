package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/store"
)

// registry remembers the consumers that this process has registered.
type registry struct {
	find, insert string // statements
	vet          func(ctx context.Context, consumer int16) error
	offer        namespace.Offer // for new consumers

	mu    sync.RWMutex // guards the rest
	known map[store.Consumer]*registered
}

// registered is a consumer with its smallint ID.
type registered struct {
	id         int16
	duplicates share
	streak     streak
	use        use
}

// known returns nil for a consumer that this process has not registered.
func (d *database) known(consumer store.Consumer) *registered {
	d.consumers.mu.RLock()
	defer d.consumers.mu.RUnlock()
	return d.consumers.known[consumer]
}

func (r *registry) put(ctx context.Context, consumer store.Consumer, id int16, namespace string) *registered {
	if r.offer.Tell != nil && !consumer.Shadow {
		r.offer.Tell(ctx, consumer.Name, namespace)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[consumer] == nil {
		r.known[consumer] = &registered{id: id, use: use{namespace: namespace}}
		r.known[consumer].use.trusted.Store(consumer.Shadow) // an observed handler need not be changed yet
	}
	return r.known[consumer]
}

// findConsumer runs first: a conflicting INSERT would use up a smallint ID each time a process starts.
const findConsumer = `
SELECT id, ` + ownNamespace + `
FROM oncebox.consumer
WHERE name = $1 AND shadow = $2 AND retention >= make_interval(secs => $3)`

// registerConsumer passes the namespace of a new row by the setting that the column's default reads.
const registerConsumer = `
INSERT INTO oncebox.consumer (name, shadow, retention)
SELECT $1::text, $2::boolean, make_interval(secs => $3)
FROM set_config('oncebox_new.namespace', $4, true)
ON CONFLICT ON CONSTRAINT consumer_once
DO UPDATE SET retention = greatest(consumer.retention, excluded.retention)
RETURNING id, ` + ownNamespace

func consumerArgs(consumer store.Consumer) []any {
	return []any{consumer.Name, consumer.Shadow, seconds(consumer.Retention)}
}

// registerCall registers a consumer in a transaction of the caller's. The process does not remember that.
func (d *database) registerCall(consumer store.Consumer) call {
	return call{d.consumers.insert, append(consumerArgs(consumer), d.consumers.offer.Name), skipRow}
}

// register returns the consumer with its number, which it gets when it is new. The registered retention
// is the longest that any process has asked for. It costs a few round trips the first time, in
// transactions of its own, and the first consumer a few more, in which the database is vetted.
func (d *database) register(ctx context.Context, consumer store.Consumer) (*registered, error) {
	if found := d.known(consumer); found != nil {
		return found, unavailable("register consumer", d.consumers.vet(ctx, found.id))
	}
	if consumer.Name == "" || len(consumer.Name) > 128 {
		return nil, fmt.Errorf("register consumer: Name: %d bytes, want 1 to 128", len(consumer.Name))
	}
	if consumer.Retention <= 0 {
		return nil, fmt.Errorf("register consumer: Retention: %v is not positive", consumer.Retention)
	}
	var id int16
	var namespace string
	err := d.query(ctx, func(s session) error { return s.row(ctx, d.consumers.find, consumerArgs(consumer), &id, &namespace) })
	if errors.Is(err, errNoRows) {
		err = d.transaction(ctx, func(s session) error {
			insert := d.registerCall(consumer)
			return s.row(ctx, insert.sql, insert.args, &id, &namespace)
		})
	}
	if err == nil {
		err = d.consumers.vet(ctx, id)
	}
	if err != nil {
		return nil, unavailable("register consumer", err)
	}
	return d.consumers.put(ctx, consumer, id, namespace), nil
}

// recognise looks up a consumer that is new to this process. It uses the handler's connection, since
// all others in the pool may be held by handlers that would be waiting here too.
func (d *database) recognise(ctx context.Context, on session, consumer store.Consumer) error {
	if d.known(consumer) != nil {
		return nil
	}
	var id int16
	var namespace string
	err := on.row(ctx, d.consumers.find, consumerArgs(consumer), &id, &namespace)
	if errors.Is(err, errNoRows) {
		return nil // it gets registered on another connection; only the very first process gets here
	}
	if err == nil {
		d.consumers.put(ctx, consumer, id, namespace)
	}
	return err
}

// checkAnyClaim checks what transactional and leased claims have in common.
func checkAnyClaim(claim store.Claim) error {
	if claim.ID.IsZero() {
		return errors.New("claim: ID: missing")
	}
	if claim.Wait < 0 {
		return fmt.Errorf("claim: Wait: %v is negative", claim.Wait)
	}
	return nil
}
