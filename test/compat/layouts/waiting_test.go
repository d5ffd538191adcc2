package layouts_test

import (
	"context"
	"errors"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

var mailing = store.Retrier{Consumer: store.Consumer{Name: "mailing", Retention: 24 * time.Hour}, Topic: "orders"}

// deferred adds a message to the one lane, and reports whether it is the first there.
func (s shop) deferred(st whole, id string) bool {
	claim := s.claim(mailing.Consumer, id).ID
	first, err := st.Defer(s.Context(), store.Deferred{
		ID: claim, Lane: [16]byte{1}, Consumer: mailing.Consumer, ClaimID: claim, Topic: mailing.Topic, MessageID: id, Metadata: metadata, Payload: payload,
	}, 0)
	require.NoError(s, err)
	return first
}

func (s shop) writeDeferred(st whole) {
	require.True(s, s.deferred(st, "first"))
	require.False(s, s.deferred(st, "second"))
}

func (s shop) finishDeferred(st whole) {
	require.False(s, s.deferred(st, "third"))
	for _, id := range []string{"first", "second", "third"} {
		var due store.Due
		require.EventuallyWithT(s, func(t *assert.CollectT) {
			taken, _, err := st.TakeDeferred(s.Context(), mailing, 10, time.Hour)
			require.NoError(t, err)
			require.Len(t, taken, 1)
			due = taken[0]
		}, patience, glance)
		require.Equal(s, []any{id, metadata, payload}, []any{due.MessageID, due.Metadata, due.Payload})
		require.NoError(s, st.FinishDeferred(s.Context(), due))
	}
}

// parcel notes its steps, and the side that took each.
type parcel struct{ Steps []string }

// shipping returns a saga whose last step returns the error, and its runner.
func (s shop) shipping(st whole, side string, last error) (*saga.Saga[parcel], *saga.Runner) {
	step := func(name string, err error) saga.Action[parcel] {
		return saga.Local(func(_ context.Context, p *parcel) error {
			p.Steps = append(p.Steps, side+" "+name)
			return err
		})
	}
	shipping, err := saga.New(st, saga.Definition[parcel]{Name: "shipping", Version: 1, Retention: 7 * 24 * time.Hour, Steps: []saga.Step[parcel]{
		{Name: "pack", Do: step("packs", nil), Pivot: true}, {Name: "ship", Do: step("ships", last)},
	}})
	require.NoError(s, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{Logger: silent}, shipping)
	require.NoError(s, err)
	return shipping, runner
}

func (s shop) writeSaga(st whole) {
	shipping, runner := s.shipping(st, "writer", dedup.Permanent(errors.New("no carrier")))
	_, err := shipping.Start(s.Context(), keyOf("parked"), parcel{})
	require.NoError(s, err)
	s.runUntil(runner.Run, func(t *assert.CollectT) {
		found, err := shipping.Find(s.Context(), keyOf("parked"))
		require.NoError(t, err)
		require.Equal(t, store.SagaStuck, found.Status)
	})
	_, err = shipping.Start(s.Context(), keyOf("due"), parcel{})
	require.NoError(s, err)
}

func (s shop) finishSaga(st whole) {
	shipping, runner := s.shipping(st, "finisher", nil)
	parked, err := shipping.Start(s.Context(), keyOf("parked"), parcel{})
	require.NoError(s, err)
	require.True(s, parked.Joined)
	require.NoError(s, saga.NewOperator(st).Retry(s.Context(), parked.ID, who, why)) // by the rules that the writer has stored
	s.runUntil(runner.Run, func(t *assert.CollectT) {
		for id, steps := range map[string][]string{"parked": {"writer packs", "finisher ships"}, "due": {"finisher packs", "finisher ships"}} {
			found, err := shipping.Find(s.Context(), keyOf(id))
			require.NoError(t, err)
			require.Equal(t, store.SagaCompleted, found.Status)
			require.Equal(t, steps, found.Data.Steps)
		}
	})
}
