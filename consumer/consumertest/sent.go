package consumertest

import (
	"cmp"
	"context"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// page is more than the messages of a test take.
var page = store.Limit{Messages: 1000, Bytes: 1 << 20}

// begin notes where the harness's part of the outbox begins. An outbox that is a queue also shows what is there already.
func (h *Harness) begin(ctx context.Context) error {
	opening, err := h.store.Open(ctx, nil)
	if err != nil {
		return err
	}
	h.since = opening.Cur
	h.earlier, err = h.window(ctx)
	return err
}

// sent returns the messages that were committed since the harness was made.
func (h *Harness) sent(ctx context.Context) ([]store.Message, error) {
	found, err := h.window(ctx)
	var messages []store.Message
	for _, one := range found {
		if !slices.ContainsFunc(h.earlier, func(other store.Outgoing) bool { return other.Number == one.Number && other.ID == one.ID }) {
			messages = append(messages, one.Message)
		}
	}
	return messages, err
}

// window reads the outbox as a relay does: everything committed between two snapshots.
func (h *Harness) window(ctx context.Context) ([]store.Outgoing, error) {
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
	return found, nil
}
