package consumertest

import (
	"cmp"
	"context"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// page is more than the messages of a test take.
var page = store.Limit{Messages: 1000, Bytes: 1 << 20}

// sent reads the outbox as a relay does: everything committed between two snapshots.
func (h *Harness) sent(ctx context.Context) ([]store.Message, error) {
	opening, err := h.store.Open(ctx, []string{h.since})
	if err != nil || opening.Cur == h.since {
		return nil, err
	}
	var found []store.Outgoing
	for bucket := range store.Buckets {
		window := store.Cursor{
			Bucket: bucket, Prev: h.since, Cur: opening.Cur, Last: opening.Starts[h.since], High: opening.High, Incarnation: opening.Incarnation,
		}
		for window.Last < window.High {
			pages, err := h.store.Read(ctx, []store.Cursor{window}, page)
			if err != nil {
				return nil, err
			}
			found = append(found, pages[0].Messages...)
			window.Last = pages[0].Through
		}
	}
	slices.SortFunc(found, func(a, b store.Outgoing) int { return cmp.Compare(a.Number, b.Number) })
	messages := make([]store.Message, len(found))
	for i, one := range found {
		messages[i] = one.Message
	}
	return messages, nil
}
