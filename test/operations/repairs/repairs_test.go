package repairs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/erasure"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

var ann = repair.Order{Who: "ann", Why: "the runbook says so"}

func TestOperator_RestoresReconcilesErasesAndRetires(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	stop := s.start()
	s.send("kept")
	s.settle(1)
	s.send("lost")
	s.settle(2)
	stop()
	s.lose()
	s.send("kept", "lost", "unpaid")

	stop = restore(t, s)
	require.Equal(t, []string{"kept", "lost"}, s.bank.charged())
	reconcile(t, s)
	s.settle(4)
	erase(t, s)
	s.send("kept", "lost", "unpaid")
	s.settle(4)
	require.Equal(t, []string{"kept", "lost", "stranger", "unpaid"}, s.bank.charged())
	retire(t, s, stop)
}

func restore(t *testing.T, s *shop) (stop func()) {
	begun, err := repair.BeginRestore{Order: ann}.Do(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, []string{"paying"}, begun.Leased)
	stop = s.start()
	s.settle(2)

	var refused *repair.RefusedError
	_, err = repair.DecideRestoredSagas{Order: ann}.Do(t.Context(), s.store)
	require.ErrorAs(t, err, &refused)
	require.Equal(t, begun.Next, refused.Remarks[0].Next())
	_, err = begun.Next.Do(t.Context(), s.store)
	require.NoError(t, err)
	_, err = repair.DecideRestoredSagas{Order: ann}.Do(t.Context(), s.store)
	require.NoError(t, err)
	return stop
}

func reconcile(t *testing.T, s *shop) {
	s.bank.charge("stranger", "by telephone")
	now, err := s.store.Clock.Now(t.Context())
	require.NoError(t, err)
	action := compare.Action{Reconcile: repair.Reconcile{Order: ann, Provider: provider.Adyen().Name, Since: time.Hour, Until: now, Release: []string{"paying"}}, Export: s.bank.export(t)}
	result, err := action.Plan(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, map[compare.Verdict]int{compare.Unrecorded: 1, compare.Held: 1}, result.Counts)
	require.Equal(t, []string{"stranger"}, result.Unexplained)

	var completed []string
	action.Explained = map[string]bool{"stranger": true}
	action.Explain = func(ids []string) error { completed = append(completed, ids...); return nil }
	result, err = action.Do(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, map[compare.Verdict]int{compare.Unrecorded: 1, compare.Lacking: 1}, result.Counts, result.Held)
	require.Zero(t, result.Left)
	require.Equal(t, []string{"lost"}, completed)

	result, err = action.Plan(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, completed, result.Unexplained, "an export keeps nothing of an earlier comparison")
}

func erase(t *testing.T, s *shop) {
	require.NoError(t, s.producer.Publish(t.Context(), "orders", brokers.Message{Payload: []byte("no order, from ana@example.com")}))
	s.settle(4)
	person, err := erasure.NewPerson([]string{"ana@example.com"})
	require.NoError(t, err)
	action := erasure.Action{Erase: repair.Erase{Order: ann}, Person: person}
	result, err := action.Do(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, map[erasure.Outcome]int64{erasure.Remains: 2}, result.Counts, "the dead letter, and the broker's row")
	action.Drop = true
	result, err = action.Do(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, map[erasure.Outcome]int64{erasure.Erased: 1, erasure.Remains: 1}, result.Counts)
	result, err = action.Plan(t.Context(), s.store)
	require.NoError(t, err)
	require.Len(t, result.Findings, 1)
	require.Equal(t, store.StaysForeign, result.Findings[0].Stays)
}

func retire(t *testing.T, s *shop, stop func()) {
	action := repair.RetireConsumer{Order: ann, Name: "paying"}
	plan, err := action.Plan(t.Context(), s.store)
	require.ErrorContains(t, err, "still runs")
	require.ErrorIs(t, plan.CarryOut(t.Context(), s.store), err)
	stop()

	letters, err := repair.ListLetters{}.Find(t.Context(), s.store, 10)
	require.NoError(t, err)
	require.Len(t, letters, 1, "that of the payment which was completed without its handler")
	drop, ok := repair.ForLetter(s.store, letters[0], triage.Undoing{}).Action.(repair.Drop)
	require.True(t, ok, repair.ForLetter(s.store, letters[0], triage.Undoing{}))
	drop.Order = ann
	_, err = drop.Do(t.Context(), s.store)
	require.NoError(t, err)
	await.NoError(t, 20*time.Second, 50*time.Millisecond, func() error { // the server notices a little later that the reader is gone
		_, err := action.Do(t.Context(), s.store)
		return err
	})
	all, err := repair.ListConsumers{}.Find(t.Context(), s.store)
	require.NoError(t, err)
	require.Equal(t, census.Retired, all.Consumers["paying"].State(all.Now))
	require.Equal(t, census.Retired, all.Groups[0].State(all.Now))
}
