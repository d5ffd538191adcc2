package servicestate_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// watched is a store that counts its calls for contracts and the rows that they read, and can be down, or lose the answer to a save.
type watched struct {
	*memory.Store
	calls, rows atomic.Int64
	down, mute  atomic.Bool
}

func (w *watched) Contracts(ctx context.Context) ([]store.Contract, error) {
	rows, err := w.Store.Contracts(ctx)
	w.rows.Add(int64(len(rows)))
	return rows, err
}

func (w *watched) Contract(ctx context.Context, name string) (store.Contract, error) {
	if w.calls.Add(1); w.down.Load() {
		return store.Contract{}, store.ErrUnavailable
	}
	w.rows.Add(1)
	return w.Store.Contract(ctx, name)
}

func (w *watched) SaveContract(ctx context.Context, row store.Contract) error {
	w.calls.Add(1)
	if err := w.Store.SaveContract(ctx, row); err != nil || !w.mute.Load() {
		return err
	}
	return store.ErrUnavailable
}

// process runs a counter until stop, or the end of the test.
func (w *watched) process(t *testing.T) (counter *servicestate.TrafficCounter, stop func()) {
	t.Helper()
	counter = servicestate.NewTrafficCounter()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { counter.Keep(ctx, roles.Of(w), slog.New(slog.DiscardHandler)) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return counter, stop
}

func (w *watched) hourOf(t *testing.T, name string) servicestate.Hour {
	t.Helper()
	synctest.Wait()
	record, err := servicestate.LoadTraffic(t.Context(), roles.Of(w.Store))
	require.NoError(t, err)
	now, err := w.Now(t.Context())
	require.NoError(t, err)
	return record.HourOf(name, now)
}

func inBubble(t *testing.T, test func(t *testing.T, st *watched)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, &watched{Store: memory.New()}) })
}

func TestKeep_AddsUpProcessesByTheMinute(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, st *watched) {
		st.Advance(5 * time.Hour) // the store's clock counts
		var tallies []*servicestate.Tally
		for range 20 {
			counter, _ := st.process(t)
			tallies = append(tallies, counter.Of("billing"))
		}
		time.Sleep(time.Second / 2)
		for second := range 3 * 60 {
			for _, one := range tallies {
				one.Add(servicestate.Counts{Handled: int64(1 + second/60), Duplicates: int64(second / 120), Failed: 1})
			}
			time.Sleep(time.Second)
		}
		time.Sleep(servicestate.SavedWithin)
		hour := st.hourOf(t, "billing")
		require.Equal(t, []servicestate.Counts{{}, {1200, 0, 1200}, {2400, 0, 1200}, {3600, 1200, 1200}, {}}, hour[servicestate.TrafficMinutes-5:])
		require.Zero(t, st.hourOf(t, "shipping"))
		time.Sleep(58 * time.Minute)
		require.Equal(t, servicestate.Counts{Handled: 3600, Duplicates: 1200, Failed: 1200}, st.hourOf(t, "billing").Sum())
	})
}

func TestKeep_ReadsOneRowHoweverManyConsumersThereAre(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, st *watched) {
		const consumers, processes = 50, 20
		for i := range consumers {
			require.NoError(t, st.Store.SaveContract(t.Context(), store.Contract{Consumer: fmt.Sprint("c", i), Revision: 1, Terms: []byte(`{}`)}))
		}
		for range processes {
			counter, _ := st.process(t)
			for i := range consumers {
				counter.Of(fmt.Sprint("c", i)).Add(servicestate.Counts{Handled: 1})
			}
		}
		time.Sleep(time.Minute)
		require.EqualValues(t, processes, st.hourOf(t, "c49").Sum().Handled)
		require.EqualValues(t, processes, st.rows.Load())
	})
}

func TestKeep_CostsAMessageAndAnIdleProcessNoCall(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, st *watched) {
		counter, _ := st.process(t)
		tally := counter.Of("billing")
		time.Sleep(time.Hour)
		require.Zero(t, st.calls.Load())
		for range 6000 {
			tally.Add(servicestate.Counts{Handled: 1})
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Hour)
		require.LessOrEqual(t, st.calls.Load(), int64(2*7), "a read and a save for each ten seconds")
	})
}

func TestKeep_OutlastsAnOutageAndSavesAtItsEnd(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, st *watched) {
		counter, stop := st.process(t)
		st.down.Store(true)
		counter.Of("billing").Add(servicestate.Counts{Failed: 7})
		time.Sleep(5 * time.Minute)
		st.down.Store(false)
		time.Sleep(30 * time.Second)
		require.Equal(t, servicestate.Counts{Failed: 7}, st.hourOf(t, "billing")[servicestate.TrafficMinutes-6], "in the minute in which they have failed")
		counter.Of("billing").Add(servicestate.Counts{Handled: 2})
		stop()
		require.Equal(t, servicestate.Counts{Handled: 2, Failed: 7}, st.hourOf(t, "billing").Sum())
	})
}

func TestKeep_CountsNothingTwiceIfAnAnswerIsLost(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, st *watched) {
		counter, _ := st.process(t)
		st.mute.Store(true)
		counter.Of("billing").Add(servicestate.Counts{Handled: 3})
		time.Sleep(5 * time.Minute)
		require.Equal(t, servicestate.Counts{Handled: 3}, st.hourOf(t, "billing").Sum())
	})
}

func TestKeep_StoresABoundedAmount(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, st *watched) {
		counter, _ := st.process(t)
		size := func() int {
			rows, err := st.Store.Contracts(t.Context())
			require.NoError(t, err)
			require.Len(t, rows, 1)
			return len(rows[0].Terms)
		}
		for range 70 {
			for i := range 300 {
				counter.Of(fmt.Sprint("consumer-", i)).Add(servicestate.Counts{Handled: int64(1000 + i), Duplicates: 10, Failed: 1})
			}
			time.Sleep(time.Minute)
		}
		require.LessOrEqual(t, size(), 65<<10)
		require.EqualValues(t, 59*1210, st.hourOf(t, "consumer-210").Sum().Handled, "the 90 busiest are whole")
		time.Sleep(time.Hour)
		counter.Of("billing").Add(servicestate.Counts{Handled: 1})
		time.Sleep(time.Minute)
		require.Less(t, size(), 100, "what has had no traffic for an hour is gone")
	})
}
