package webhook

import (
	"context"
	"errors"
	"sync"

	"github.com/oncebox/oncebox/store"
)

// lanes is how many events of one request are stored concurrently, each on its own connection. A batch of a
// thousand must finish within the sender's timeout, or it never succeeds.
const lanes = 4

// storeAll stores each entry that is not stored yet. It skips entries too large for the outbox, and stops if the
// store fails. Entries with the same ordering key are stored in order.
func (i *Ingest) storeAll(ctx context.Context, entries []entry) (tooLarge, failure error) {
	var queues [lanes][]entry
	for n, one := range entries {
		lane := n % lanes
		if one.message.Key != "" {
			lane = one.message.Bucket() % lanes
		}
		queues[lane] = append(queues[lane], one)
	}
	var group sync.WaitGroup
	var large, failures [lanes]error
	for lane, queue := range queues {
		if len(queue) > 0 {
			group.Go(func() { large[lane], failures[lane] = i.storeInOrder(ctx, queue) })
		}
	}
	group.Wait()
	return errors.Join(large[:]...), errors.Join(failures[:]...)
}

func (i *Ingest) storeInOrder(ctx context.Context, queue []entry) (tooLarge, failure error) {
	for _, one := range queue {
		err := i.outage.bridge(ctx, func() error {
			_, err := i.claims.Do(ctx, one.key, func(ctx context.Context) error { return i.store.Append(ctx, one.message) })
			return err
		})
		if errors.Is(err, store.ErrMessage) {
			tooLarge = err
		} else if err != nil {
			return tooLarge, err
		}
	}
	return tooLarge, nil
}
