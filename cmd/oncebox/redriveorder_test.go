package main

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// The letter that was tried is kept back for JetStream. The other is old enough to go at once, and must not.
func TestRedrive_KeepsTheOrderAfterOneWasTriedAndFailedAgain(t *testing.T) {
	b := setup(t)
	fail := func(id string, metadata map[string]string) {
		metadata["nats_stream"] = "ORDERS"
		require.NoError(t, b.Quarantine(t.Context(), store.DeadLetter{
			Consumer: billing, Class: dedup.ClassInvalidKey, Topic: "orders", MessageID: id, Metadata: metadata,
		}))
	}
	fail("first", map[string]string{})
	fail("second", map[string]string{})
	b.changeDeferred(`UPDATE oncebox.dead_letter SET first_at = first_at - interval '1 hour', last_at = last_at - interval '1 hour'`)
	b.do(0, "dead", "redrive", "--consumer", "billing", "--anyway", "--why", "try one", "--limit", "1")
	var sent map[string]string
	require.NoError(t, b.db.Pool.QueryRow(t.Context(), `SELECT headers FROM `+b.db.Schema+`.outbox WHERE message_id = 'first'`).Scan(&sent))
	fail("first", sent)

	b.do(0, "dead", "redrive", "--consumer", "billing", "--anyway", "--why", "fixed")
	rows, err := b.db.Pool.Query(t.Context(), `SELECT message_id FROM `+b.db.Schema+`.outbox_delayed ORDER BY due_at`)
	require.NoError(t, err)
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.Equal(t, []string{"first", "second"}, ids)
}
