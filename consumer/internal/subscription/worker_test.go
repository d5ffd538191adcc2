package subscription_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// payments is a leased consumer on a store whose claims take time, and what it has done.
type payments struct {
	*memory.Store
	claimTakes func() time.Duration
	// Releases fail with releaseError until releasesFrom.
	releaseError error
	releasesFrom time.Time

	mu                  sync.Mutex
	leases, mostLeases  int // that are held
	calls, mostCalls    int // that are under way
	idle                time.Duration
	leased              map[dedup.ClaimID]time.Time
	paid                []int // offsets
	failed, dead, fresh int   // events
}

func newPayments(claimTakes time.Duration) *payments {
	return &payments{Store: memory.New(), claimTakes: func() time.Duration { return claimTakes }, leased: make(map[dedup.ClaimID]time.Time)}
}

func (p *payments) locked(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

func (p *payments) lease(id dedup.ClaimID) {
	p.locked(func() { p.leases, p.mostLeases, p.leased[id] = p.leases+1, max(p.mostLeases, p.leases+1), time.Now() })
}

// held returns how many messages were ever leased, and how many are now.
func (p *payments) held() (ever, now int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.leased), p.leases
}

func (p *payments) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	time.Sleep(p.claimTakes())
	lease, held, err := p.Store.Take(ctx, claim)
	if held == nil && err == nil {
		p.lease(claim.ID)
	}
	return lease, held, err
}

func (p *payments) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	lease, err := p.Store.Reclaim(ctx, claim, seen)
	if err == nil {
		p.lease(claim.ID)
	}
	return lease, err
}

func (p *payments) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	if time.Now().Before(p.releasesFrom) {
		return p.releaseError
	}
	p.locked(func() { p.leases-- })
	return p.Store.ReleaseRecord(ctx, lease, ended)
}

// guard returns call behind a consumer that parks every unknown outcome.
func (p *payments) guard(t *testing.T, call func(offset int) error) message.HandlerFunc {
	t.Helper()
	paying, err := consumer.NewLeased(p, consumer.LeasedConfig{Recovery: consumer.Manual(), Config: consumer.Config{
		Name: "paying", Key: consumer.MessageUUID(), Logger: slog.New(slog.DiscardHandler), OnEvent: p.note,
	}})
	require.NoError(t, err)
	return paying.Middleware(plain(func(offset int) error {
		id, err := dedup.NewClaimID("paying", dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(offset)})
		require.NoError(t, err)
		p.locked(func() {
			p.calls, p.mostCalls, p.idle = p.calls+1, max(p.mostCalls, p.calls+1), max(p.idle, time.Since(p.leased[id]))
		})
		err = call(offset)
		p.locked(func() {
			if p.calls--; err == nil {
				p.leases, p.paid = p.leases-1, append(p.paid, offset)
			}
		})
		return err
	}))
}

func (p *payments) note(_ context.Context, event consumer.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if event.New {
		p.fresh++
	}
	if event.Kind == consumer.EventDead {
		p.dead++
	} else if event.Class.Counted() {
		p.failed++
	}
}

// requirePaid checks that each record of a log was paid once, in the order of its key, and that nothing was parked.
func (p *payments) requirePaid(t *testing.T, records, keys int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Zero(t, p.dead)
	require.Len(t, p.paid, records)
	count := make(map[int]int)
	for _, offset := range p.paid {
		require.Equal(t, offset/keys, count[offset%keys], "the turn of %d", offset)
		count[offset%keys]++
	}
}

func lasts(length time.Duration) func(int) error {
	return func(int) error { time.Sleep(length); return nil }
}

// hangsFrom returns calls of about 50 ms, of which no two end at once. From an offset on, none ends before a time.
func hangsFrom(first int, until time.Time) func(int) error {
	return func(offset int) error {
		if time.Sleep(50*time.Millisecond + time.Duration(offset)*time.Microsecond); offset >= first {
			time.Sleep(time.Until(until))
		}
		return nil
	}
}

