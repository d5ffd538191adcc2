package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// placed is a sink that says where it publishes, and how its relay has ended.
type placed struct {
	*memorySink
	destination.Handle

	refused atomic.Bool // its relay has stopped for an older one
}

func at(broker destination.Broker, route func(store.Outgoing) string) *placed {
	return &placed{memorySink: newMemorySink(), Handle: destination.HandleOf(destination.Sink{
		Name: func(context.Context) destination.Broker { return broker }, Route: route,
	})}
}

func (p *placed) run(t *testing.T, st store.Outbox) (stop func()) {
	t.Helper()
	relay, err := outbox.NewRelay(st, p, outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := relay.Run(ctx)
		p.refused.Store(err != nil && strings.Contains(err.Error(), "publishes elsewhere"))
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

func rabbit(hosts, name string) destination.Broker {
	return destination.Broker{Kind: destination.RabbitMQ, Hosts: hosts, Name: name}
}

func via(exchange string) func(store.Outgoing) string {
	return func(one store.Outgoing) string { return exchange + "/" + one.Topic }
}

func TestRelay_StopsIfAnOlderOnePublishesElsewhere(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	one := rabbit("a", "x")
	inTurn := func(store.Outgoing) string { return fmt.Sprint(calls.Add(1)) }
	picky := func(store.Outgoing) string { panic("unknown topic") }
	for name, row := range map[string]struct {
		first, second *placed
		refused       bool
	}{
		"another kind":         {at(one, nil), at(destination.Broker{Kind: destination.Kafka}, nil), true},
		"another cluster":      {at(one, nil), at(rabbit("b", "y"), nil), true},
		"no shared host":       {at(rabbit("a", ""), nil), at(rabbit("b", ""), nil), true},
		"a shared host":        {at(rabbit("a,b", ""), nil), at(rabbit("b,c", ""), nil), false},
		"another route":        {at(one, via("billing")), at(one, via("shipping")), true},
		"the same":             {at(one, via("billing")), at(one, via("billing")), false},
		"another address":      {at(one, via("billing")), at(rabbit("b", "x"), via("billing")), false},
		"a route that varies":  {at(one, inTurn), at(one, inTurn), false},
		"a route that panics":  {at(one, picky), at(one, via("billing")), false},
		"a sink that is quiet": {at(one, via("billing")), at(destination.Broker{}, nil), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				st := memory.New()
				row.first.run(t, st)
				time.Sleep(time.Hour)
				row.second.run(t, st)
				for _, wait := range []time.Duration{10 * time.Second, 10 * time.Minute} {
					time.Sleep(wait)
					require.Equal(t, [2]bool{false, row.refused}, [2]bool{row.first.refused.Load(), row.second.refused.Load()})
				}
			})
		})
	}
}

func TestRelay_ReplacesOneThatHasStopped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		stop := at(rabbit("a", "x"), nil).run(t, st)
		time.Sleep(time.Second)
		stop()
		first, second := at(rabbit("b", "y"), nil), at(rabbit("b", "y"), nil)
		first.run(t, st)
		second.run(t, st)
		time.Sleep(10 * time.Minute)
		require.False(t, first.refused.Load() || second.refused.Load())
	})
}

func TestRelay_ComparesTheRoutesOfTopicsThatArePublished(t *testing.T) {
	t.Parallel()
	b := setup(t)
	only := func(topic string) *placed {
		return at(rabbit("a", "x"), func(one store.Outgoing) string { return fmt.Sprint(one.Topic == topic) })
	}
	first, second := only("topic"), only("other")
	first.run(t, b.st)
	second.run(t, b.st)
	b.append(text("a", "1"))
	b.eventually(func() bool { return first.refused.Load() != second.refused.Load() }, func() string { return "not one of them has stopped" })
}

func TestRelay_ComparesTheRouteOfATopicThatItHasPublishedAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, first := memory.New(), &placed{memorySink: newMemorySink(), Handle: destination.HandleOf(destination.Sink{
			Name:  func(context.Context) destination.Broker { time.Sleep(3 * time.Second); return rabbit("a", "x") }, // it publishes meanwhile
			Route: func(one store.Outgoing) string { return fmt.Sprint(one.Topic == "topic") },
		})}
		unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
		require.NoError(t, err)
		require.NoError(t, st.Append(unit.Context(t.Context()), text("a", "1")))
		require.NoError(t, unit.Commit(t.Context()))
		first.run(t, st)
		time.Sleep(time.Hour)
		second := at(rabbit("a", "x"), func(store.Outgoing) string { return "false" })
		second.run(t, st)
		time.Sleep(time.Minute)
		require.True(t, second.refused.Load())
	})
}

func TestRelay_ADeadRedrivenCopyDoesNotHoldItsKey(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(one store.Outgoing) error {
		if string(one.Payload) == "copy" {
			return dedup.Permanent(errors.New("too large"))
		}
		return nil
	})
	redriven := text("a", "copy")
	redriven.Headers = map[string]string{headers.Redrive: headers.Copy{Consumer: "billing"}.String()}
	tx, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	require.NoError(t, b.st.Tx(tx).Append(t.Context(), redriven, text("a", "later")))
	require.NoError(t, tx.Commit(t.Context()))
	b.run(nil)
	b.published("later")
	dead := func() int64 { // the relay parks a message after the sink has answered for its whole page
		state, err := b.st.State(t.Context())
		require.NoError(t, err)
		return state.Dead
	}
	b.eventually(func() bool { return dead() == 1 }, func() string { return fmt.Sprint("an operator is still called; dead: ", dead()) })
}

func TestRelay_SaysSoonThatANewcomerPublishesElsewhereAfterHoursBesideAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, first := memory.New(), at(rabbit("a", "x"), nil)
		first.run(t, st)
		at(rabbit("a", "x"), nil).run(t, st)
		time.Sleep(time.Hour)
		var known atomic.Bool // the newcomer takes a moment to find its broker's name
		late := &placed{memorySink: newMemorySink(), Handle: destination.HandleOf(destination.Sink{Name: func(context.Context) destination.Broker {
			if !known.Swap(true) {
				time.Sleep(6 * time.Second)
			}
			return rabbit("b", "y")
		}})}
		late.run(t, st)
		time.Sleep(15 * time.Second)
		require.True(t, late.refused.Load())
	})
}

func TestRelay_ToAnotherBrokerPublishesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, older, younger := memory.New(), at(rabbit("a", ""), nil), at(rabbit("b", ""), nil)
		older.run(t, st)
		time.Sleep(time.Second)
		younger.run(t, st)
		synctest.Wait()
		require.True(t, younger.refused.Load(), "it stops before it could take a bucket")
	})
}
