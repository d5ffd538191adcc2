package sqlqueue_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
)

// readFrom acks count messages, and returns their UUIDs.
func (b *bed) readFrom(messages <-chan *message.Message, count int) (ids []string) {
	b.t.Helper()
	for range count {
		select {
		case msg := <-messages:
			ids = append(ids, msg.UUID)
			msg.Ack()
		case <-time.After(patience):
			require.FailNow(b.t, "a message is missing", "after %v", ids)
		}
	}
	return ids
}

// read lets a group read count messages, and stop.
func (b *bed) read(group string, count int) []string {
	b.t.Helper()
	sub := b.subscriber(func(config *sqlqueue.Config) { config.Group, config.Batch = group, 1 })
	messages, err := sub.Subscribe(b.t.Context(), "orders")
	require.NoError(b.t, err)
	defer func() { require.NoError(b.t, sub.Close()) }()
	return b.readFrom(messages, count)
}

// restore leaves the rows as a dump brings them from a cluster that was further by some transactions.
func (b *bed) restore(further int64) {
	b.t.Helper()
	b.exec(`
WITH shift AS (SELECT $1 + pg_current_xact_id()::text::bigint - min(transaction_id)::text::bigint AS by FROM `+b.in("watermill_orders")+`),
moved AS (UPDATE `+b.in("watermill_orders")+` SET transaction_id = (transaction_id::text::bigint + by)::text::xid8 FROM shift)
UPDATE `+b.in("watermill_offsets_orders")+` SET last_processed_transaction_id = (last_processed_transaction_id::text::bigint + by)::text::xid8
FROM shift WHERE offset_acked > 0`, further)
}

func (b *bed) renumber() {
	b.t.Helper()
	script, err := os.ReadFile("../../docs/operations/renumber-stream.sql")
	require.NoError(b.t, err)
	b.exec(strings.NewReplacer(":messages", b.in("watermill_orders"), ":offsets", b.in("watermill_offsets_orders")).Replace(string(script)))
}

func (b *bed) refused(group string) {
	b.t.Helper()
	_, err := b.subscriber(func(config *sqlqueue.Config) { config.Group = group }).Subscribe(b.t.Context(), "orders")
	require.ErrorIs(b.t, err, sqlqueue.ErrRestored)
	require.ErrorContains(b.t, err, "renumber-stream.sql")
}

func TestStream_OneFromAnotherClusterIsRefusedUntilItIsRenumbered(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	b.make("orders")
	b.publish(0, 2)
	b.read("billing", 2)
	b.read("mails", 0)
	for round, further := range []int64{1_000_000, 1 << 33} {
		next := 2 + 3*round
		b.publish(next, 1) // waits
		b.restore(further)
		b.publish(next+1, 1)
		b.refused("billing")
		b.refused("mails")
		b.renumber()
		b.publish(next+2, 1)
		b.renumber() // changes nothing now
		require.Equal(t, numbered(next + 3)[next:], b.read("billing", 3))
	}
	require.Equal(t, numbered(8), b.read("mails", 8))
	require.Equal(t, numbered(8), b.read("new", 8))
}

func TestStream_APositionFromAnotherClusterIsRefusedAlsoWhenThisOneHasCaughtUp(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	b.make("orders")
	b.publish(0, 1)
	b.read("billing", 1)
	b.restore(200)
	b.publish(1, 1) // before the position
	for range 200 {
		b.exec(`SELECT pg_current_xact_id()`)
	}
	b.publish(2, 1)
	b.refused("billing")
	b.renumber()
	require.Equal(t, numbered(3)[1:], b.read("billing", 2))
}

func TestStream_ARunningSubscriptionSaysThatItWasRestoredAndGoesOnAfterTheRepair(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	said := b.overhear()
	b.make("orders")
	messages, err := b.subscriber(func(config *sqlqueue.Config) { config.Logger, config.Batch = said, 1 }).Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	b.publish(0, 1)
	b.readFrom(messages, 1)
	b.settled()
	b.restore(1_000_000)
	b.publish(1, 1)
	require.Contains(t, <-said, "Stream was restored")
	b.renumber()
	require.Equal(t, []string{"order-1"}, b.readFrom(messages, 1))
	b.settled()
}

func TestStream_AnAckFromBeforeTheRenumberingSkipsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	b.make("orders")
	b.publish(0, 1)
	messages, err := b.subscriber(func(config *sqlqueue.Config) { config.Batch = 1 }).Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	inFlight := <-messages
	b.exec(`INSERT INTO ` + b.in("watermill_orders") + ` (uuid, transaction_id) VALUES ('copied', '9000000000')`)
	b.renumber()
	inFlight.Ack()
	require.Equal(t, []string{"order-0", "copied"}, b.readFrom(messages, 2))
}

func TestStream_RenumberingKeepsWhatAnOpenTransactionPublishesLater(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	b.make("orders")
	b.publish(0, 1)
	b.read("billing", 1)
	b.restore(1_000_000)
	tx, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `SELECT pg_current_xact_id()`)
	require.NoError(t, err)
	b.renumber()
	_, err = tx.Exec(t.Context(), `INSERT INTO `+b.in("watermill_orders")+` (uuid, transaction_id) VALUES ('slow', pg_current_xact_id())`)
	require.NoError(t, err)
	require.NoError(t, tx.Commit(t.Context()))
	require.Equal(t, []string{"slow"}, b.read("billing", 1))
}

func TestStream_AnAckOfARowThatTheServerHasLostSkipsNothing(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 4} {
		for name, failOver := range map[string]string{
			"its place is empty":        `DELETE FROM {messages} WHERE uuid = 'order-0'`,
			"another row has its place": `UPDATE {messages} SET uuid = 'another' WHERE uuid = 'order-0'`,
		} {
			t.Run(fmt.Sprint(name, " with a concurrency of ", concurrency), func(t *testing.T) {
				t.Parallel()
				b := setup(t, true)
				b.make("orders")
				var earlier string
				require.NoError(t, b.db.Pool.QueryRow(t.Context(), `SELECT pg_current_xact_id()::text`).Scan(&earlier))
				b.publish(0, 1)
				messages, err := b.subscriber(func(config *sqlqueue.Config) { config.Batch, config.Concurrency = 1, concurrency }).Subscribe(t.Context(), "orders")
				require.NoError(t, err)
				inFlight := <-messages
				b.exec(strings.ReplaceAll(`WITH lost AS (`+failOver+`) INSERT INTO {messages} (uuid, transaction_id) VALUES ('new', $1::text::xid8)`,
					"{messages}", b.in("watermill_orders")), earlier)
				inFlight.Ack()
				require.Equal(t, []string{"new"}, b.readFrom(messages, 1))
			})
		}
	}
}
