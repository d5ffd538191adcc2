package sqlqueue_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/outbox"
)

func setupStream(t *testing.T) *bed {
	t.Helper()
	t.Parallel()
	b := setup(t, true)
	b.make("orders")
	return b
}

// publishKeyed stores messages with UUIDs like "a1", as the outbox does for the ordering key "a".
func (b *bed) publishKeyed(ids ...string) {
	b.t.Helper()
	b.exec(`INSERT INTO `+b.in("watermill_orders")+` (uuid, payload, metadata, transaction_id)
SELECT id, '{}', json_build_object($2::text, left(id, 1)), pg_current_xact_id() FROM unnest($1::text[]) AS id`, ids, outbox.MetadataKey)
}

func withLanes(config *sqlqueue.Config) { config.Batch, config.Concurrency, config.Buffer = 1, 4, 8 }

func (b *bed) listen(sub message.Subscriber) <-chan *message.Message {
	b.t.Helper()
	messages, err := sub.Subscribe(b.t.Context(), "orders")
	require.NoError(b.t, err)
	return messages
}

// expect takes the next messages, which must have these UUIDs, in any order.
func (b *bed) expect(messages <-chan *message.Message, ids ...string) map[string]*message.Message {
	b.t.Helper()
	taken := make(map[string]*message.Message)
	for range ids {
		select {
		case msg := <-messages:
			require.Contains(b.t, ids, msg.UUID)
			taken[msg.UUID] = msg
		case <-time.After(patience):
			require.Fail(b.t, "no message came", "%v", ids)
		}
	}
	require.Len(b.t, taken, len(ids))
	return taken
}

// ackInTurn acks the next messages, which must have these UUIDs.
func (b *bed) ackInTurn(messages <-chan *message.Message, ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		b.expect(messages, id)[id].Ack()
	}
}

func (b *bed) leaves(open int) {
	b.t.Helper()
	require.Eventually(b.t, func() bool { return b.open() == open }, patience, 10*time.Millisecond)
}

func TestLanes_OnlyTheFloorIsSaved(t *testing.T) {
	b := setupStream(t)
	b.publishKeyed("a1", "b1", "c1", "b2")
	sub := b.subscriber(withLanes, func(config *sqlqueue.Config) { config.NackDelay, config.Lease = time.Hour, time.Hour })
	first := b.expect(b.listen(sub), "a1", "b1", "c1")
	first["c1"].Ack()
	first["a1"].Ack()
	first["b1"].Nack()
	b.leaves(3)
	require.NoError(t, sub.Close())
	require.Equal(t, 3, b.open())

	messages := b.listen(b.subscriber(withLanes)) // and waits for no lease
	for _, msg := range b.expect(messages, "b1", "c1") {
		msg.Ack()
	}
	b.ackInTurn(messages, "b2")
	b.settled()
}

func TestLanes_ConcurrencyAloneKeepsTheOrderOfAStream(t *testing.T) {
	b := setupStream(t)
	b.publishKeyed("a1", "b1", "c1")
	messages := b.listen(b.subscriber(func(config *sqlqueue.Config) { config.Concurrency = 4 }))
	b.expect(messages, "a1")["a1"].Nack()
	b.ackInTurn(messages, "a1", "b1", "c1")
}

func TestLanes_FullWindowStopsReadingButNotTheLease(t *testing.T) {
	b := setupStream(t)
	b.publishKeyed("a1", "a2", "b1")
	messages := b.listen(b.subscriber(withLanes, func(config *sqlqueue.Config) { config.Buffer = 2 }))
	running := b.expect(messages, "a1")["a1"]
	first := b.leasedUntil()
	require.Eventually(t, func() bool { return b.leasedUntil().After(first) }, patience, 10*time.Millisecond)
	require.Empty(t, messages)
	running.Nack()
	b.ackInTurn(messages, "a1")
	for _, msg := range b.expect(messages, "a2", "b1") {
		msg.Ack()
	}
	b.settled()
}

