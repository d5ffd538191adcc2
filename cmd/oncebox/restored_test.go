package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// restoredBed has a payment that the backup knows, and records that a restore holds.
type restoredBed struct {
	*bed
	names map[string]string // by claim
}

// restoredOrigin is the identity of the restored database, and so its namespace.
const restoredOrigin = "6f1c9a52-3b7e-4d08-9c41-2e5a7d90b3f6"

func lostReference(t *testing.T, key, step string, generation int) string {
	t.Helper()
	intent := provider.Intent{Consumer: billing.Name, Key: dedup.Key{Scope: dedup.Global, ID: key}, Generation: generation, Namespace: restoredOrigin}
	reference, err := provider.DeriveKey(provider.ReferenceForm, nil, intent, step, "reference")
	require.NoError(t, err)
	return reference
}

// afterRestore gives the backup's payment a call for each step.
func afterRestore(t *testing.T, steps []string, held ...string) restoredBed {
	b := restoredBed{setup(t), make(map[string]string)}
	_, err := b.db.Pool.Exec(t.Context(), `UPDATE `+b.db.Schema+`.outbox_origin SET id = $1`, restoredOrigin)
	require.NoError(t, err)
	kept := b.own("kept", time.Hour)
	for _, step := range steps {
		call := provider.Call{Provider: "adyen", Step: step, Operation: "POST /payments", Key: "secret-" + step, Reference: lostReference(t, "kept", step, 1), Window: time.Hour}
		_, err := b.OpenCall(t.Context(), kept, call)
		require.NoError(t, err)
		require.NoError(t, b.CloseCall(t.Context(), kept, call, provider.Completed))
	}
	b.settle(kept, "")
	until := time.Now()
	for _, name := range held {
		lease, reason := b.own(name, time.Hour), parked.Restored(until)
		if name == "swept" {
			reason += parked.Swept
		}
		require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate, Reason: reason}, nil))
		b.names[lease.ClaimID.String()] = name
	}
	return b
}

// row is one of Adyen's payment accounting report.
func (b restoredBed) row(key, step, what string) string {
	return fmt.Sprintf("psp-%s-%s,%s,%s\n", key, step, lostReference(b.t, key, step, 1), what)
}

const accounting = "Psp Reference,Merchant Reference,Record Type\n"

// apply returns the verdicts on the held records, with a "!" for those that it has resolved, and what it has said.
func (b restoredBed) apply(status int, export string, args ...string) (map[string]string, string) {
	b.t.Helper()
	return b.decide("--apply", status, export, args...)
}

// decide is apply with either flag that resolves records.
func (b restoredBed) decide(flag string, status int, export string, args ...string) (map[string]string, string) {
	b.t.Helper()
	out, said := b.do(status, append([]string{"reconcile", "--provider", "adyen", "--export", exportFile(b.t, export), "--json", flag, "--why", "restored"}, args...)...)
	var seen struct {
		Found []struct {
			What, Claim string
			Resolved    bool
		}
	}
	require.NoError(b.t, json.Unmarshal([]byte(out), &seen))
	verdicts := make(map[string]string)
	for _, one := range seen.Found {
		if name := b.names[one.Claim]; name != "" {
			verdicts[name] = one.What + map[bool]string{true: "!"}[one.Resolved]
		}
	}
	return verdicts, said
}

func releasing() []string {
	return []string{"--since", "1h", "--release", billing.Name, "--until", time.Now().Format(time.RFC3339Nano)}
}

func TestReconcile_AfterARestoreCompletesWhatTheExportHasAndReleasesTheRest(t *testing.T) {
	b := afterRestore(t, []string{"charge"}, "paid", "second try", "new", "declined", "authorised", "swept")
	export := accounting + b.row("kept", "charge", "Settled") + b.row("paid", "charge", "Settled") + b.row("declined", "charge", "Refused") +
		b.row("authorised", "charge", "Authorised") + "psp-2," + lostReference(t, "second try", "charge", 2) + ",Settled\n"
	left := map[string]string{"declined": "unclear", "authorised": "pending", "swept": "held"}
	want := map[string]string{"paid": "unrecorded!", "second try": "unrecorded!", "new": "lacking!"}
	maps.Copy(want, left)
	verdicts, _ := b.apply(cli.StatusFound, export, releasing()...)
	require.Equal(t, want, verdicts)
	verdicts, _ = b.apply(cli.StatusFound, export, releasing()...)
	require.Equal(t, left, verdicts)
	for name, state := range map[string]string{"paid": "completed", "new": "released", "declined": "unresolved"} {
		record, err := b.FindRecord(t.Context(), claimOn(t, name).ID)
		require.NoError(t, err)
		require.Equal(t, state, cli.StateOf(record), name)
	}
}

func TestReconcile_ReleasesNothingThatAnExportMayHide(t *testing.T) {
	b := afterRestore(t, []string{"charge"}, "new")
	known := accounting + b.row("kept", "charge", "Settled")
	stranger := b.row("new", "a step that the backup lacks", "Settled")
	for why, c := range map[string]struct {
		export string
		args   []string
	}{
		"--until must say":             {known, releasing()[:4]},
		"--since must say":             {known, releasing()[2:]},
		"--until must say that":        {known, append(releasing()[:4], "--until", time.Now().Add(-time.Minute).Format(time.RFC3339))},
		"until they are settled":       {strings.Replace(known, "Record Type", "Type", 1), releasing()},
		"lacks the last payment":       {accounting + b.row("other", "charge", "Refused"), releasing()},
		"1 payment and 0 refunds that": {known + stranger, releasing()},
		"0 payments and 1 refund that": {known + b.row("kept", "charge", "Refunded"), releasing()},
		"such as psp-9":                {known + "psp-9,order 17,Settled\n", releasing()},
	} {
		verdicts, said := b.apply(cli.StatusFound, c.export, c.args...)
		require.Equal(t, map[string]string{"new": "held"}, verdicts, why)
		require.Contains(t, said, why)
	}
	verdicts, said := b.apply(0, known)
	require.Empty(t, verdicts)
	require.Contains(t, said, "--release does not name")

	verdicts, _ = b.apply(0, known+"psp-9,order 17,Settled\n", append(releasing(), "--explained", exportFile(t, "\uFEFFpsp-8\r\npsp-9\r\n"))...)
	require.Equal(t, map[string]string{"new": "lacking!"}, verdicts)
}

