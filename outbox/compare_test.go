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
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// placed is a sink that says where it publishes, and the log of its relay.
type placed struct {
	*memorySink
	destination.Handle

	logging sync.Mutex
	logged  strings.Builder
}

func (p *placed) Write(line []byte) (int, error) {
	p.logging.Lock()
	defer p.logging.Unlock()
	return p.logged.Write(line)
}

func (p *placed) warnings() int {
	p.logging.Lock()
	defer p.logging.Unlock()
	return strings.Count(p.logged.String(), "publishes elsewhere")
}

func at(broker destination.Broker, route func(store.Outgoing) string) *placed {
	return &placed{memorySink: newMemorySink(), Handle: destination.HandleOf(destination.Sink{
		Name: func(context.Context) destination.Broker { return broker }, Route: route,
	})}
}

func (p *placed) run(t *testing.T, st store.Outbox) (stop func()) {
	t.Helper()
	return (&bed{t: t}).runOn(st, p, func(c *outbox.RelayConfig) { *c = outbox.RelayConfig{Logger: slog.New(slog.NewTextHandler(p, nil))} })
}

func rabbit(hosts, node string) destination.Broker {
	return destination.Broker{Kind: destination.RabbitMQ, Hosts: hosts, Node: node}
}

func via(exchange string) func(store.Outgoing) string {
	return func(one store.Outgoing) string { return exchange + "/" + one.Topic }
}

func TestRelay_SaysWhenAnotherPublishesElsewhere(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	one := rabbit("a", "x")
	inTurn := func(store.Outgoing) string { return fmt.Sprint(calls.Add(1)) }
	picky := func(store.Outgoing) string { panic("unknown topic") }
	for name, row := range map[string]struct {
		first, second *placed
		warnings      int
	}{
		"another kind":         {at(one, nil), at(destination.Broker{Kind: destination.Kafka}, nil), 1},
		"another cluster":      {at(one, nil), at(rabbit("b", "y"), nil), 1},
		"another route":        {at(one, via("billing")), at(one, via("shipping")), 1},
		"the same":             {at(one, via("billing")), at(one, via("billing")), 0},
		"another address":      {at(one, via("billing")), at(rabbit("b", "x"), via("billing")), 0},
		"a route that varies":  {at(one, inTurn), at(one, inTurn), 0},
		"a route that panics":  {at(one, picky), at(one, via("billing")), 0},
		"a sink that is quiet": {at(one, via("billing")), at(destination.Broker{}, nil), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				st := memory.New()
				row.first.run(t, st)
				time.Sleep(time.Hour)
				stop := row.second.run(t, st)
				for _, wait := range []time.Duration{10 * time.Second, 10 * time.Minute} {
					time.Sleep(wait)
					require.Equal(t, [2]int{row.warnings, row.warnings}, [2]int{row.first.warnings(), row.second.warnings()})
					split, err := destination.Split(t.Context(), roles.Of(st), time.Now())
					require.NoError(t, err)
					require.Equal(t, row.warnings > 0, split != "")
				}
				stop()
				time.Sleep(4 * time.Minute)
				split, err := destination.Split(t.Context(), roles.Of(st), time.Now())
				require.NoError(t, err)
				require.Empty(t, split)
			})
		})
	}
}

func TestRelay_SaysNothingOfOneThatHasStopped(t *testing.T) {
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
		require.Zero(t, first.warnings()+second.warnings())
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
	b.eventually(func() bool { return first.warnings() == 1 && second.warnings() == 1 }, func() string { return "no warning" })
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
		at(rabbit("a", "x"), func(store.Outgoing) string { return "false" }).run(t, st)
		time.Sleep(time.Minute)
		require.Equal(t, 1, first.warnings())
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
	state, err := b.st.State(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, state.Dead, "an operator is still called")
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
		require.Equal(t, 1, first.warnings())
	})
}
