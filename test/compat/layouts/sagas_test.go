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

// parcel notes its steps, and the side that took each.
type parcel struct{ Steps []string }

// shipping returns a saga whose last step returns the error, and its runner.
func (s shop) shipping(st withSagas, side string, last error) (*saga.Saga[parcel], *saga.Runner) {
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

func (s shop) writeSaga(st withSagas) {
	shipping, runner := s.shipping(st, "writer", dedup.Permanent(errors.New("no carrier")))
	_, err := shipping.Start(s.Context(), keyOf("parked"), parcel{})
	require.NoError(s, err)
	s.runUntil(runner.Run, func(t *assert.CollectT) {
		found, err := shipping.Find(s.Context(), keyOf("parked"))
		require.NoError(t, err)
		require.Equal(t, store.SagaStuck, found.Status)
		_, err = st.SagaRules(s.Context(), "shipping", 1) // the runner stores them beside its steps
		require.NoError(t, err)
	})
	_, err = shipping.Start(s.Context(), keyOf("due"), parcel{})
	require.NoError(s, err)
}
