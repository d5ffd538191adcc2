package oncebox_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

type (
	deposited struct {
		ID string `once:"key,nofingerprint"`
	}
	settled deposited
)

const layawayRetention = time.Hour

var layawayKey = dedup.Key{Scope: dedup.Global, ID: "o1"}

// layaway returns a service whose saga waits a minute for a deposit, and then for the rest.
func (m *simulation) layaway() (*simulated, *saga.Saga[struct{}]) {
	s := m.service()
	s.Configure(func(set *oncebox.Settings) { set.MaxAttempts = 2 })
	return s, oncebox.AddSaga(s, saga.Definition[struct{}]{Name: "layaway", Retention: layawayRetention, Steps: []saga.Step[struct{}]{
		{Name: "deposit", Timeout: time.Minute, Do: oncebox.Await[struct{}](s, "deposits", "deposits", func(deposited) dedup.Key { return layawayKey }, nil)},
		{Name: "rest", Timeout: time.Minute, Do: oncebox.Await[struct{}](s, "rests", "rests", func(settled) dedup.Key { return layawayKey }, nil)},
	}})
}

// runLayaway runs that service, and returns its only dead letter.
func (m *simulation) runLayaway(length time.Duration) store.Forecast {
	m.t.Helper()
	s, _ := m.layaway()
	m.run(s, length)
	all := m.forecasts()
	require.Len(m.t, all, 1)
	return all[0]
}

func (m *simulation) requireOldEvent(letter store.Forecast) {
	m.t.Helper()
	require.Equal(m.t, store.TooOld, letter.Prospect)
	require.Equal(m.t, "will stay: its instance may be deleted", repair.WordsFor(letter).Short)
	require.Equal(m.t, repair.Advice{If: repair.IfBookedByHand, Action: repair.Drop{Letters: only(letter)}},
		repair.ForLetter(roles.Of(m.store), letter, triage.Undoing{}))
}

func TestAwait_ADeferredEventWhoseInstanceIsSweptIsNotForecastToRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s, layaway := m.layaway()
		_, err := layaway.Start(t.Context(), layawayKey, struct{}{})
		require.NoError(t, err)
		m.broker.Send("rests", consumertest.Value(t, s, settled{"e1"})())
		m.run(s, 10*time.Second)
		found, err := layaway.Find(t.Context(), layawayKey)
		require.NoError(t, err)
		require.NoError(t, saga.NewOperator(m.store).TurnBack(t.Context(), found.ID, "ann", "cancelled"))
		_, err = repair.PauseConsumer{Order: byAnn, Consumer: "rests"}.Do(t.Context(), roles.Of(m.store))
		require.NoError(t, err)
		s, _ = m.layaway()
		m.run(s, 2*layawayRetention)
		_, err = layaway.Find(t.Context(), layawayKey)
		require.ErrorIs(t, err, store.ErrNoSaga)

		_, err = repair.ResumeConsumer{Order: byAnn, Consumer: "rests"}.Do(t.Context(), roles.Of(m.store))
		require.NoError(t, err)
		letter := m.runLayaway(time.Minute)
		m.requireOldEvent(letter)
		require.Equal(t, `step rest of saga "layaway"`, triage.StepOf(letter.Letter))
	})
}

func TestAwait_AnEventThatOutlastsTheRetentionAsALetterStillReachesALateInstance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s, _ := m.layaway()
		m.broker.Send("deposits", consumertest.Value(t, s, deposited{"e1"})())
		letter := m.runLayaway(2 * layawayRetention)
		require.Equal(t, store.Runs, letter.Prospect)
		require.Equal(t, "will run if its instance has started", repair.WordsFor(letter).Short)

		m.do(repair.Redrive{Order: byAnn, Letters: only(letter), Anyway: true})
		letter = m.runLayaway(time.Minute)
		m.requireOldEvent(letter)

		s, layaway := m.layaway()
		_, err := layaway.Start(t.Context(), layawayKey, struct{}{})
		require.NoError(t, err)
		m.do(repair.Redrive{Order: byAnn, Letters: only(letter), AsNew: true, Anyway: true})
		m.run(s, 30*time.Second)
		found, err := layaway.Find(t.Context(), layawayKey)
		require.NoError(t, err)
		require.Equal(t, "rest", found.Step)
		require.Empty(t, m.forecasts())
	})
}