func TestLanes_WindowPassesAWaitingKeyOnlyForAConsumer(t *testing.T) {
	b := setupStream(t)
	b.publish(0, 100)
	release := make(chan struct{})
	b.route(b.subscriber(withLanes), b.billing().Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if msg.UUID == "order-0" {
			<-release
		}
		return note(msg)
	}))
	require.Eventually(t, func() bool { return len(b.noted()) >= 80 }, patience, 10*time.Millisecond) // its worker may have taken a few more
	require.Equal(t, 100, b.open())
	close(release)
	b.settled()
	require.ElementsMatch(t, numbered(100), b.noted())
}

func TestLanes_StartAgainFromAPositionThatWasMoved(t *testing.T) {
	b := setupStream(t)
	b.publishKeyed("a1", "a2", "a3")
	messages := b.listen(b.subscriber(withLanes, func(config *sqlqueue.Config) { config.Lease = time.Hour })) // no renewal notices it
	b.ackInTurn(messages, "a1", "a2")
	late := b.expect(messages, "a3")["a3"]
	b.leaves(1)
	b.exec(`UPDATE ` + b.in("watermill_offsets_orders") + ` SET offset_acked = 0, last_processed_transaction_id = '0'`)
	again := b.expect(messages, "a1")["a1"]
	late.Ack()
	again.Ack()
	b.leaves(2)
	b.ackInTurn(messages, "a2", "a3")
	b.settled()
}

// As after a failover to a replica that lagged.
func TestLanes_RowsThatReplaceLostOnesAreRead(t *testing.T) {
	b := setupStream(t)
	b.publishKeyed("a1", "b1")
	messages := b.listen(b.subscriber(withLanes))
	first := b.expect(messages, "a1", "b1")
	b.exec(`UPDATE ` + b.in("watermill_orders") + ` SET uuid = 'b2' WHERE uuid = 'b1'`)
	for _, taken := range []map[string]*message.Message{b.expect(messages, "a1", "b2"), first} {
		for _, msg := range taken {
			msg.Ack()
		}
	}
	b.settled()
}

func TestLanes_AreRefusedOnAQueue(t *testing.T) {
	t.Parallel()
	b := setup(t, false)
	b.make("orders")
	_, err := b.subscriber(func(config *sqlqueue.Config) {
		config.OrderingKey = func(msg *message.Message) string { return msg.UUID }
	}).Subscribe(t.Context(), "orders")
	require.ErrorContains(t, err, "OrderingKey: "+b.in("watermill_orders")+" is a queue")
	_, err = b.subscriber(withLanes).Subscribe(t.Context(), "orders")
	require.ErrorContains(t, err, "Buffer: "+b.in("watermill_orders")+" is a queue")
}

func TestLanes_BufferMustHoldABatch(t *testing.T) {
	t.Parallel()
	for buffer, want := range map[int]string{-1: "Buffer: -1 is negative", 9: "Buffer: 9 is below Batch 10"} {
		_, err := sqlqueue.NewSubscriber(sqlqueue.Config{Batch: 10, Buffer: buffer})
		require.ErrorContains(t, err, want)
	}
}

func TestLanes_AFloorWhoseCommitFailsIsSavedAgain(t *testing.T) {
	b := setupStream(t)
	b.publishKeyed("a1")
	first := b.expect(b.listen(b.subscriber(withLanes)), "a1")["a1"]
	b.exec(`CREATE SEQUENCE ` + b.in("saves") + `;
CREATE FUNCTION ` + b.in("refuse") + `() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN IF NEW.offset_acked > 0 AND nextval('` + b.in("saves") + `') = 1 THEN RAISE 'the first save fails'; END IF; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER refuse AFTER UPDATE ON ` + b.in("watermill_offsets_orders") + ` INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ` + b.in("refuse") + `()`)
	first.Ack()
	b.leaves(0)
}
