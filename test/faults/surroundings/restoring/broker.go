package restoring

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
)

// topics are all that a history uses.
var topics = []string{string(ByMessage), string(ByDelay), string(ByPurchase), "due"}

// rewind deletes the durables of the restored database, as the manual says.
func (h *history) rewind(ctx context.Context) error {
	for _, topic := range topics {
		stream, err := h.js.Stream(ctx, h.topic(topic))
		if err != nil {
			return err
		}
		var names []string
		for one := range stream.ListConsumers(ctx).Info() {
			if one.Config.Durable != "" {
				names = append(names, one.Name)
			}
		}
		for _, name := range names {
			err = errors.Join(err, stream.DeleteConsumer(ctx, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (h *history) dropStreams(ctx context.Context) {
	for _, topic := range topics {
		_ = h.js.DeleteStream(context.WithoutCancel(ctx), h.topic(topic)) // it may not have been made
	}
}

// awaitQuiet returns when no message is on its way, and no saga can go on. With delays, it also waits for delayed messages.
func (h *history) awaitQuiet(ctx context.Context, delays bool) error {
	ctx, cancel := context.WithTimeout(ctx, h.Patience)
	defer cancel()
	for before := int64(-1); deadline.Sleep(ctx, 400*time.Millisecond); {
		sent, busy, err := h.traffic(ctx, delays)
		switch {
		case err != nil && ctx.Err() == nil:
			return err
		case busy != "" || err != nil:
			before = -1
		case sent == before:
			return nil
		default:
			before = sent
		}
	}
	_, busy, _ := h.traffic(context.WithoutCancel(ctx), delays)
	return fmt.Errorf("%w: %s", errRestless, busy)
}

var errRestless = errors.New("the work does not end")

// traffic returns how many messages were ever sent, and names something that is busy.
func (h *history) traffic(ctx context.Context, delays bool) (sent int64, busy string, err error) {
	err = h.pool.QueryRow(ctx, whatIsBusy, delays).Scan(&busy)
	for i := 0; i < len(topics) && err == nil && busy == ""; i++ {
		var count int64
		var unread string
		count, unread, err = h.backlog(ctx, h.topic(topics[i]))
		if sent += count; unread != "" {
			busy = "topic " + topics[i] + ": " + unread
		}
	}
	return sent, busy, err
}

// whatIsBusy asks the tables, since the store's own reports cost more than the shop.
const whatIsBusy = `SELECT CASE
	WHEN EXISTS (SELECT FROM oncebox.saga WHERE status IN ('RUNNING', 'COMPENSATING') AND command <> 'awaited' AND attempts = 0) THEN 'a saga'
	WHEN (SELECT count(*) FROM oncebox.saga WHERE status = 'UNKNOWN' AND command <> 'awaited') > (SELECT count(*) FROM oncebox.idempotency_store
		WHERE failure_class = 'indeterminate' AND status = 'FAILED' AND consumer IN (SELECT id FROM oncebox.consumer WHERE name = 'steps'))
		THEN 'a saga whose record is decided'
	WHEN $1 AND EXISTS (SELECT FROM oncebox.outbox_delayed) THEN 'a delay'
	WHEN EXISTS (SELECT FROM oncebox.outbox JOIN oncebox.outbox_position USING (bucket) WHERE NOT pg_visible_in_snapshot(xid, prev)
		AND NOT coalesce(pg_visible_in_snapshot(xid, cur) AND outbox.id <= last_id, false)) THEN 'the outbox'
	ELSE '' END`

// backlog returns how many messages a topic has, and the position of a reader that is behind.
func (h *history) backlog(ctx context.Context, topic string) (count int64, behind string, err error) {
	stream, err := h.js.Stream(ctx, topic)
	if err != nil {
		return 0, "", err
	}
	state, durables := stream.CachedInfo().State, stream.ListConsumers(ctx)
	for one := range durables.Info() {
		if one.Config.Durable == "" { // a sink's, which looks for first copies
			continue
		}
		if one.Delivered.Stream < state.LastSeq || one.NumAckPending > 0 {
			behind = fmt.Sprintf("%d of %d delivered, %d unacked, %d pulls wait", one.Delivered.Stream, state.LastSeq, one.NumAckPending, one.NumWaiting)
		}
	}
	return int64(state.Msgs), behind, durables.Err()
}
