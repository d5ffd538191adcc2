package retrier_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/engine/retrier"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

const poll, lease = time.Second, time.Minute

var billing = store.Retrier{Consumer: store.Consumer{Name: "billing", Retention: time.Hour}, Topic: "orders"}

// bed is a retrier in simulated time.
type bed struct {
	*retrier.Retrier
	t      *testing.T
	store  *memory.Store
	config retrier.Config

	mu  sync.Mutex
	got []string // each delivery, with its time
}

func simulated(t *testing.T, answer func(store.Due) retrier.Answer, test func(*bed)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, began := &bed{t: t, store: memory.New()}, time.Now()
		b.config = retrier.Config{
			Store: roles.Of(b.store), Of: billing, Concurrency: 2, Limit: 3, PollEvery: poll, Lease: lease, Gate: feedback.NewGate(),
			Brake: new(feedback.Brake), Interval: func() time.Duration { return time.Second }, Told: func(error) {},
			Deliver: func(due store.Due) retrier.Answer {
				b.mu.Lock()
				b.got = append(b.got, fmt.Sprint(due.MessageID, " at ", time.Since(began)))
				b.mu.Unlock()
				return answer(due)
			},
		}
		b.Retrier = retrier.New(b.config)
		test(b)
	})
}

// runFor returns the deliveries so far.
func (b *bed) runFor(span time.Duration) []string {
	ctx, cancel := context.WithTimeout(b.t.Context(), span)
	defer cancel()
	b.Run(ctx)
	return b.got
}

// message is in the lane of its ID's first letter.
func message(id string) store.Deferred {
	one := store.Deferred{Lane: [16]byte{id[0]}, Consumer: billing.Consumer, Topic: billing.Topic, MessageID: id}
	copy(one.ID[:], id)
	one.ClaimID = one.ID
	return one
}

func (b *bed) put(delay time.Duration, ids ...string) {
	for _, id := range ids {
		require.NoError(b.t, b.Defer(b.t.Context(), message(id), delay))
	}
}

func acks(store.Due) retrier.Answer { return retrier.Answer{Acked: true} }

func TestRetrier_DeliversALaneInOrderWhenItIsDue(t *testing.T) {
	nacks := 1
	simulated(t, func(store.Due) retrier.Answer {
		nacks--
		return retrier.Answer{Acked: nacks < 0, Delay: 250 * time.Millisecond}
	}, func(b *bed) {
		b.put(1500*time.Millisecond, "a1", "a2")
		require.Equal(b.t, []string{"a1 at 1.5s", "a1 at 1.75s", "a2 at 1.75s"}, b.runFor(2*lease))
	})
}

func TestRetrier_WakesForWhatComesWhileItRests(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		time.AfterFunc(10500*time.Millisecond, func() { _ = b.Defer(b.t.Context(), message("own"), 0) })
		time.AfterFunc(time.Hour, func() { _, _ = b.store.Defer(b.t.Context(), message("another's"), 0) })
		got := b.runFor(time.Hour + 2*poll)
		require.Len(b.t, got, 2)
		require.Equal(b.t, "own at 10.5s", got[0])
	})
}

func TestRetrier_RunsNoMoreThanItsConcurrency(t *testing.T) {
	simulated(t, func(due store.Due) retrier.Answer { time.Sleep(10 * time.Second); return acks(due) }, func(b *bed) {
		b.put(0, "a", "b", "c")
		require.ElementsMatch(b.t, []string{"a at 0s", "b at 0s", "c at 10s"}, b.runFor(lease))
	})
}

func TestRetrier_LeavesAnAbandonedMessageToItsLease(t *testing.T) {
	simulated(t, func(due store.Due) retrier.Answer { return retrier.Answer{Abandoned: !due.Again, Acked: due.Again} }, func(b *bed) {
		b.put(0, "a1", "a2")
		require.Equal(b.t, []string{"a1 at 0s", "a1 at 1m0s", "a2 at 1m0s"}, b.runFor(lease+poll))
	})
}

func TestRetrier_TakesNothingWhileItsGateIsClosed(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		b.put(0, "a")
		b.config.Gate.Set(true)
		require.Empty(b.t, b.runFor(lease))
		b.config.Gate.Set(false)
		require.Len(b.t, b.runFor(2*poll), 1)
	})
}

func TestRetrier_ProbesWithOneMessageWhileTheBrakeIsOn(t *testing.T) {
	simulated(t, func(store.Due) retrier.Answer { return retrier.Answer{Delay: lease} }, func(b *bed) {
		for i := byte(0); !b.config.Brake.On(); i++ {
			b.config.Brake.Note([16]byte{i}, feedback.Failed)
		}
		b.put(0, "a", "b")
		require.Equal(b.t, []string{"a at 0s", "b at 5s"}, b.runFor(lease/2))
	})
}

func TestRetrier_IsFullAtItsLimitOfMessagesWithAClaim(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		unread := message("unread")
		unread.ClaimID = dedup.ClaimID{}
		require.NoError(b.t, b.Defer(b.t.Context(), unread, 0))
		require.NoError(b.t, b.DeferAll(b.t.Context(), []store.Deferred{message("a"), message("b")}))
		require.Equal(b.t, []any{1, true}, []any{b.Room(), b.HasRoom("")})
		b.put(time.Hour, "c")
		require.False(b.t, b.HasRoom(""))
		b.runFor(poll)
		require.Equal(b.t, 2, b.Room())
	})
}

