package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/engine"
)

// flowOptions are lanes and deferral. All messages have one ordering key, so that they keep their order, unless the
// option "many-keys" gives each number its own. To run the test on a release without these features, empty this file
// and whole.go.
var flowOptions = []*option{
	{part: part{name: "lanes"}, percent: 25, wire: func(w *wiring) {
		w.lanes = 3
		w.subscribing = func(config *sqlqueue.Config) {
			if config.Concurrency, config.OrderingKey = w.lanes, w.orderingKey; w.formName == "leased" {
				config.Concurrency = 4 // the fewest that lend a worker
			}
		}
	}},
	{part: part{name: "defer"}, percent: 30, wire: func(w *wiring) { w.defers, w.idle = deferring, noneDeferred }},
	{part: part{name: "defer-late", excludes: neverRuns, needs: "defer"}, percent: 4, wire: func(w *wiring) {
		w.deferAfter, w.consumer.NackDelay = time.Millisecond, time.Millisecond // the second failure has twice that delay
	}},
	{part: part{name: "many-keys", excludes: meetsOthers}, percent: 50, wire: func(w *wiring) { w.manyKeys = true }},
	{part: part{name: "unordered"}, percent: 15, wire: func(w *wiring) { w.unordered = true }},
	// No message is stale, but each claim takes the way that would find out.
	{part: part{name: "versions", has: needsLetters}, percent: 10, wire: func(w *wiring) {
		w.consumer.Version = func(msg *message.Message) (string, int64, error) {
			owner := msg.Metadata.Get("owner")
			return owner + " " + msg.Metadata.Get("number"), w.versionOf(owner), nil
		}
	}},
	// Two entities get their versions out of order, and some twice. An early ack would let the next message overtake.
	{part: part{name: "stale-versions", has: meetsOthers, excludes: acksEarly, needs: "versions"}, percent: 12, wire: func(w *wiring) {
		// A service has the versions of its types. An unknown outcome applies its version, and so does a message that a
		// processor inside the consumer ignores. The two types of commands race.
		if w.whole != nil || slices.Contains([]string{"leased", "then-leased", "cqrs-middleware", "cqrs-commands"}, w.formName) {
			return
		}
		w.disordered = func(msg *message.Message) (string, int64, error) {
			number, err := strconv.Atoi(msg.Metadata.Get("number"))
			return strconv.FormatBool(number%3 == 0), []int64{0, 0, 2, 1, 1, 2, -1, 3}[number%8], err
		}
		w.consumer.Version = w.disordered
	}},
}

func init() {
	options, allOptions = slices.Concat(options, flowOptions), slices.Concat(allOptions, flowOptions)
	emptyRest += `; DELETE FROM oncebox.inbox_deferred; DELETE FROM oncebox.inbox_retrier; DELETE FROM oncebox.inbox_version; DELETE FROM oncebox.inbox_run`
}

// versionOf makes the second owner's messages stale, if their entities are taken for those of the first.
func (w *wiring) versionOf(owner string) int64 {
	if w.owners && owner == "second" {
		return 1
	}
	return 2
}

func (w *wiring) orderingKey(msg *message.Message) string {
	if w.manyKeys {
		return msg.Metadata.Get("number")
	}
	return "all"
}

// deferConfig lets messages pass a dead letter, as they do with the plain driver.
func (w *wiring) deferConfig() consumer.DeferConfig {
	return consumer.DeferConfig{After: w.deferAfter, OrderingKey: w.orderingKey, OnDead: consumer.ContinueKey, PollEvery: 50 * time.Millisecond}
}

// deferring lets the first consumer of a group's handler defer.
func deferring(s *service, group string, sub message.Subscriber) message.Subscriber {
	var err error
	switch {
	case s.formName == "consumer-by-tenant", s.formName == "cqrs-commands": // no consumer has a subscription to itself
	case s.formName == "leased":
		sub, err = s.leased(group).Defer(sub, s.deferConfig())
	case group == "orders":
		sub, err = s.consumer("billing").Defer(sub, s.deferConfig())
	case s.whole == nil:
		sub, err = s.consumer(group).Defer(sub, s.deferConfig())
	}
	s.wrong = errors.Join(s.wrong, err)
	return sub
}

// countDeferred also ends the leases that are older than two seconds. They last minutes here, and a cut connection may
// have lost one.
const countDeferred = `
WITH ended AS (
  UPDATE oncebox.inbox_deferred SET due = now()
  WHERE id IN (SELECT id FROM oncebox.inbox_deferred WHERE lease IS NOT NULL AND due < now() + $1 FOR UPDATE SKIP LOCKED))
SELECT count(*) FROM oncebox.inbox_deferred`

func noneDeferred(ctx context.Context, b *bed) (bool, error) {
	var left int
	err := b.pool.QueryRow(ctx, countDeferred, patience+engine.DefaultBusyHold-2*time.Second).Scan(&left)
	return left == 0, err
}
