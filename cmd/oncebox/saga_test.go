package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

type purchase struct {
	Customer string `json:"customer"`
}

// parkedSaga leaves an instance behind whose last step was refused after a pivot, and no runner.
func parkedSaga(t *testing.T) (db *pgtest.DB, checkout *saga.Saga[purchase]) {
	t.Helper()
	db = pgtest.Migrated(t)
	t.Setenv(cli.DSNVariable, db.DSN)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	nothing := saga.Local(func(context.Context, *purchase) error { return nil })
	checkout, err = saga.New(st, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{
		{Name: "charge", Do: nothing, Pivot: true},
		{Name: "confirm", Do: saga.Local(func(context.Context, *purchase) error { return dedup.Permanent(errors.New("printer on fire")) })},
	}})
	require.NoError(t, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, checkout)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	running, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- runner.Run(running) }()
	key := dedup.Key{Scope: dedup.Global, ID: "order-1"}
	_, err = checkout.Start(ctx, key, purchase{Customer: "Grace"})
	require.NoError(t, err)
	parked, err := checkout.Wait(ctx, key)
	require.NoError(t, err)
	require.Equal(t, store.SagaStuck, parked.Status)
	require.Eventually(t, func() bool {
		_, err := st.SagaRules(ctx, "checkout", 1)
		return err == nil
	}, patience, time.Millisecond)
	stop()
	require.NoError(t, <-ended)
	return db, checkout
}

func TestSaga_OneThatIsParkedIsFoundAndSentOnItsWay(t *testing.T) {
	db, checkout := parkedSaga(t)
	do := func(in string, args ...string) (int, string, string) {
		return execute(t, in, append([]string{"saga"}, append(args, "--schema", db.Schema)...)...)
	}
	status, out, errOut := do("", "list", "--json", "--reasons", "checkout")
	require.Zero(t, status, errOut)
	var listed []struct{ Instance, Status, Step, Reason string }
	require.NoError(t, json.Unmarshal([]byte(out), &listed))
	require.Len(t, listed, 1)
	require.Equal(t, []string{"STUCK", "confirm", "printer on fire"}, []string{listed[0].Status, listed[0].Step, listed[0].Reason})
	_, ofAll, _ := do("", "list", "--json", "--reasons")
	require.Equal(t, out, ofAll)
	for _, args := range [][]string{{"checkout"}, {}} {
		status, out, _ = do("", append([]string{"list", "--live"}, args...)...)
		require.Zero(t, status)
		require.Equal(t, "none\n", out)
	}

	id := listed[0].Instance
	_, byID, errOut := do("", "show", id)
	require.Empty(t, errOut)
	for _, said := range []string{"STUCK", "printer on fire", "oncebox saga retry", "RUNNING at confirm", "oncebox saga mark-done"} {
		require.Contains(t, byID, said)
	}
	require.NotContains(t, byID, "turn-back", "it has passed the pivot")
	require.NotContains(t, byID, "Grace")
	require.NotContains(t, byID, "order-1")
	_, byKey, errOut := do("order-1\n", "show", "--saga", "checkout")
	require.Equal(t, byID, byKey, errOut)
	_, out, _ = do("", "show", "--json", "--data", id)
	require.Contains(t, out, `"data":{"customer":"Grace"}`)

	status, out, errOut = do("", "mark-done", "--dry-run", id)
	require.Zero(t, status, errOut)
	require.Regexp(t, id+` +STUCK at confirm +COMPLETED`, out)
	status, _, errOut = do("", "turn-back", "--why", "why not", id)
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, errOut, "can't be turned back")
	found, err := checkout.Find(t.Context(), dedup.Key{Scope: dedup.Global, ID: "order-1"})
	require.NoError(t, err)
	require.Equal(t, store.SagaStuck, found.Status, "nothing was done")

	status, out, errOut = do("", "mark-done", "--who", "ada", "--why", "confirmed by phone", id)
	require.Zero(t, status, errOut)
	require.Contains(t, out, "COMPLETED")
	found, err = checkout.Find(t.Context(), dedup.Key{Scope: dedup.Global, ID: "order-1"})
	require.NoError(t, err)
	require.Equal(t, store.SagaCompleted, found.Status)
	_, out, _ = do("", "show", id)
	require.Contains(t, out, "confirmed by phone")
	require.NotContains(t, out, "oncebox saga retry", "it has ended")
}

func TestSaga_OneThatRefusesDoesNotKeepACommandFromTheOthers(t *testing.T) {
	db, _ := parkedSaga(t)
	id, err := dedup.NewSagaID("checkout", dedup.Key{Scope: dedup.Global, ID: "order-1"})
	require.NoError(t, err)
	status, out, errOut := execute(t, "", "saga", "retry", "--schema", db.Schema, "--why", "a new printer", dedup.ClaimID{1}.String(), id.String())
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, errOut, "no such instance")
	require.Regexp(t, id.String()+` +STUCK at confirm +RUNNING at confirm`, out)
	require.Equal(t, 2, strings.Count(out, "\n"))
}

func TestSaga_AnArgumentThatMayBeAKeyIsNotRepeated(t *testing.T) {
	db := pgtest.Migrated(t)
	t.Setenv(cli.DSNVariable, db.DSN)
	for _, args := range [][]string{{"retry", "--why", "x", "secret-key"}, {"show", "secret-key"}, {"show", "secret-key", "secret-key"}, {"show"}} {
		status, _, errOut := execute(t, "", append([]string{"saga"}, append(args, "--schema", db.Schema)...)...)
		require.Equal(t, cli.StatusWrongUse, status, errOut)
		require.NotContains(t, errOut, "secret")
	}
}

func TestSaga_OneThatHasChangedSinceItWasSeenIsRefused(t *testing.T) {
	db, _ := parkedSaga(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	b := &bed{st, t, db}
	parked, err := st.ListSagas(t.Context(), "checkout", store.SagasParked, 0, 1)
	require.NoError(t, err)
	id, revision := parked[0].ID, parked[0].Version
	require.ErrorIs(t, saga.NewOperator(st).Expecting(revision-1).MarkDone(t.Context(), id, "operator", "by hand"), store.ErrSagaMoved)
	b.do(2, "saga", "mark-done", id.String(), "--why", "by hand", "--expect-revision", "1,2")
	b.do(1, "saga", "mark-done", id.String(), "--why", "by hand", "--expect-revision", fmt.Sprint(revision-1))
	b.do(0, "saga", "mark-done", id.String(), "--why", "by hand", "--expect-revision", fmt.Sprint(revision))
}