func TestLanes_ClaimAheadSoThatOneCallFollowsTheOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, r := newPayments(4*time.Millisecond), &reader{concurrency: 64, window: 256}
		r.start(t, logOf(6400, 640), p.guard(t, func(offset int) error {
			time.Sleep(40*time.Millisecond + time.Duration(offset*7919%2001)*10*time.Microsecond) // 50 ms on average
			return nil
		}))
		pass(5200 * time.Millisecond) // over 5.4 s if each call waited for its claim
		p.requirePaid(t, 6400, 640)
		require.Equal(t, 64, p.mostCalls)
		require.LessOrEqual(t, p.mostLeases, 64+16)
	})
}

func TestLanes_ClaimNothingAheadOfLongCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, r := newPayments(4*time.Millisecond), &reader{concurrency: 64, window: 256}
		r.start(t, logOf(640, 640), p.guard(t, lasts(time.Second)))
		pass(time.Minute)
		p.requirePaid(t, 640, 640)
		require.Equal(t, 64, p.mostLeases)
		require.Zero(t, p.idle)
	})
}

// A crash would park a leased message whose handler has not begun.
func TestLanes_ReleaseWhatTheyHaveClaimedAheadWhenCallsHang(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p, r := newPayments(10*time.Millisecond), &reader{concurrency: 8, window: 100}
			handler := p.guard(t, hangsFrom(40, time.Now().Add(2*time.Second)))
			stop := r.start(t, logOf(100, 50), handler)
			pass(time.Second)
			ever, now := p.held()
			require.Equal(t, [2]int{40 + 8 + 2, 8}, [2]int{ever, now}, "claimed, and still leased")
			if restart {
				stop()
				r.start(t, logOf(100, 50), handler)
			}
			pass(time.Minute)
			p.requirePaid(t, 100, 50)
			require.Equal(t, [3]int{8, 0, 100}, [3]int{p.mostCalls, p.failed, p.fresh})
		})
	}
}

func TestLanes_PoisonNothingThatTheyHaveClaimedAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		poison, err := middleware.PoisonQueueWithFilter(gochannel.NewGoChannel(gochannel.Config{}, watermill.NopLogger{}), "poison",
			func(err error) bool { return !errors.Is(err, context.Canceled) })
		require.NoError(t, err)
		p, r := newPayments(10*time.Millisecond), &reader{concurrency: 8, window: 100}
		r.start(t, logOf(100, 50), poison(p.guard(t, hangsFrom(40, time.Now().Add(2*time.Second)))))
		pass(time.Minute)
		p.requirePaid(t, 100, 50)
	})
}

func TestLanes_ParkNothingThatTheyHaveClaimedAheadIfItsReleaseFailsForAWhile(t *testing.T) {
	t.Parallel()
	for _, err := range []error{store.ErrUnavailable, errDown} {
		synctest.Test(t, func(t *testing.T) {
			p, r := newPayments(10*time.Millisecond), &reader{concurrency: 8, window: 100}
			p.releaseError, p.releasesFrom = err, time.Now().Add(25*time.Second)
			r.start(t, logOf(100, 50), p.guard(t, hangsFrom(40, time.Now().Add(2*time.Second))))
			pass(time.Second)
			_, now := p.held()
			require.Equal(t, 8+2, now)
			pass(time.Minute)
			p.requirePaid(t, 100, 50)
		})
	}
}

// The call would be cut off, and its outcome unknown.
func TestLanes_BeginNoCallLongAfterItsDeliveryOrTheirStop(t *testing.T) {
	t.Parallel()
	for _, stopAfter := range []time.Duration{400 * time.Millisecond, time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var delivered sync.Map
			var stopped atomic.Bool
			p, r := newPayments(10*time.Millisecond), &reader{concurrency: 8, window: 100}
			handler := p.guard(t, func(offset int) error {
				since, _ := delivered.Load(offset)
				if at, _ := since.(time.Time); stopped.Load() || time.Since(at) > 260*time.Millisecond {
					t.Errorf("the call of %d begins %v after its delivery", offset, time.Since(at))
				}
				return hangsFrom(40, time.Now().Add(20*time.Second))(offset)
			})
			stop := r.start(t, logOf(100, 50), func(msg *message.Message) ([]*message.Message, error) {
				delivered.Store(offsetOf(msg), time.Now())
				return handler(msg)
			})
			pass(stopAfter)
			stopped.Store(true)
			stop()
			require.Zero(t, p.leases)
			require.Greater(t, len(p.leased), 40+8, "some were claimed ahead")
		})
	}
}

