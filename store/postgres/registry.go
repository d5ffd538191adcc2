package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/store"
)

// registry remembers the consumers that this process has registered.
type registry struct {
	vetted atomic.Bool     // the database has passed; see vet
	room   atomic.Int32    // see MaxBatch; 0 until it has passed
	narrow atomic.Bool     // see refusesCharacters
	offer  namespace.Offer // for new consumers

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

func newRegistry() *registry { return &registry{known: make(map[store.Consumer]*registered)} }

// get returns nil for a consumer that is not registered.
func (r *registry) get(consumer store.Consumer) *registered {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.known[consumer]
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

func (r *registry) registerArgs(consumer store.Consumer) []any {
	return append(consumerArgs(consumer), r.offer.Name)
}

// register returns the consumer with its number, which it gets when it is new. The registered retention
// is the longest that any process has asked for. It costs a few round trips the first time, in
// transactions of its own, and the first consumer a few more; see vet.
func (l *ledger) register(ctx context.Context, consumer store.Consumer) (*registered, error) {
	if found := l.consumers.get(consumer); found != nil {
		return found, unavailable("register consumer", l.vet(ctx, found.id))
	}
	if consumer.Name == "" || len(consumer.Name) > 128 {
		return nil, fmt.Errorf("register consumer: Name: %d bytes, want 1 to 128", len(consumer.Name))
	}
	if consumer.Retention <= 0 {
		return nil, fmt.Errorf("register consumer: Retention: %v is not positive", consumer.Retention)
	}
	var id int16
	var namespace string
	err := l.source.query(ctx, func(s session) error { return s.row(ctx, l.sql.findConsumer, consumerArgs(consumer), &id, &namespace) })
	if errors.Is(err, errNoRows) {
		err = l.source.transaction(ctx, func(s session) error {
			return s.row(ctx, l.sql.registerConsumer, l.consumers.registerArgs(consumer), &id, &namespace)
		})
	}
	if err == nil {
		err = l.vet(ctx, id)
	}
	if err != nil {
		return nil, unavailable("register consumer", err)
	}
	return l.consumers.put(ctx, consumer, id, namespace), nil
}
