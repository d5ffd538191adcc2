package sqlqueue_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
)

// eachOrder runs a test on a stream with and without lanes.
func eachOrder(t *testing.T, test func(b *bed, reads func(*sqlqueue.Config))) {
	t.Helper()
	t.Parallel()
	for name, reads := range map[string]func(*sqlqueue.Config){"whole": func(c *sqlqueue.Config) { c.Batch = 1 }, "lanes": withLanes} {
		t.Run(name, func(t *testing.T) {
			test(setupStream(t), reads)
		})
	}
}

// begin returns a transaction that has its ID.
func (b *bed) begin(in *pgtest.DB) pgx.Tx {
	tx, err := in.Pool.BeginTx(b.t.Context(), pgx.TxOptions{BeginQuery: `BEGIN; SELECT pg_current_xact_id()`})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	return tx
}

// commit is publishKeyed at the end of tx.
func (b *bed) commit(tx pgx.Tx, ids ...string) {
	_, err := tx.Exec(b.t.Context(), `INSERT INTO `+b.in("watermill_orders")+` (uuid, metadata, transaction_id)
SELECT id, json_build_object($2::text, left(id, 1)), pg_current_xact_id() FROM unnest($1::text[]) AS id`, ids, outbox.MetadataKey)
	require.NoError(b.t, err)
	require.NoError(b.t, tx.Commit(b.t.Context()))
}

// sitting starts a reader, which must get just these messages first, and stops it.
func (b *bed) sitting(reads func(*sqlqueue.Config), ids ...string) {
	b.t.Helper()
	sub := b.subscriber(reads)
	b.ackInTurn(b.listen(sub), ids...)
	require.NoError(b.t, sub.Close())
}

func TestStream_PassesOpenTransactionsAndReadsEachWhenItCommits(t *testing.T) {
	eachOrder(t, func(b *bed, reads func(*sqlqueue.Config)) {
		b.begin(pgtest.Alone(b.t)) // one of another database does not even hold the position
		b.publishKeyed("a1")
		first, second, undone := b.begin(b.db), b.begin(b.db), b.begin(b.db)
		b.publishKeyed("a2")
		messages := b.listen(b.subscriber(reads))
		b.ackInTurn(messages, "a1", "a2")
		b.commit(second, "a3")
		b.ackInTurn(messages, "a3")
		b.leaves(2)
		b.commit(first, "a4")
		b.publishKeyed("a5")
		b.ackInTurn(messages, "a4", "a5")
		b.leaves(2)
		require.NoError(b.t, undone.Rollback(b.t.Context()))
		b.settled()
	})
}

func TestStream_TheNextReaderRepeatsAndSkipsNothingOfALateTransaction(t *testing.T) {
	eachOrder(t, func(b *bed, reads func(*sqlqueue.Config)) {
		late := b.begin(b.db)
		b.publishKeyed("a-first")
		b.sitting(reads, "a-first")
		var many []string
		for i := range 250 {
			many = append(many, fmt.Sprint("a", i))
		}
		b.commit(late, many...)
		b.publishKeyed("a-last")
		b.sitting(reads, many[:130]...)
		b.sitting(reads, append(many[130:], "a-last")...)
		require.Zero(b.t, b.open())
	})
}

func TestStream_WhoeverWritesThePositionVoidsWhatWasReadBeyondIt(t *testing.T) {
	eachOrder(t, func(b *bed, reads func(*sqlqueue.Config)) {
		late := b.begin(b.db)
		b.publishKeyed("a2")
		b.sitting(reads, "a2")
		b.exec(`UPDATE ` + b.in("watermill_offsets_orders") + ` SET offset_acked = 0, last_processed_transaction_id = '0'`) // where it is
		b.sitting(reads, "a2")
		b.commit(late, "a1")
		b.restore(1_000_000)
		b.renumber()
		b.sitting(reads, "a1", "a2")
	})
}

func TestStream_ALockedTableIsLoggedAndKeepsNoConnection(t *testing.T) {
	eachOrder(t, func(b *bed, reads func(*sqlqueue.Config)) {
		said := make(lines, 100)
		messages := b.listen(b.subscriber(reads, func(c *sqlqueue.Config) { c.Logger = said }))
		locker := b.begin(b.db)
		_, err := locker.Exec(b.t.Context(), `LOCK TABLE `+b.in("watermill_orders"))
		require.NoError(b.t, err)
		require.Contains(b.t, <-said, "Table is locked")
		b.commit(locker, "a1")
		b.ackInTurn(messages, "a1")
	})
}
