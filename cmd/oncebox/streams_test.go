package main

import (
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func (b *bed) causeInStream() cause {
	var open pgx.Tx
	return cause{triage.HeldStream, func() {
		b.changeDeferred(`CREATE TABLE oncebox.watermill_offsets_orders ();
CREATE TABLE oncebox.watermill_orders ("offset" bigserial, created_at timestamptz, transaction_id xid8 DEFAULT pg_current_xact_id())`)
		var err error
		open, err = b.db.Pool.BeginTx(b.t.Context(), pgx.TxOptions{BeginQuery: `BEGIN; SELECT pg_current_xact_id()`})
		require.NoError(b.t, err)
		b.t.Cleanup(func() { _ = open.Rollback(b.t.Context()) })
		b.changeDeferred(`INSERT INTO oncebox.watermill_orders (created_at) VALUES (now() - interval '2 minutes')`)
	}, func() { require.NoError(b.t, open.Rollback(b.t.Context())) }}
}

func (b *bed) causeInGroup() cause {
	return cause{triage.UnreadStream, func() {
		b.changeDeferred(`DROP TABLE oncebox.watermill_offsets_orders;
CREATE TABLE oncebox.watermill_offsets_orders AS SELECT 'auditing' AS consumer_group, 0::bigint AS offset_acked, '0'::xid8 AS last_processed_transaction_id;
UPDATE oncebox.watermill_orders SET created_at = now() - interval '3 days'`)
		_, err := b.ExpireStreams(b.t.Context(), store.ExpiryOrder{After: 24 * time.Hour})
		require.NoError(b.t, err)
	}, nil}
}
