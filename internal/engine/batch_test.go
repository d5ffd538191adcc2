package engine_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine/feedback"
)

func numbered(count int) (all []message) {
	for i := range count {
		all = append(all, message{id: fmt.Sprint(i)})
	}
	return all
}

func TestBatch_OfEachSizeAroundTheStoresLimitIsHandledWhole(t *testing.T) {
	for _, size := range []int{2, 999, 1000, 1001} {
		simulated(t, batch, func(b *bed) {
			b.publish(numbered(size)...)
			require.Equal(b.t, min(size, b.store.MaxBatch()), b.process().deliver(b.queue))
			require.Len(b.t, b.books(), min(size, b.store.MaxBatch()))
		})
	}
}

func TestBatch_HalvesAfterAFailureAndGrowsByAnEighth(t *testing.T) {
	simulated(t, batch, func(b *bed) {
		all := numbered(17)
		all[16].fails = 1
		b.publish(all...)
		require.Zero(b.t, b.deliver())
		require.True(b.t, b.queue[16].alone)
		require.Equal(b.t, 8, b.process().transactional.Room())
		require.Equal(b.t, 8, b.deliver())
		require.Equal(b.t, 9, b.process().transactional.Room())
		require.Zero(b.t, b.counted.Load())
	})
}

// What ends a batch early leaves the claims of the other messages free.
func TestBatch_CommitsOnlyWhatHasRun(t *testing.T) {
	doing := func(act func(*process)) message {
		return message{first: func(_ context.Context, p *process) error { act(p); return nil }}
	}
	for name, c := range map[string]struct {
		second message
		acked  int
	}{
		"its time is up":          {message{takes: feedback.LongestBatch + instant}, 2},
		"its time is not yet up":  {message{takes: feedback.LongestBatch}, 4},
		"its process stops":       {doing(func(p *process) { p.cancel() }), 2},
		"its consumer is paused":  {doing(func(p *process) { p.service.Gate.Set(true) }), 2},
		"its subscription ends":   {doing(func(p *process) { close(p.ending) }), 2},
		"another waits for it":    {doing(func(p *process) { p.holdsUp = true }), 2},
		"a handler leaves a lock": {doing(func(p *process) { p.leftover = "a lock" }), 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, batch, func(b *bed) {
				b.service.Gate, b.ending, c.second.id = feedback.NewGate(), make(chan struct{}), "b"
				b.publish(message{id: "a"}, c.second, message{id: "c"}, message{id: "copy", key: "c"})
				require.Equal(b.t, c.acked, b.deliver())
				b.service.Gate.Set(false)
				b.ending = nil
				b.send()
				b.judge()
			})
		})
	}
}

func TestBatch_RunsNoOlderVersionAndNoSweptMessage(t *testing.T) {
	onEach(t, batches, func(b *bed) {
		b.distrust()
		b.wait(time.Hour)
		b.send(message{id: "new", version: 2}, message{id: "old", version: 1, ends: skipped}, message{id: "swept", age: 2 * time.Hour, ends: expired}, message{id: "after"})
		b.judge()
	})
}

func TestBatch_IsNotSharedWhereAHandlerCouldAffectTheNext(t *testing.T) {
	onEach(t, batches, func(b *bed) {
		b.send(message{id: "a"})
		b.leftover = "a trigger"
		b.publish(message{id: "copy", key: "a"}, message{id: "b"}, message{id: "c"})
		require.Equal(b.t, 2, b.deliver())
		require.Equal(b.t, []string{"a", "b"}, b.books())
		require.Equal(b.t, 1, b.process().transactional.Room())
		b.send()
		b.judge()
	})
	simulated(t, wholeBatch, func(b *bed) {
		b.publish(message{id: "a"}, message{id: "b", first: func(_ context.Context, p *process) error { p.leftover = "a lock"; return nil }})
		require.Zero(b.t, b.deliver())
		require.Empty(b.t, b.books())
	})
}

func TestBatch_StopsAtAClaimInFlightAndKeepsTheOrder(t *testing.T) {
	onEach(t, batches, func(b *bed) {
		other := b.holdClaim("b")
		b.publish(message{id: "a", lane: "k"}, message{id: "b", lane: "k"}, message{id: "copy", key: "b"}, message{id: "c", lane: "k"})
		require.Equal(b.t, 1, b.deliver())
		require.Zero(b.t, b.deliver())
		require.NoError(b.t, other.Rollback(b.t.Context()))
		b.send()
		b.judge()
	})
}

func TestBatch_DefersNothingPastAMessageThatMustComeAlone(t *testing.T) {
	onEach(t, batches, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		other := b.holdClaim("c")
		b.publish(
			message{id: "b", lane: "k"}, message{id: "free", lane: "l"}, message{id: "twin", key: "b", lane: "l"},
			message{id: "c", lane: "k"}, message{id: "d", lane: "k"},
		)
		require.Equal(b.t, 2, b.deliver())
		require.Equal(b.t, 1, b.deliver())
		require.Zero(b.t, b.process().deliver(b.queue))
		require.NoError(b.t, other.Rollback(b.t.Context()))
		b.send()
		require.Equal(b.t, []string{"free", "b", "a", "c", "d"}, b.books())
	}, defers, holdsFor(2*time.Second))
}

func TestBatch_AcksNoDeferredMessageBehindOneThatFails(t *testing.T) {
	onEach(t, batches, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		b.publish(message{id: "b", lane: "k"}, message{id: "x", fails: 1}, message{id: "c", lane: "k"}, message{id: "y"})
		require.Equal(b.t, 1, b.deliver())
		b.send()
		b.judge()
	}, defers)
}

func TestClaimAhead_IsUsedOnlyForTheSameClaimAndOnlyForAMoment(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*bed)
		begins int
	}{
		"the same":     {func(*bed) {}, 1},
		"another key":  {func(b *bed) { b.messages["b"].key = "other" }, 2},
		"a later time": {func(*bed) { time.Sleep(51 * time.Millisecond) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, ahead, func(b *bed) {
				b.publish(message{id: "a"}, message{id: "b"})
				b.deliver()
				c.change(b)
				b.send()
				require.Equal(b.t, c.begins, b.callsOf("Inbox.Begin"))
				b.send(message{id: "copy of b", key: "b"}, message{id: "copy of other", key: "other"})
				b.judge()
			})
		})
	}
}
