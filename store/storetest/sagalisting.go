package storetest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func (b bench) listed(which store.SagaSet, skip, limit int) (ids []dedup.ClaimID) {
	b.t.Helper()
	found, err := b.Sagas.ListSagas(b.t.Context(), shipping.Name, which, skip, limit)
	require.NoError(b.t, err)
	for _, one := range found {
		require.Equal(b.t, b.saga(one.ID), one)
		ids = append(ids, one.ID)
	}
	return ids
}

// park makes an instance need an operator.
func park(c *store.SagaChange) {
	c.State.Status, c.Timer.Remove, c.Event, c.Reason = store.SagaStuck, true, "parked", "no compensation"
}

func listingSagas() []fact {
	return []fact{
		{"those are listed first that are due first", withSagas, func(t *testing.T, b bench) {
			var ids []dedup.ClaimID
			for i := range 4 {
				ids = append(ids, b.start(fmt.Sprint(i)))
			}
			other := sagaOf(t, "5")
			other.Saga.Name, other.ID = "returns", dedup.ClaimID{1}
			_, err := b.Sagas.OpenSaga(t.Context(), other)
			require.NoError(t, err)
			require.Equal(t, ids, b.listed(store.SagasLive, 0, 10))
			require.Empty(t, b.listed(store.SagasParked, 0, 10))
			b.change(ids[0], func(c *store.SagaChange) { c.Timer = store.SagaTimer{Set: true, After: time.Minute} })
			ids = append(ids[1:], ids[0])
			require.Equal(t, ids, b.listed(store.SagasLive, 0, 10))
			require.Equal(t, ids[1:3], b.listed(store.SagasLive, 1, 2))
			require.Empty(t, b.listed(store.SagasLive, 4, 2))
		}},
		{"what is parked needs an operator, what lives has a timer, and what has ended neither", withSagas, func(t *testing.T, b bench) {
			parked, ended, unknown := b.start("parked"), b.start("ended"), b.start("unknown")
			b.change(parked, park)
			b.change(ended, func(c *store.SagaChange) {
				c.State = store.SagaState{Status: store.SagaRolledBack}
			})
			b.change(unknown, func(c *store.SagaChange) {
				c.State.Status, c.Timer = store.SagaUnknown, store.SagaTimer{Set: true, After: day}
			})
			require.Equal(t, []dedup.ClaimID{parked, unknown}, b.listed(store.SagasParked, 0, 10))
			require.Equal(t, []dedup.ClaimID{unknown}, b.listed(store.SagasLive, 0, 10))
		}},
		{"the log says what has happened, oldest first, and who has done it and why", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			b.change(id, func(c *store.SagaChange) {
				c.State.Attempts, c.Event, c.Reason = 1, "failed", "x"+strings.Repeat("€", store.MaxReasonBytes)
			})
			parked := b.change(id, park)
			freed := b.change(id, func(c *store.SagaChange) {
				c.State.Status, c.State.Undoing, c.State.Step, c.State.Attempts = store.SagaCompensating, true, "charge", 0
				c.Event, c.Who, c.Why = "abandoned", "ann", "no stock"
			})
			log := b.log(id)
			require.Len(t, log, 3)
			require.Equal(t, freed.ChangedAt, log[2].At)
			require.LessOrEqual(t, len(log[0].Reason), store.MaxReasonBytes)
			require.True(t, strings.HasSuffix(log[0].Reason, "€"))
			log[0].Reason = ""
			require.Equal(t, []store.SagaEntry{
				{Version: 2, At: log[0].At, Event: "failed", Step: "reserve", Status: store.SagaRunning},
				{Version: 3, At: parked.ChangedAt, Event: "parked", Step: "reserve", Attempts: 1, Status: store.SagaStuck, Reason: "no compensation"},
				{Version: 4, At: freed.ChangedAt, Event: "abandoned", Step: "reserve", Attempts: 1, Status: store.SagaCompensating, Who: "ann", Why: "no stock"},
			}, log)
			b.change(id, nil)
			latest, err := b.Sagas.SagaLog(t.Context(), id, 2)
			require.NoError(t, err)
			require.Equal(t, b.log(id)[2:], latest)
			require.True(t, latest[1].Undoing, "it was compensating")
		}},
		{"the rules of each definition are kept for those who have none, and replaced by others", withSagas, func(t *testing.T, b bench) {
			_, err := b.Sagas.SagaRules(t.Context(), shipping.Name, 1)
			require.ErrorIs(t, err, store.ErrNoSagaRules)
			id := b.start("1")
			for _, rules := range []string{`[{"name": "reserve"}]`, `[{"name": "reserve"}]`, `[{"name": "charge"}]`} {
				require.NoError(t, b.Sagas.SaveSagaRules(t.Context(), shipping, 1, []byte(rules)))
				require.NoError(t, b.Sagas.SaveSagaRules(t.Context(), shipping, 2, []byte(`[]`)))
				found, err := b.Sagas.SagaRules(t.Context(), shipping.Name, 1)
				require.NoError(t, err)
				require.JSONEq(t, rules, string(found))
				_, err = b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id}, func(ctx context.Context, saga store.Saga) (store.SagaChange, error) {
					found, err := b.Sagas.SagaRules(ctx, saga.Name, 2)
					require.NoError(t, err)
					require.Equal(t, "[]", string(found))
					return edit(nil)(ctx, saga)
				})
				require.NoError(t, err)
			}
			_, err = b.Sagas.SagaRules(t.Context(), billing.Name, 1)
			require.ErrorIs(t, err, store.ErrNoSagaRules)
		}},
		{"limits and sets that are wrong are refused", withSagas, func(t *testing.T, b bench) {
			for _, limit := range []int{0, 1001} {
				_, err := b.Sagas.ListSagas(t.Context(), shipping.Name, store.SagasLive, 0, limit)
				require.ErrorContains(t, err, "limit")
				_, err = b.Sagas.SagaLog(t.Context(), dedup.ClaimID{1}, limit)
				require.ErrorContains(t, err, "limit")
			}
			_, err := b.Sagas.ListSagas(t.Context(), shipping.Name, store.SagasLive, -1, 1)
			require.ErrorContains(t, err, "skip")
			_, err = b.Sagas.ListSagas(t.Context(), shipping.Name, "all", 0, 1)
			require.ErrorContains(t, err, "set")
		}},
	}
}
