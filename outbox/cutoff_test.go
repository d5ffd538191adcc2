package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// severed is a relay's way to a broker. While it is cut, a page gets no answer.
type severed struct {
	destination.Handle
	to     *memorySink
	cut    atomic.Bool
	leases atomic.Int64
}

func (s *severed) Publish(ctx context.Context, page outbox.Page) []error {
	if !s.cut.Load() {
		return s.to.Publish(ctx, page)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	<-ctx.Done()
	return slices.Repeat([]error{outbox.ErrOutage}, len(page.Messages))
}

// fleet is three relays with the default lease.
type fleet struct {
	*bed
	store *memory.Store
	ways  [3]*severed
	sent  int
}

func newFleet(t *testing.T, canTell bool) *fleet {
	f := &fleet{bed: &bed{t: t, sink: newMemorySink()}, store: memory.New()}
	for i := range f.ways {
		way := &severed{to: f.sink}
		if f.ways[i] = way; canTell {
			way.Handle = destination.HandleOf(destination.Sink{Answers: func(context.Context) bool { return !way.cut.Load() }})
		}
		f.runOn(f.store, way, func(c *outbox.RelayConfig) {
			*c = outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler), OnEvent: func(_ context.Context, event outbox.Event) {
				if event.Kind == outbox.EventLeased {
					way.leases.Add(1)
				}
			}}
		})
	}
	time.Sleep(time.Minute)
	f.takeovers()
	return f
}

// send commits a message for every bucket, and lets some time pass.
func (f *fleet) send(wait time.Duration) {
	for range 8 * store.Buckets {
		f.sent++
		commitOne(f.t, f.store, f.sent)
	}
	time.Sleep(wait)
}

// takeovers counts those since the last call.
func (f *fleet) takeovers() (count int64) {
	for _, way := range f.ways {
		count += way.leases.Swap(0)
	}
	return count
}

func (f *fleet) relays() int {
	state, err := f.store.State(f.t.Context())
	require.NoError(f.t, err)
	return state.Relays
}

func TestRelay_ThatIsCutOffLeavesItsBucketsToTheOthersAndReturns(t *testing.T) {
	t.Parallel()
	for _, canTell := range []bool{true, false} {
		t.Run(fmt.Sprint("its sink can tell: ", canTell), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, canTell)
				f.ways[0].cut.Store(true)
				f.send(10 * time.Second)
				require.Less(t, len(f.sink.messages()), f.sent)
				require.Zero(t, f.takeovers(), "a short outage moves nothing")
				for range 20 {
					f.send(25 * time.Second)
					require.Len(t, f.sink.messages(), f.sent)
				}
				require.Equal(t, canTell, f.ways[0].leases.Load() == 0, "only a relay that can't ask its broker must try it")
				f.ways[0].cut.Store(false)
				time.Sleep(2 * time.Minute)
				require.Equal(t, 3, f.relays())
			})
		})
	}
}

func TestRelay_TheLastKeepsTheBucketsIfAllAreCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, true)
		for _, way := range f.ways {
			way.cut.Store(true)
		}
		f.send(2 * time.Minute)
		f.takeovers()
		f.send(time.Hour)
		require.Zero(t, f.takeovers())
		require.Equal(t, 1, f.relays())

		f.ways[1].cut.Store(false)
		time.Sleep(30 * time.Second)
		require.Len(t, f.sink.messages(), f.sent)
	})
}

func TestRelay_KeepsItsBucketsIfATopicOrAMessageIsAtFault(t *testing.T) {
	t.Parallel()
	for _, fault := range []error{outbox.ErrTopicOutage, errors.New("refused")} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, true)
			f.sink.failWith(func(store.Outgoing) error { return fault })
			f.send(10 * time.Minute)
			require.Zero(t, f.takeovers())
		})
	}
}
