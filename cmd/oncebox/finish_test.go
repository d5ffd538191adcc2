package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// loseAnswer has the till pay without learning of it, and returns an export that shows the payment.
func (b *till) loseAnswer() (reconcile []string) {
	b.t.Helper()
	b.deliver("u1")
	export := fakeprovider.StripeEvents([]fakeprovider.Charge{{ID: "ch_1", Key: b.keys["/u1"][0]}})
	return []string{"reconcile", "--provider", "stripe-v1", "--export", exportFile(b.t, export), "--why", "the export"}
}

func (b *till) stateOfLost() (id dedup.ClaimID, state string, version int64) {
	b.t.Helper()
	record, err := b.FindRecord(b.t.Context(), claimOn(b.t, "u1").ID)
	require.NoError(b.t, err)
	return record.ClaimID, cli.StateOf(record), record.Record.LockVersion
}

func TestReconcile_FinishLeavesAloneWhatApplyHasCompleted(t *testing.T) {
	b := openTill(t)
	reconcile := b.loseAnswer()
	b.do(0, append(reconcile, "--apply")...)
	_, _, before := b.stateOfLost()
	b.do(0, append(reconcile, "--finish")...)
	_, state, after := b.stateOfLost()
	require.Equal(t, []any{"completed", before}, []any{state, after}, "it may have been booked by hand")
}

func TestReconcile_FinishChangesNothingInADryRun(t *testing.T) {
	b := openTill(t)
	reconcile := b.loseAnswer()
	out, _ := b.do(cli.StatusFound, append(reconcile, "--finish", "--dry-run")...)
	require.Contains(t, out, "finished")
	_, state, _ := b.stateOfLost()
	require.Equal(t, "unresolved", state)

	b.do(0, append(reconcile, "--finish")...)
	_, state, _ = b.stateOfLost()
	require.Equal(t, "released", state)
}

func TestReconcile_BeyondTheWindowAPaymentIsListedUntilItIsBooked(t *testing.T) {
	b := openTill(t)
	reconcile := b.loseAnswer()
	_, err := b.db.Pool.Exec(t.Context(), `UPDATE `+b.db.Schema+`.provider_key SET first_at = first_at - interval '25 hours'`)
	require.NoError(t, err)
	for range 2 {
		out, _ := b.do(cli.StatusFound, append(reconcile, "--finish", "--since", "48h")...)
		require.Contains(t, out, "unbooked")
		out, _ = b.do(cli.StatusFound, "stuck")
		require.Contains(t, out, "paid, not booked")
	}
	listed, _ := b.do(0, "records", "list")
	require.Contains(t, listed, "paid, not booked")
	id, state, version := b.stateOfLost()
	require.Equal(t, "unresolved", state)
	b.do(0, "records", "complete", id.String(), "--expect-version", fmt.Sprint(version), "--why", "booked")
	_, out, _ := execute(t, "", "stuck", "--schema", b.db.Schema)
	require.NotContains(t, out, "paid, not booked")
}

func TestReconcile_FinishKeepsExplanationsInTheDatabase(t *testing.T) {
	b := afterRestore(t, []string{"charge"}, "new")
	export := accounting + b.row("kept", "charge", "Settled") + "psp-9,order 17,Settled\n"
	finish := []string{"reconcile", "--provider", "adyen", "--export", exportFile(t, export), "--finish", "--why", "a sale at the counter"}
	_, said := b.do(cli.StatusFound, append(finish, releasing()...)...)
	require.Contains(t, said, "such as psp-9")
	b.do(0, append(finish, "--explained", exportFile(t, "psp-9\n"))...)
	out, _ := b.do(0, "trail")
	require.Contains(t, out, "a sale at the counter")
	out, _ = b.do(0, append(finish, releasing()...)...)
	require.Contains(t, out, "lacking")
}
