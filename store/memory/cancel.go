package memory

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/store"
)

var _ store.Canceler = (*Store)(nil)

// cancellation keeps delayed messages from relays and other transactions until its own ends.
type cancellation struct {
	in   *work
	done chan struct{} // closed at its end
}

// Cancel removes delayed messages in the transaction of ctx; see [store.Canceler].
func (s *Store) Cancel(ctx context.Context, which store.Delayed) (canceled int, err error) {
	tx, err := TxFrom(ctx)
	if err != nil {
		return 0, err
	}
	if err := which.Validate(); err != nil {
		return 0, fmt.Errorf("cancel delayed messages: %w", err)
	}
	for ctx.Err() == nil {
		var other *cancellation
		s.mu.Lock()
		err := tx.use(func() { canceled, other = s.outbox.cancel(tx, which) })
		s.mu.Unlock()
		if other == nil {
			return canceled, err
		}
		select {
		case <-other.done:
		case <-ctx.Done():
		}
	}
	return 0, fmt.Errorf("cancel delayed messages: %w", ctx.Err())
}

// cancel changes nothing if another transaction holds one of the messages. The store and tx are locked.
func (o *outbox) cancel(tx *Tx, which store.Delayed) (canceled int, other *cancellation) {
	var free []*delayed
	for i := range o.delayed {
		switch one := &o.delayed[i]; {
		case !which.Selects(one.Message):
		case one.held == nil:
			free = append(free, one)
		case one.held.in != tx.work:
			return 0, one.held
		}
	}
	for _, one := range free {
		one.held = &cancellation{tx.work, make(chan struct{})}
	}
	before := len(tx.sent)
	tx.sent = slices.DeleteFunc(tx.sent, which.Selects)
	canceled = len(free) + before - len(tx.sent)
	tx.ids.Repeats = tx.ids.Repeats || canceled > 0
	tx.cancels = tx.cancels || len(free) > 0
	return canceled, nil
}

// endCancellations removes or frees the messages that a closed transaction holds. The store is locked.
func (o *outbox) endCancellations(w *work, committed bool) {
	if !w.cancels {
		return
	}
	kept := o.delayed[:0]
	for _, one := range o.delayed {
		if one.held != nil && one.held.in == w {
			close(one.held.done)
			if one.held = nil; committed {
				continue
			}
		}
		kept = append(kept, one)
	}
	clear(o.delayed[len(kept):])
	o.delayed = kept
	o.watches.wake()
}
