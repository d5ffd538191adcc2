package main

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func (b *bed) causeInGroup() cause {
	return cause{triage.UnreadStream, func() {
		b.changeDeferred(`CREATE TABLE oncebox.watermill_orders ("offset" bigserial, created_at timestamptz, transaction_id xid8 DEFAULT pg_current_xact_id());
CREATE TABLE oncebox.watermill_offsets_orders AS SELECT 'auditing' AS consumer_group, 0::bigint AS offset_acked, '0'::xid8 AS last_processed_transaction_id;
INSERT INTO oncebox.watermill_orders (created_at) VALUES (now() - interval '3 days')`)
		_, err := b.ExpireStreams(b.t.Context(), store.ExpiryOrder{After: 24 * time.Hour})
		require.NoError(b.t, err)
	}, nil}
}