func TestLanes_ClaimAheadBehindAMiddlewareThatHoldsALock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, r, lock := newPayments(10*time.Millisecond), &reader{concurrency: 8, window: 100}, make(chan struct{}, 1)
		handler := p.guard(t, lasts(40*time.Millisecond))
		r.start(t, logOf(100, 50), func(msg *message.Message) ([]*message.Message, error) {
			lock <- struct{}{}
			defer func() { <-lock }()
			return handler(msg)
		})
		pass(100 * 50 * time.Millisecond)
		p.requirePaid(t, 100, 50)
	})
}

func TestLanes_ThreeOwnersThatClaimAheadPayOnceAndInOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			const records, keys = 400, 40
			p, random := newPayments(0), rand.New(rand.NewPCG(seed, 0))
			draw := func(n int) (drawn int) {
				p.locked(func() { drawn = random.IntN(n) })
				return drawn
			}
			p.claimTakes = func() time.Duration { return time.Duration(draw(30)) * time.Millisecond }
			var failed sync.Map
			handler := p.guard(t, func(offset int) error {
				if time.Sleep(time.Duration(draw(60)) * time.Millisecond); offset/20%5 == 3 {
					time.Sleep(time.Second)
				}
				if _, before := failed.LoadOrStore(offset, true); !before && draw(10) == 0 {
					return dedup.NoEffect(errDown)
				}
				return nil
			})
			for range 3 {
				owner := &reader{concurrency: 4 + draw(8), window: 20 + draw(50)}
				stop := owner.start(t, logOf(records, keys), handler)
				pass(time.Duration(draw(2000)) * time.Millisecond)
				stop()
				owner.start(t, logOf(records, keys), handler)
			}
			pass(time.Hour)
			p.requirePaid(t, records, keys)
		})
	}
}

func TestLanes_StartTheNextCallsWhileAQuarterAsManyAreSettled(t *testing.T) {
	t.Parallel()
	for keys, want := range map[int]int32{9: 9, 50: 10} { // a key waits for its own settlement
		synctest.Test(t, func(t *testing.T) {
			paying, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
				Config: consumer.Config{Name: "paying", Key: consumer.MessageUUID(), Logger: slog.New(slog.DiscardHandler)}, Recovery: consumer.Manual(),
			})
			require.NoError(t, err)
			var calls, returned atomic.Int32
			settles := make(chan struct{})
			r := &reader{concurrency: 8, window: 100}
			r.start(t, logOf(100, keys), paying.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				if calls.Add(1)-returned.Load() > 8 {
					t.Error("more calls at once than there are workers")
				}
				defer returned.Add(1)
				time.Sleep(50 * time.Millisecond)
				return nil, consumer.Settle(msg.Context(), func(context.Context) error { <-settles; return nil })
			}))
			pass(time.Second)
			require.Equal(t, want, calls.Load())
			close(settles)
			pass(time.Minute)
			require.EqualValues(t, 100, r.floor.Load())
		})
	}
}

// A retry asks for room before it takes its record back, and again before its call.
func TestLanes_LetARetryCallAsSoonAsItHasItsLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var failed atomic.Bool
		p, r := newPayments(0), &reader{concurrency: 1, window: 10}
		r.start(t, logOf(1, 1), p.guard(t, func(int) error {
			if !failed.Swap(true) {
				return dedup.NoEffect(errDown)
			}
			return nil
		}))
		pass(time.Minute)
		p.requirePaid(t, 1, 1)
		require.Zero(t, p.idle)
	})
}
