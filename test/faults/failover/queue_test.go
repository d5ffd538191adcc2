package failover_test

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
)

// queue delivers orders to a handler, each again until it is acknowledged, as a broker does.
type queue struct {
	t       *testing.T
	handler message.HandlerFunc
	working sync.WaitGroup

	mu         sync.Mutex // guards the rest
	deliveries map[string]int
	acked      map[string]bool
	last       error // of a delivery
}

// deliver begins with the orders. The test waits for their end.
func (q *queue) deliver(orders ...string) {
	for _, order := range orders {
		q.working.Go(func() {
			for q.t.Context().Err() == nil {
				msg := message.NewMessage("message-"+order, []byte(`{}`))
				msg.Metadata.Set("order_id", order)
				msg.SetContext(q.t.Context())
				_, err := q.handler(msg)
				if q.note(order, err) {
					return
				}
			}
		})
	}
}

func (q *queue) note(order string, err error) (acked bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.deliveries[order]++
	if err == nil {
		q.acked[order] = true
	} else {
		q.last = err
	}
	return err == nil
}

// acknowledged are the orders that will not come again.
func (q *queue) acknowledged() map[string]bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return maps.Clone(q.acked)
}

// delivered reports whether each of the orders has come so often.
func (q *queue) delivered(times int, orders ...string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !slices.ContainsFunc(orders, func(one string) bool { return q.deliveries[one] < times })
}

// String tells what is left, for a test that fails.
func (q *queue) String() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return fmt.Sprintf("deliveries %v, acknowledged %v, last error: %v", q.deliveries, q.acked, q.last)
}

// deliverTo returns a queue in front of a handler. It ends with the test.
func deliverTo(t *testing.T, handler message.HandlerFunc) *queue {
	t.Helper()
	q := &queue{t: t, handler: handler, deliveries: make(map[string]int), acked: make(map[string]bool)}
	t.Cleanup(q.working.Wait)
	return q
}

// numbered are orders.
func numbered(name string, count int) []string {
	orders := make([]string, count)
	for i := range orders {
		orders[i] = fmt.Sprint(name, "-", i)
	}
	return orders
}

// onceEach is what a table holds in which each of the orders took effect once.
func onceEach(orders ...string) map[string]int {
	effects := make(map[string]int, len(orders))
	for _, one := range orders {
		effects[one] = 1
	}
	return effects
}
