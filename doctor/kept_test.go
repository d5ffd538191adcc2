package doctor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/store"
)

func TestDoctor_FindsCleanUpThatDoesNotRun(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", nil)
	require.Empty(t, b.ownFindings(), "a store that is new needs none")
	b.later(2 * day)
	b.finds("never-swept", "claims")
	b.sweep()
	require.Empty(t, b.ownFindings())
	b.later(4 * day)
	b.finds("sweeper-stopped", "claims")
}

// send stores a message in the outbox.
func (b *bed) send() {
	b.Helper()
	id, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: "1"})
	require.NoError(b, err)
	unit, _, err := b.st.Begin(b.Context(), store.Claim{ID: id, Consumer: store.Consumer{Name: "billing", Retention: 15 * day}})
	require.NoError(b, err)
	require.NoError(b, b.st.Append(unit.Context(b.Context()), store.Message{Topic: "invoices"}))
	require.NoError(b, unit.Commit(b.Context()))
}

func TestDoctor_FindsAnOutboxThatNobodyPublishes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.send()
	require.Empty(t, b.ownFindings(), "a message that is new")
	b.later(time.Hour)
	b.finds("relay-missing", "")
	_, err := b.st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute})
	require.NoError(t, err)
	b.finds("relay-behind", "")
}

func TestDoctor_FindsAnOutboxThatWaitsForAReset(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.exec(`UPDATE ` + b.table("outbox_origin") + ` SET system_identifier = 1`)
	require.Empty(t, b.ownFindings(), "nobody uses it")
	b.send()
	b.later(time.Hour)
	b.finds("outbox-restored", "")
	require.NoError(t, b.st.ResetOutbox(t.Context(), store.Order{Who: "ada", Why: "restored"}))
	b.finds("relay-missing", "")
}

func TestDoctor_FindsAStreamWithTransactionIDsOfAnotherServer(t *testing.T) {
	t.Parallel()
	b := setup(t)
	messages, offsets := b.table("watermill_orders"), b.table("watermill_offsets_orders")
	b.exec(`CREATE TABLE ` + messages + ` AS SELECT 1 AS "offset", pg_current_xact_id() AS transaction_id`)
	b.exec(`CREATE TABLE ` + offsets + ` AS SELECT 1 AS offset_acked, transaction_id AS last_processed_transaction_id FROM ` + messages)
	require.Empty(t, b.ownFindings())
	b.exec(`UPDATE ` + messages + ` SET transaction_id = '9000000000'`)
	b.finds("stream-restored", b.db.Schema+".watermill_orders")
	b.exec(`DELETE FROM ` + messages)
	b.exec(`UPDATE ` + offsets + ` SET last_processed_transaction_id = (pg_current_xact_id()::text::bigint + 1)::text::xid8`)
	b.exec(`SELECT pg_current_xact_id()`) // the server catches up
	b.finds("stream-restored", b.db.Schema+".watermill_offsets_orders")
}

func TestDoctor_FindsMessagesThatWereGivenUp(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.exec(`INSERT INTO ` + b.table("outbox_parked") + ` (id, at, next_at, dead_at, attempts, bucket, message_id, topic, last_error, headers, payload)
		VALUES (1, now(), now(), now(), 10, 0, 'm', 'invoices', 'too large', '{}', '')`)
	b.finds("outbox-dead", "")
}

func TestDoctor_FindsRecordsThatNobodyKnowsTheEndOf(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id, err := dedup.NewClaimID("payments", dedup.Key{Scope: dedup.Global, ID: "1"})
	require.NoError(t, err)
	_, _, err = b.st.Take(t.Context(), store.RecordClaim{
		Claim: store.Claim{ID: id, Consumer: store.Consumer{Name: "payments", Retention: 15 * day}},
		Key:   dedup.Key{Scope: dedup.Global, ID: "1"}, Lease: time.Minute,
	})
	require.NoError(t, err)
	require.Empty(t, b.ownFindings(), "its owner is at work")
	b.later(time.Hour)
	b.finds("outcome-unknown", "payments")
}

func TestDoctor_FindsSagasThatWait(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("checkout", nil)
	b.exec(`INSERT INTO ` + b.table("saga") + ` (id, created_at, parked_at, changed_at, definition, generation, attempts, consumer,
			undoing, status, step, command, done, scope, saga_key, data)
		SELECT gen_random_uuid(), now(), now() - interval '2 hours', now(), 1, 1, 1, id, true, 'COMPENSATION_FAILED', 'pay', '', '[]', '*', '1', '{}'
		FROM ` + b.table("consumer"))
	b.finds("sagas-parked", "checkout")
}

func TestDoctor_FindsAnEffectAfterItsUndoing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	billing, step := b.billing(nil), letter.Step{Saga: "checkout", Name: "charge", Instance: dedup.ClaimID{1}}
	found := func(id string, reason error) (all []string) {
		b.handle(billing, func(context.Context, string) error { return dedup.Permanent(errors.New(step.Into(reason.Error()))) }, id)
		for _, one := range b.ownFindings() {
			if one.Rule == "effect-after-undoing" {
				all = append(all, one.Subject+": "+one.Found)
			}
		}
		return all
	}
	require.Empty(t, found("1", letter.ErrNeedless))
	require.Equal(t, []string{`billing: 1 step that took effect after its undoing (step charge of saga "checkout")`}, found("2", letter.ErrAfterUndoing))
}
