package sqs_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqs"
)

const mostRequestsEach = 0.25

func TestRequests_OfAServiceWithABacklog(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		const groups, each = 15, 20
		for _, group := range numbered("g%d", groups) {
			b.send(group, numbered(order(group+"/%d"), each)...)
		}
		s := b.shop().reading("billing", b.queue.Name)
		require.NoError(t, s.start())
		s.booked(groups * each)
		share := float64(b.wire.Total()) / (groups * each)
		t.Logf("%.3f requests for each message: %v", share, b.wire.Counts())
		require.LessOrEqual(t, share, mostRequestsEach)
	})
}

// With handlers of half a second and more, acks no longer fill their requests, and waiting messages need extensions.
func TestRequests_OfABacklogAtEachPace(t *testing.T) {
	t.Parallel()
	const messages, quick, slow = 1000, time.Millisecond, 200 * time.Millisecond
	for _, one := range []struct {
		kind                string
		groups, concurrency int
		takes               time.Duration // on average
	}{{standard, messages, 1, slow}, {standard, messages, 64, quick}, {fifo, 1, 64, slow}, {fifo, 4, 4, quick}, {fifo, 250, 16, slow}} {
		synctest.Test(t, func(t *testing.T) {
			b, m := simulate(t, one.kind, one.groups, messages/one.groups)
			r := b.subscribe(sqs.Config{Concurrency: one.concurrency, Visibility: 30 * time.Second})
			var running sync.WaitGroup
			for i := range messages {
				msg := r.next()
				running.Go(func() { time.Sleep(one.takes * time.Duration(i%7) / 3); msg.Ack() })
			}
			running.Wait()
			require.NoError(t, r.Close())
			share := float64(m.requests) / messages
			t.Logf("%.3f requests for each message: %+v", share, one)
			require.LessOrEqual(t, share, mostRequestsEach)
			require.Empty(t, m.hidden)
			require.False(t, m.lapsed)
		})
	}
}

func TestRequests_ASlowFIFOGroupNeedsNoMoreWithMoreWorkers(t *testing.T) {
	t.Parallel()
	requests := make(map[int]int)
	for _, concurrency := range []int{1, 64} {
		synctest.Test(t, func(t *testing.T) {
			b, m := simulate(t, fifo, 1, 200)
			r := b.subscribe(sqs.Config{Concurrency: concurrency})
			for range 200 {
				msg := r.next()
				time.Sleep(700 * time.Millisecond)
				msg.Ack()
			}
			requests[concurrency] = m.asked()
		})
	}
	require.InDelta(t, requests[1], requests[64], 3)
}

func TestRequests_AreThreeAMinuteOnceABacklogIsGone(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{standard, fifo} {
		synctest.Test(t, func(t *testing.T) {
			b, m := simulate(t, kind, 200, 1)
			b.subscribe(sqs.Config{Concurrency: 64, Visibility: 30 * time.Second}).ack(200)
			time.Sleep(10 * time.Second)
			before := m.asked()
			time.Sleep(10 * time.Minute)
			require.Equal(t, 30, m.asked()-before)
		})
	}
}

func TestVisibility_NeverLapsesAndEndsWithinTwelveHours(t *testing.T) {
	t.Parallel()
	for visibility, takes := range map[time.Duration]time.Duration{time.Second: 10 * time.Second, 30 * time.Second: 10 * time.Minute, time.Hour: 11*time.Hour + 50*time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			b, m := simulate(t, fifo, 1, 3)
			r := b.subscribe(sqs.Config{Visibility: visibility, NackDelay: 24 * time.Hour})
			msg := r.next()
			time.Sleep(takes)
			msg.Nack()
			require.NoError(t, r.Close())
			require.False(t, m.lapsed)
			require.Less(t, m.longest, 12*time.Hour)
			require.Greater(t, m.longest, 11*time.Hour+55*time.Minute)
		})
	}
}
