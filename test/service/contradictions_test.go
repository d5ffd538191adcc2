package service_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// done and refused answer as HandleCommand does.
func (m *market) done(command *message.Message) {
	m.answer(saga.Done(command, []byte(`{"Shelf":"A7"}`)))
}

func (m *market) refused(command *message.Message) { m.answer(saga.Refused(command, "out of stock")) }

func (m *market) answer(answer *message.Message) {
	answer.Metadata[address.Guarded] = "true"
	send(m.shop, "answers", answer)
}

func (m *market) hasUrgentLetter(short string) {
	m.t.Helper()
	require.Equal(m.t, short, repair.WordsFor(m.forecast("answering")).Short)
	require.Contains(m.t, m.needs()[triage.LateEffects], "answering: 1 answer against which the saga has acted")
}

const contradicts = "will stay: contradicts an earlier answer"

func TestContradiction_OfARefusalIsUndone(t *testing.T) {
	t.Parallel()
	for name, oneID := range map[string]bool{"this release": false, "release d158059e": true} {
		t.Run(name, func(t *testing.T) {
			m := startMarket(t, receivesInTx, neverFails)
			reserve := m.buy("o1")
			refusal, success := saga.Refused(reserve, "out of stock"), saga.Done(reserve, nil)
			require.NotEqual(t, success.UUID, refusal.UUID)
			if oneID {
				refusal.UUID = success.UUID
			}
			m.answer(refusal)
			m.reaches("o1", store.SagaRolledBack)
			m.deliver(reserve)
			m.deliver(m.next())
			m.await("answering claimed", 3)
			require.Equal(t, []string{"rejected o1", "reserved o1", "released o1 A7"}, m.book())
			require.Empty(t, m.letters("answering"))
			require.Contains(t, m.log.String(), "has taken effect after all")
		})
	}
}

func TestContradiction_WhoseCompensationIsRefusedIsUrgent(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	reserve := m.buy("o1")
	m.refused(reserve)
	m.done(reserve)
	m.refused(m.next())
	m.hasUrgentLetter(contradicts)
}

func TestContradiction_OfACompensationThatWasDoneIsUrgent(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	m.done(m.buy("unwanted"))
	release := m.next()
	m.done(release)
	m.reaches("unwanted", store.SagaRolledBack)
	m.refused(release)
	m.hasUrgentLetter(contradicts)
}

func TestContradiction_OfARefusalThatHasParkedItsInstanceMovesThatOn(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	m.done(m.buy("unwanted"))
	release := m.next()
	m.refused(release)
	m.reaches("unwanted", store.SagaCompensationFailed)
	m.done(release)
	m.reaches("unwanted", store.SagaRolledBack)
}

func TestContradiction_OfAContradictionIsUrgent(t *testing.T) {
	b := setup(t)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.shop().Store()), time.Now().Add(-restoredAgo), false))
	m := marketOn(b)
	receivesInTx(m, func(context.Context) error { return dedup.Permanent(errors.New("it is gone")) })
	m.start()
	m.done(m.buy("unwanted"))
	release := m.next()
	m.refused(release)
	m.reaches("unwanted", store.SagaCompensationFailed)
	m.done(release)
	m.reaches("unwanted", store.SagaRolledBack)
	m.deliver(release) // to a receiver that was restored, and refuses it again
	m.hasUrgentLetter(contradicts)
}

func TestContradiction_OfARefusalThatAnOperatorHasRetriedIsUrgent(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	m.done(m.buy("unwanted"))
	release := m.next()
	m.refused(release)
	require.NoError(t, saga.NewOperator(m.Store()).Retry(t.Context(), m.reaches("unwanted", store.SagaCompensationFailed).ID, "ann", "mended"))
	m.done(m.next())
	m.done(release)
	m.hasUrgentLetter(contradicts)
}

// startShipping has three commands, of which the last is the pivot.
func startShipping(t *testing.T) *market {
	m := newMarket(t)
	reserving := oncebox.Send(m.Service, "post", func(p *purchase) Reserve { return Reserve{p.ID} })
	m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Version: 2, Steps: []saga.Step[purchase]{
		{Name: "reserve", Do: reserving, Compensate: oncebox.Send(m.Service, "post", func(p *purchase) Release { return Release{p.ID} })},
		{Name: "pack", Do: reserving, NoCompensation: "the box is used again"},
		{Name: "ship", Do: reserving},
	}})
	m.start()
	return m
}

func TestContradiction_OfASuccessTurnsItsInstanceBack(t *testing.T) {
	m := startShipping(t)
	reserve := m.buy("o1")
	m.done(reserve)
	m.next()
	m.refused(reserve)
	m.reaches("o1", store.SagaCompensating)
	m.done(m.next())
	m.reaches("o1", store.SagaRolledBack)
	require.Empty(t, m.letters("answering"))
}

func TestContradiction_OfASuccessIsUrgentOnceThePivotIsSent(t *testing.T) {
	m := startShipping(t)
	reserve := m.buy("o1")
	m.done(reserve)
	m.done(m.next())
	require.NotContains(t, m.next().Metadata, address.Deadline, "its timeout parks the instance")
	m.refused(reserve)
	m.hasUrgentLetter("will stay: refused, but marked as done")
}

func TestContradiction_OfARefusedPivotIsUrgent(t *testing.T) {
	m := startShipping(t)
	m.done(m.buy("o1"))
	m.done(m.next())
	ship := m.next()
	m.refused(ship)
	m.done(ship)
	m.hasUrgentLetter(contradicts)
}

func TestAnswer_ToAnInstanceThatIsSweptIsNotForecastToRun(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	reserve := m.buy("o1")
	to, err := address.From(reserve.Metadata)
	require.NoError(t, err)
	to.Instance[0]++
	to.Began = address.Began(to.BeganAt().Add(-defaults.SagaRetention))
	reserve.Metadata = to.Onto(reserve.Metadata)
	m.done(reserve)
	require.Equal(t, "will stay: its instance is deleted", repair.WordsFor(m.forecast("answering")).Short)
	require.ErrorIs(t, m.redrive(m.forecast("answering"), false), store.ErrClaimTaken)
}