// slowDeferring is a store whose writes take a second, and whose counts are two seconds old.
type slowDeferring struct{ store.Deferring }

func (s slowDeferring) Defer(ctx context.Context, message store.Deferred, delay time.Duration) (bool, error) {
	time.Sleep(time.Second)
	return s.Deferring.Defer(ctx, message, delay)
}

func (s slowDeferring) TendDeferred(ctx context.Context, of store.Retrier, every time.Duration, most int) (int, error) {
	defer time.Sleep(2 * time.Second)
	return s.Deferring.TendDeferred(ctx, of, every, most)
}

func TestRetrier_KeepsItsLimitWhileDeliveriesAndACountOverlap(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		b.config.Store.Deferring = slowDeferring{b.config.Store.Deferring}
		var deliveries sync.WaitGroup
		refusals := make([]error, 5)
		for i := range refusals {
			deliveries.Go(func() { refusals[i] = b.Defer(b.t.Context(), message(fmt.Sprint(i)), time.Hour) })
		}
		b.runFor(3 * time.Second)
		deliveries.Wait()
		require.ElementsMatch(b.t, []error{nil, nil, nil, retrier.ErrFull, retrier.ErrFull}, refusals)
		require.Zero(b.t, b.Room())
	})
}

// slowBatches is a store whose batches take a second.
type slowBatches struct{ store.BatchDeferring }

func (s slowBatches) DeferAll(ctx context.Context, messages []store.Deferred) (bool, error) {
	time.Sleep(time.Second)
	return s.BatchDeferring.DeferAll(ctx, messages)
}

func TestRetrier_KeepsItsLimitWhileBatchesOverlap(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		b.config.Store.BatchDeferring = slowBatches{b.config.Store.BatchDeferring}
		var batches sync.WaitGroup
		refusals := make([]error, 2)
		for i, lane := range []string{"a", "b"} {
			batches.Go(func() {
				refusals[i] = b.DeferAll(b.t.Context(), []store.Deferred{message(lane + "1"), message(lane + "2")})
			})
		}
		batches.Wait()
		require.ElementsMatch(b.t, []error{nil, retrier.ErrFull}, refusals)
		require.Equal(b.t, 1, b.Room())
	})
}

func TestRetrier_KeepsRoomForOtherTenantsUntilTwiceItsLimit(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		fill := func(tenant string, delay time.Duration) (count int) {
			for ; b.HasRoom(tenant); count++ {
				one := message(fmt.Sprint(tenant, count, delay))
				one.Lane = one.ID
				one.Metadata = map[string]string{headers.Tenant: tenant}
				require.NoError(b.t, b.Defer(b.t.Context(), one, delay))
			}
			return count
		}
		require.Equal(b.t, 4, fill("big", time.Hour), "the limit, and its share")
		require.Equal(b.t, 1, fill("small", 0))
		b.runFor(poll)
		require.False(b.t, b.HasRoom("big"))
		require.Equal(b.t, []int{1, 1, 0}, []int{fill("small", time.Hour), fill("third", time.Hour), fill("fourth", time.Hour)})
	})
}

var errRefusal = errors.New("the store refuses this")

// refusing is a store that refuses to defer the message a2, and the first ends of deliveries.
type refusing struct {
	store.Deferring
	ends int
}

func (r *refusing) Defer(ctx context.Context, one store.Deferred, delay time.Duration) (bool, error) {
	if one.MessageID == "a2" {
		return false, errRefusal
	}
	return r.Deferring.Defer(ctx, one, delay)
}

func (r *refusing) FinishDeferred(ctx context.Context, due store.Due) error {
	if r.ends--; r.ends >= 0 {
		return errRefusal
	}
	return r.Deferring.FinishDeferred(ctx, due)
}

func TestDeferAll_StoresNothingBehindAMessageThatIsRefused(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		b.config.Store.Deferring, b.config.Store.BatchDeferring = &refusing{Deferring: b.store}, nil
		require.ErrorIs(b.t, b.DeferAll(b.t.Context(), []store.Deferred{message("a1"), message("a2"), message("a3")}), errRefusal)
		require.Equal(b.t, []string{"a1 at 0s"}, b.runFor(lease))
	})
}

func TestRetrier_RepeatsTheEndOfADeliveryAndNotTheDelivery(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		b.config.Store.Deferring = &refusing{Deferring: b.store, ends: 2}
		b.put(0, "b1", "b2")
		require.Equal(b.t, []string{"b1 at 0s", "b2 at 500ms"}, b.runFor(2*lease))
	})
}

// silent is a store that never answers a request for due messages.
type silent struct{ *memory.Store }

func (silent) TakeDeferred(ctx context.Context, _ store.Retrier, _ int, _ time.Duration) ([]store.Due, time.Duration, error) {
	<-ctx.Done()
	return nil, 0, ctx.Err()
}

func TestRetrier_StopsWithinASecondIfTheStoreIsSilent(t *testing.T) {
	simulated(t, acks, func(b *bed) {
		b.config.Store = roles.Of(silent{b.store})
		b.Retrier = retrier.New(b.config)
		b.put(0, "a1")
		began := time.Now()
		require.Empty(b.t, b.runFor(2*poll))
		require.Equal(b.t, 2*poll+time.Second, time.Since(began))
	})
}
