package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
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

// begin declares the restore of a backup of this age.
func (b restoredBed) begin(age time.Duration) {
	b.t.Helper()
	b.do(0, "restore", "begin", "--backup", time.Now().Add(-age).Format(time.RFC3339), "--why", "restored")
}

// park leaves a record to the operator, and keeps its message.
func (b restoredBed) park(name string, lease store.RecordLease, reason string) {
	b.t.Helper()
	letter := store.DeadLetter{
		Consumer: billing, ClaimID: lease.ClaimID, Class: dedup.ClassIndeterminate, Reason: reason, Topic: "orders", MessageID: name, Payload: []byte("{}"),
	}
	require.NoError(b.t, b.SettleRecord(b.t.Context(), lease, store.Ending{Class: letter.Class, Reason: reason, Letter: &letter}, nil))
	b.names[lease.ClaimID.String()] = name
}

// hold parks a message that the restore has replayed.
func (b restoredBed) hold(name string) {
	b.t.Helper()
	b.park(name, b.own(name, time.Hour), parked.Restored(time.Now()))
}

func TestReconcile_FinishesWhatWasHeldBeforeTheRestoreWasBegunAgain(t *testing.T) {
	b := afterRestore(t, []string{"charge"})
	b.begin(10 * time.Minute)
	b.hold("paid")
	b.begin(10 * time.Minute)
	verdicts, _ := b.decide("--finish", 0, accounting+b.row("kept", "charge", "Settled")+b.row("paid", "charge", "Settled"))
	require.Equal(t, map[string]string{"paid": "finished!"}, verdicts)
}

func TestReconcile_FinishReleasesNothingByAnExportThatBeginsAfterTheBackup(t *testing.T) {
	b := afterRestore(t, []string{"charge"})
	b.begin(2 * time.Hour)
	b.hold("new")
	export := accounting + b.row("kept", "charge", "Settled")
	verdicts, said := b.decide("--finish", cli.StatusFound, export, releasing()...)
	require.Equal(t, map[string]string{"new": "held"}, verdicts)
	require.Contains(t, said, "which is to before the backup")
	verdicts, _ = b.decide("--finish", 0, export, append(releasing(), "--since", "3h")...)
	require.Equal(t, map[string]string{"new": "lacking!"}, verdicts)
}

func TestReconcile_FinishesAnUnansweredPaymentOnlyIfItsRefundIsOurs(t *testing.T) {
	b := afterRestore(t, []string{""})
	inFlight, paid := b.own("in flight", time.Hour), lostReference(t, "in flight", "", 1)
	_, err := b.OpenCall(t.Context(), inFlight, provider.Call{Provider: "adyen", Operation: "POST /payments", Key: "secret", Reference: paid, Window: time.Hour})
	require.NoError(t, err)
	b.park("in flight", inFlight, "no answer")
	b.begin(10 * time.Minute)
	export := "Psp Reference,Merchant Reference,Record Type,Modification Psp Reference,Modification Merchant Reference\n" +
		"psp-kept," + lostReference(t, "kept", "", 1) + ",Settled,,\n" +
		"psp-1," + paid + ",Settled,,\n" +
		"psp-1," + paid + ",Refunded,mod-1," + lostReference(t, "refund", "", 1) + "\n"
	verdicts, _ := b.decide("--finish", cli.StatusFound, export)
	require.Equal(t, map[string]string{"in flight": "reversed"}, verdicts)

	b.hold("refund")
	verdicts, _ = b.decide("--finish", 0, export)
	require.Equal(t, map[string]string{"in flight": "finished!", "refund": "finished!"}, verdicts)
}
