package growth_test

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// idle runs the statements of a relay and a retrier that have nothing to do.
func (s scene) idle(ctx context.Context, cursor store.Cursor) {
	cursor.Ahead = 0
	must(s.st.Lease(ctx, store.LeaseRequest{Relay: cursor.Relay, For: time.Hour, Idle: []store.Cursor{cursor}}))
	must(s.st.Lease(ctx, store.LeaseRequest{Relay: cursor.Relay, For: time.Hour, Unparked: []int{0, 1}}))
	await := func(news <-chan struct{}, stop func()) {
		defer stop()
		if news != nil {
			<-news
		}
	}
	await(s.st.WatchOutbox(ctx, store.Opening{Cur: cursor.Prev, Incarnation: "another server"}, time.Millisecond))
	var of store.Retrier // one that has news
	const last = `SELECT coalesce(max(name), 'unknown') FROM consumer WHERE id = (SELECT max(consumer) FROM inbox_deferred)`
	check(s.owner.QueryRow(ctx, last).Scan(&of.Consumer.Name))
	await(s.st.WatchDeferred(ctx, of, time.Millisecond))
}
