package e2e_test

import (
	"sync"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
)

// overtaken sees when a delivery comes while another one of its order is in work.
type overtaken struct {
	seen chan struct{} // closed then
	once sync.Once

	mu     sync.Mutex // guards inWork
	inWork map[string]int
}

func (o *overtaken) middleware(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		order := msg.Metadata.Get("order_id")
		o.count(order, 1)
		defer o.count(order, -1)
		return next(msg)
	}
}

func (o *overtaken) count(order string, change int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.inWork[order] += change; o.inWork[order] > 1 {
		o.once.Do(func() { close(o.seen) })
	}
}

// Each broker has its own reasons: a handler that outlives the partition that it is for, an ack
// deadline, a connection that is lost, a pending entry that another member claims.
func TestOnce_RedeliveredWhileTheHandlerWorks(t *testing.T) {
	onEachQueue(t, "a message that comes again while its handler works has one effect", func(q *queue) {
		orders := numbered(20)
		q.publish(orders...)
		redelivered := &overtaken{seen: make(chan struct{}), inWork: make(map[string]int)}
		started := make(chan struct{}, 1)
		slow := func(msg *message.Message) ([]*message.Message, error) {
			select {
			case started <- struct{}{}:
			default: // it runs more often than there are orders
			}
			if _, err := q.write(msg); err != nil {
				return nil, err
			}
			select {
			case <-redelivered.seen:
			case <-msg.Context().Done():
			}
			return nil, msg.Context().Err()
		}
		box := q.consumer(q.db.Pool, nil)
		stopFirst := q.route(box, slow, redelivered.middleware)
		<-started
		require.NoError(q.t, q.broker.Redeliver(q.t.Context(), q.topic))
		stopSecond := q.route(box, q.write, redelivered.middleware)
		await.Receive(q.t, patience, redelivered.seen, "nothing came again")
		q.settled()
		stopFirst()
		stopSecond()
		q.onceEach(orders...)
		require.Empty(q.t, q.letters())
	})
}