func TestReconcile_KnowsInItsNextRunWhatItHasCompleted(t *testing.T) {
	b := afterRestore(t, []string{"charge"}, "paid", "new")
	export, explained := accounting+b.row("kept", "charge", "Settled")+b.row("paid", "charge", "Settled"), filepath.Join(t.TempDir(), "explained")
	verdicts, _ := b.apply(0, export, "--explained", explained)
	require.Equal(t, map[string]string{"paid": "unrecorded!"}, verdicts)
	verdicts, _ = b.apply(0, export, append(releasing(), "--explained", explained)...)
	require.Equal(t, map[string]string{"new": "lacking!"}, verdicts)
}

func TestReconcile_CompletesNoLostRunThatWasCutShort(t *testing.T) {
	b := afterRestore(t, []string{"deposit", "rest"}, "whole", "half")
	export := accounting + b.row("half", "deposit", "Settled")
	for _, key := range []string{"kept", "whole"} {
		export += b.row(key, "deposit", "Settled") + b.row(key, "rest", "Settled")
	}
	verdicts, _ := b.apply(cli.StatusFound, export, releasing()...)
	require.Equal(t, map[string]string{"half": "held", "whole": "unrecorded!"}, verdicts)
}

func TestReconcile_CompletesNoLostRefundThatHasFailed(t *testing.T) {
	b := afterRestore(t, []string{""}, "refund")
	row := "psp-old,order 1,%s,mod-1," + lostReference(t, "refund", "", 1) + "\n"
	export := "Psp Reference,Merchant Reference,Record Type,Modification Psp Reference,Modification Merchant Reference\n" +
		fmt.Sprintf(row, "SentForRefund") + fmt.Sprintf(row, "RefundFailed")
	verdicts, _ := b.apply(cli.StatusFound, export, releasing()...)
	require.Equal(t, map[string]string{"refund": "reversed"}, verdicts)
}

func TestSaga_DecidesAllRestoredInstancesOnlyAfterTheReplay(t *testing.T) {
	b := setup(t)
	b.do(0, "restore", "begin", "--why", "the backup of 03:00")
	_, said := b.do(1, "saga", "retry", "--restored", "--why", "nothing was refunded")
	require.Contains(t, said, "answers may still be replayed")
	b.do(0, "restore", "end", "--why", "replayed")
	b.do(0, "saga", "turn-back", "--restored", "--why", "no answer has come")
	b.do(cli.StatusWrongUse, "saga", "retry", "--restored", dedup.ClaimID{1}.String(), "--why", "both")
}

func TestReconcile_TurnsBackASagaWhoseLostRunHasRefunded(t *testing.T) {
	b := afterRestore(t, []string{""})
	payments, err := consumer.NewLeased(b.Store, consumer.LeasedConfig{Config: consumer.Config{Name: billing.Name, Key: consumer.MessageUUID()}, Recovery: consumer.Manual()})
	require.NoError(t, err)
	nothing := func(context.Context, *int) error { return nil }
	checkout, err := saga.New(b.Store, saga.Definition[int]{Name: "checkout", Steps: []saga.Step[int]{
		{Name: "charge", Do: saga.Leased(payments, nothing), Compensate: saga.Leased(payments, nothing)},
		{Name: "confirm", Do: saga.Local(nothing)},
	}})
	require.NoError(t, err)
	require.NoError(t, b.Distrust(t.Context(), store.DistrustOrder{Consumer: "checkout", Lost: true, For: time.Hour, Who: "ann", Why: "restored"}))
	runner, err := saga.NewRunner(b.Store, saga.RunnerConfig{Logger: slog.New(slog.DiscardHandler)}, checkout)
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	var runs sync.WaitGroup
	runs.Go(func() { _ = runner.Run(running) })
	for _, id := range []string{"refunded", "healthy"} {
		_, err := checkout.Start(t.Context(), dedup.Key{Scope: dedup.Global, ID: id}, 0)
		require.NoError(t, err)
	}
	var all []store.Saga
	require.Eventually(t, func() bool {
		all, _ = b.ListSagas(t.Context(), "checkout", store.SagasParked, 0, 10)
		_, unstored := b.SagaRules(t.Context(), "checkout", 1)
		return len(all) == 2 && unstored == nil
	}, time.Minute, 10*time.Millisecond)
	stop()
	runs.Wait()

	refund := address.StepID("checkout", all[0].ID, address.Start(all[0].ID, all[0].CreatedAt, all[0].Namespace), "charge", true, 1)
	export := "object,reference,status\np1," + lostReference(t, "kept", "", 1) + ",paid\np2," + lostReference(t, refund, "", 1) + ",refunded\n"
	_, said := b.apply(cli.StatusFound, export, append(releasing(), "--reference-column", "reference")...)
	require.Contains(t, said, "1 refund belongs to no record")
	for i, undoing := range []bool{true, false} {
		now, err := b.FindSaga(t.Context(), all[i].ID)
		require.NoError(t, err)
		require.Equal(t, undoing, now.Undoing)
	}
}
