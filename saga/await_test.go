package saga_test

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// sourceOf is that of events which are the IDs of their orders.
func sourceOf(topic string) handle.Source {
	return handle.Source{Consumer: "checkout." + topic, Topic: topic, Type: reflect.TypeFor[string]()}
}

// awaiting is a step that waits for an event, as a service makes it.
func (b *bed) awaiting(topic string) saga.Step[order] {
	action := saga.Command[order](nil, nil)
	*handle.Of(&action) = handle.Facts{Event: &handle.Event{
		Source: sourceOf(topic),
		Key:    func(event reflect.Value) dedup.Key { return key(event.String()) },
		Take:   func(data any, _ reflect.Value) error { return b.note(topic)(b.Context(), data.(*order)) },
	}}
	return saga.Step[order]{Name: topic, Do: action, Timeout: time.Hour}
}

// withAwaitingSaga runs a test on the instance "order-1", which has reserved, and waits to be paid and then to be packed.
func withAwaitingSaga(t *testing.T, test func(b *bed, checkout *saga.Saga[order], deliver func(topic, id string) error)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		d := b.threeSteps()
		d.Steps = []saga.Step[order]{d.Steps[0], b.awaiting("paid"), b.awaiting("packed"), d.Steps[2]}
		checkout := b.saga(d)
		runner := b.desk(checkout)
		b.startRunner(runner)
		_, err := checkout.Start(t.Context(), key("order-1"), order{})
		require.NoError(t, err)
		test(b, checkout, func(topic, id string) error {
			time.Sleep(time.Minute)
			return handle.LinksOf(runner).Deliver(t.Context(), sourceOf(topic), reflect.ValueOf(id))
		})
	})
}

func TestAwait_EachEventMovesItsOwnStepOnce(t *testing.T) {
	withAwaitingSaga(t, func(b *bed, checkout *saga.Saga[order], deliver func(topic, id string) error) {
		var early *handle.EarlyError
		require.ErrorAs(b, deliver("packed", "order-1"), &early)
		require.InDelta(b, 15, early.After.Seconds(), 1, "a quarter of the time for which the instance has stood still")
		require.ErrorIs(b, deliver("paid", "order-2"), store.ErrNoSaga)
		require.NoError(b, deliver("paid", ""), "it is for no instance")
		require.ErrorContains(b, deliver("shipped", "order-1"), "no step waits")
		require.Zero(b, b.ran("paid")+b.ran("packed"))

		require.NoError(b, deliver("paid", "order-1"))
		second := deliver("paid", "order-1")
		require.ErrorIs(b, second, letter.ErrSecondEvent)
		require.Equal(b, dedup.ClassPermanent, dedup.ClassOf(second))
		require.NoError(b, deliver("packed", "order-1"))
		require.Equal(b, []string{"reserve", "paid", "packed", "confirm"}, b.wait(checkout, "order-1").Data.Trail)
		require.ErrorIs(b, deliver("packed", "order-1"), letter.ErrSecondEvent)
	})
}

func TestAwait_AnEventThatIsRefusedTurnsTheSagaBackAndOneThatFailsDoesNot(t *testing.T) {
	withAwaitingSaga(t, func(b *bed, checkout *saga.Saga[order], deliver func(topic, id string) error) {
		b.fail("paid", errDown, dedup.Permanent(errDown))
		require.ErrorIs(b, deliver("paid", "order-1"), errDown)
		require.NoError(b, deliver("paid", "order-1"))
		require.Equal(b, []string{"reserve", "release"}, b.wait(checkout, "order-1").Data.Trail)
		late := deliver("packed", "order-1")
		require.ErrorIs(b, late, letter.ErrLateEvent)
		require.NotErrorIs(b, late, letter.ErrSecondEvent)
	})
}
