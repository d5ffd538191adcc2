package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/store"
)

// registry remembers the consumers that this process has registered.
type registry struct {
	vetted atomic.Bool  // the database has passed; see vet
	room   atomic.Int32 // see MaxBatch; 0 until it has passed
	narrow atomic.Bool  // see refusesCharacters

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

func (r *registry) put(consumer store.Consumer, id int16) *registered {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[consumer] == nil {
		r.known[consumer] = &registered{id: id}
		r.known[consumer].use.trusted.Store(consumer.Shadow) // an observed handler need not be changed yet
	}
	return r.known[consumer]
}

// findConsumer runs first: a conflicting INSERT would use up a smallint ID each time a process starts.
const findConsumer = `
SELECT id
FROM oncebox.consumer
WHERE name = $1 AND shadow = $2 AND retention >= make_interval(secs => $3)`

const registerConsumer = `
INSERT INTO oncebox.consumer (name, shadow, retention)
VALUES ($1, $2, make_interval(secs => $3))
ON CONFLICT ON CONSTRAINT consumer_once
DO UPDATE SET retention = greatest(consumer.retention, excluded.retention)
RETURNING id`

func consumerArgs(consumer store.Consumer) []any {
	return []any{consumer.Name, consumer.Shadow, seconds(consumer.Retention)}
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
	args := consumerArgs(consumer)
	var id int16
	err := l.source.query(ctx, func(s session) error { return s.row(ctx, l.sql.findConsumer, args, &id) })
	if errors.Is(err, errNoRows) {
		err = l.source.transaction(ctx, func(s session) error { return s.row(ctx, l.sql.registerConsumer, args, &id) })
	}
	if err == nil {
		err = l.vet(ctx, id)
	}
	if err != nil {
		return nil, unavailable("register consumer", err)
	}
	return l.consumers.put(consumer, id), nil
}
