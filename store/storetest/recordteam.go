package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// generations bounds the generations of an intent that keeps failing.
const generations = 3

// team are workers that handle the same few records. They die, and wake up late; their leases
// run out at any time.
type team struct {
	bench
	clock sync.Mutex // Advance is not called twice at once
}

// worker is one of them, with the leases that it has let go of.
type worker struct {
	*team
	random *rand.Rand
	lost   []store.RecordLease
}

// manyOwners lets a team work until every record has ended, and then counts effects.
func manyOwners(t *testing.T, b bench, seed uint64) {
	claims := make([]store.RecordClaim, 8)
	for i := range claims {
		claims[i] = recordOf(t, fmt.Sprint(i))
		claims[i].Consumer.Retention = 100 * 365 * day // none expires, however often the clock is moved
	}
	all := &team{bench: b}
	ctx := context.WithoutCancel(t.Context())
	var working sync.WaitGroup
	for number := range 12 {
		working.Go(func() {
			w := &worker{team: all, random: rand.New(rand.NewPCG(seed, uint64(number)))}
			for _, i := range w.random.Perm(len(claims)) {
				if err := w.handle(ctx, claims[i]); err != nil {
					t.Errorf("%v", err)
					return
				}
			}
			for _, lease := range w.lost {
				if err := w.settle(ctx, lease, nil); !errors.Is(err, dedup.ErrLeaseLost) {
					t.Errorf("settle a record that has ended: %v", err)
				}
			}
		})
	}
	working.Wait()
	var wanted []string
	for _, claim := range claims {
		record := b.find(claim).Record
		if record.Status == dedup.Completed {
			wanted = append(wanted, effectOf(claim.ID, record.Generation))
			continue
		}
		require.Equal(t, dedup.ClassPermanent, record.Failure)
		require.Equal(t, generations, record.Generation)
	}
	b.written(wanted...)
	require.Empty(t, b.unresolved(0))
}

func effectOf(id dedup.ClaimID, generation int) string { return fmt.Sprint(id, " ", generation) }

// handle delivers a claim until its record has ended.
func (w *worker) handle(ctx context.Context, claim store.RecordClaim) error {
	for {
		lease, held, err := w.Records.Take(ctx, claim)
		if err != nil {
			return fmt.Errorf("take: %w", err)
		}
		if held != nil {
			switch dedup.Decide(held.Record, claim.Fingerprint, held.Now) {
			case dedup.Replay:
				return nil
			case dedup.FailedBefore:
				if held.Record.Generation == generations {
					return nil
				}
				lease, err = w.Records.Renew(ctx, claim, held.Record.LockVersion)
			case dedup.Retry, dedup.Recover:
				lease, err = w.Records.Reclaim(ctx, claim, held.Record.LockVersion)
			default:
				if err := w.wait(ctx); err != nil {
					return err
				}
				continue
			}
		}
		if errors.Is(err, dedup.ErrLeaseLost) || errors.Is(err, dedup.ErrLeaseLive) {
			continue // another was faster
		}
		if err == nil {
			err = w.run(ctx, lease)
		}
		if err != nil {
			return err
		}
	}
}

// wait lets all leases run out, now and then.
func (w *worker) wait(ctx context.Context) error {
	if w.random.IntN(10) > 0 {
		return nil
	}
	w.clock.Lock()
	defer w.clock.Unlock()
	return w.Advance(ctx, leaseLength+1)
}

// run is one run of a handler, which may have lost its lease meanwhile.
func (w *worker) run(ctx context.Context, lease store.RecordLease) (err error) {
	switch w.random.IntN(6) {
	case 0: // it dies
		w.lost = append(w.lost, lease)
	case 1: // one that died before wakes up, and writes first
		if len(w.lost) > 0 {
			err = w.settle(ctx, w.lost[w.random.IntN(len(w.lost))], nil)
		}
		w.lost = append(w.lost, lease)
	case 2:
		err = w.Records.ReleaseRecord(ctx, lease, store.Release{Repeatable: true, Counted: true})
	case 3:
		err = w.Records.SettleRecord(ctx, lease, store.Ending{Class: dedup.ClassPermanent}, nil)
	case 4:
		err = w.settle(ctx, lease, errWrite)
		w.lost = append(w.lost, lease)
	default:
		err = w.settle(ctx, lease, nil)
	}
	if errors.Is(err, dedup.ErrLeaseLost) || errors.Is(err, errWrite) {
		return nil
	}
	return err
}

// settle completes a record with its effect, unless failure comes after that.
func (w *worker) settle(ctx context.Context, lease store.RecordLease, failure error) error {
	return w.Records.SettleRecord(ctx, lease, store.Ending{}, func(ctx context.Context) error {
		if err := w.Write(ctx, effectOf(lease.ClaimID, lease.Generation)); err != nil {
			return err
		}
		return failure
	})
}
