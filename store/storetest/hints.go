package storetest

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func hints() []fact {
	return []fact{
		{"as many units can be open as the store says, tried up to 3", withUnits | withLimited, func(t *testing.T, b bench) {
			limits := inInbox[store.Limited](b)
			require.GreaterOrEqual(t, limits.MaxTimedRetention(), time.Duration(0))
			require.GreaterOrEqual(t, limits.MaxUnits(), 0)
			for i := range min(cmp.Or(limits.MaxUnits(), 3), 3) {
				b.take(claimOf(t, strconv.Itoa(i)))
			}
		}},
		{"an answer within the store's bounds is kept, tried up to 1 MiB", withRecords | withBounded, func(t *testing.T, b bench) {
			body := make([]byte, min(inInbox[store.Bounded](b).Bounds().ValueBytes, 1<<20))
			claim := b.answered("1", store.Ending{Answer: store.Answer{Code: 200, Body: body}})
			kept := len(b.find(claim).Answer.Body)
			require.Equal(t, len(body), kept)
		}},
		{"a suggested command has its arguments", withAdvising, func(t *testing.T, b bench) {
			if command := inInbox[store.Advising](b).Command("dead", "list"); command != "" { // a backend may have no command
				require.Regexp(t, "dead.+list", command)
			}
		}},
		{"a unit that is done still commits", withUnits | withFinishing, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "1")
			_, err := unit.(store.Finishing).Done(0)
			require.NoError(t, err)
			require.NoError(t, unit.Commit(t.Context()))
			b.written("1")
		}},
		{"a handler that writes in its transaction is not suspected", withUnits | withWatchful, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "1")
			require.NoError(t, unit.Commit(t.Context()))
			seen, remedy := unit.(store.Watchful).Aside()
			require.Empty(t, seen+remedy)
		}},
		{"only the first question for leftovers can fail", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1")...)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ask := func() {
				if leftovers, ok := batch.(store.Leftovers); ok {
					_, err := leftovers.Leftover(ctx)
					require.NoError(t, err)
				}
			}
			ask()
			b.writeFor(batch, 0, "1")
			cancel()
			ask()
			require.NoError(t, batch.Commit(t.Context()))
			b.written("1")
		}},
	}
}

// watchEvery is the interval that watches are asked for.
const watchEvery = 10 * time.Millisecond

// hears waits for the news of a watch. A store that leaves the polling to its caller has none.
func (b bench) hears(news <-chan struct{}) {
	b.t.Helper()
	if news == nil {
		return
	}
	select {
	case <-news:
	case <-time.After(patience):
		b.t.Fatal("the watch has missed a change")
	}
}

func waking() []fact {
	return []fact{
		{"a watch of the outbox hears of a message", withUnits | withOutbox | withIdling, func(t *testing.T, b bench) {
			opening, err := b.Outbox.Open(t.Context(), []string{b.reader().cursors[0].Prev})
			require.NoError(t, err)
			news, stop := inInbox[store.Idling](b).WatchOutbox(t.Context(), opening, watchEvery)
			defer stop()
			b.commit("1", note("a", "1"))
			b.hears(news)
		}},
		{"a watch of deferred messages hears of one", withDeferring | withIdling, func(t *testing.T, b bench) {
			b.tend()
			news, stop := inInbox[store.Idling](b).WatchDeferred(t.Context(), orders, watchEvery)
			defer stop()
			b.putAside("1", "a", time.Hour)
			b.hears(news)
		}},
		{"a listener says that it listens, and ends with its context", withListening, func(t *testing.T, b bench) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			err := inInbox[store.Listening](b).ListenForAppends(ctx, cancel)
			require.Error(t, err)
			if !errors.Is(err, errors.ErrUnsupported) {
				require.ErrorIs(t, ctx.Err(), context.Canceled, "it has never listened: %v", err)
			}
		}},
	}
}
