package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

var (
	errRefused = errors.New("refused")
	errLater   = dedup.RetryAfter(errRefused, 10*time.Minute)
)

var (
	withLanes = wiring{lanes: transactionalLanes}
	withBoth  = wiring{lanes: transactionalLanes, deferred: true}
)

// measureFailing is workload C: one message in each hundred fails. With default settings it is dead after 113 to 151 s.
// Those that still live when the arrivals end succeed then, so that the books can be closed, and show whether the
// later messages of their keys have waited.
func (b *bench) measureFailing(ctx context.Context, out io.Writer) error {
	a := b.arrivals(50, 155*time.Second)
	fails := func(n int) bool {
		n -= b.leading()
		return n >= 0 && n%100 == scatter(n/100, 100)
	}
	troubled := b.steadyPlan(a)
	troubled.mayDie = fails
	return b.compare(ctx, out, comparison{
		name: "failing", trouble: "1 % fail", arrivals: a, wirings: []wiring{withBoth}, plan: troubled, behind: troubled.behind(fails),
		fail: func(n int, now time.Duration) error {
			if fails(n) && now < a.length {
				return errRefused
			}
			return nil
		},
	})
}

// measureLater is workload D: the first message asks for ten minutes. Its key has every hundredth message of its
// partition, and still waits at the end.
func (b *bench) measureLater(ctx context.Context, out io.Writer) error {
	a := b.arrivals(30, 80*time.Second)
	troubled := b.steadyPlan(a)
	stuck := func(n int) bool { return n >= b.leading() && (n-b.leading())%(100*b.partitions) == 0 }
	troubled.key, troubled.mayWait = withOwnKey(troubled.key, stuck), stuck
	return b.compare(ctx, out, comparison{
		name: "later", trouble: "one asks for 10 min", arrivals: a, wirings: []wiring{withLanes, withBoth}, plan: troubled, behind: stuck,
		fail: func(n int, _ time.Duration) error {
			if n == b.leading() {
				return errLater
			}
			return nil
		},
	})
}

// withOwnKey gives some messages of one partition a key that no other has.
func withOwnKey(key func(n int) int, chosen func(n int) bool) func(n int) int {
	return func(n int) int {
		if chosen(n) {
			return -1
		}
		return key(n)
	}
}

// comparison asks what failures do to the other messages.
type comparison struct {
	name, trouble string
	arrivals      arrivals
	wirings       []wiring
	plan          plan
	fail          func(n int, now time.Duration) error
	// behind tells the messages that fail, or have a failing one before them in their key. The others are healthy.
	behind func(n int) bool
}

// compare runs each wiring on each broker without failures and with them. Its figure is the worst ratio of their p99.
func (b *bench) compare(ctx context.Context, out io.Writer, c comparison) error {
	var all []*steady
	for _, broker := range b.brokers {
		for _, w := range c.wirings {
			all = append(all, &steady{broker: broker, wiring: w, plan: b.steadyPlan(c.arrivals)}, &steady{broker: broker, wiring: w, plan: c.plan, fail: c.fail})
		}
	}
	fmt.Fprintf(os.Stderr, "%s: %d consumers for %v …\n", c.name, len(all), c.arrivals.length)
	if err := b.sideBySide(ctx, c.arrivals, all); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nSteady arrivals for %v, side by side; each message is a row. Healthy messages, from the producer to COMMIT.\n", c.arrivals.length)
	table := newTable(out, "\tfailures\tsent a second\thealthy\tp50\tp99\tlongest\tp99 over none\tdead letters")
	var calm time.Duration
	worst := 0.0
	for _, s := range all {
		healthy, trouble := s.waits(c.behind), c.trouble
		if s.fail == nil {
			calm, trouble = healthy.percentile(99), "none"
		}
		over := healthy.percentile(99).Seconds() / calm.Seconds()
		if s.fail != nil {
			worst = max(worst, over)
		}
		fmt.Fprintf(table, "%s\t%s\t%.0f\t%d\t%v\t%v\t%v\t%.2f\t%d\t\n", s.name(), trouble, s.rate(), len(healthy),
			rounded(healthy.percentile(50)), rounded(healthy.percentile(99)), rounded(healthy.percentile(100)), over, s.dead)
	}
	b.note(c.name, "%.2f", worst)
	return table.Flush()
}

func rounded(wait time.Duration) time.Duration { return wait.Round(100 * time.Microsecond) }

// measureOutage is workload E: on Kafka, everything fails for 170 s of 200, from the fifth second on. Its figure is the
// most dead letters with lanes or Defer, and those without either.
func (b *bench) measureOutage(ctx context.Context, out io.Writer) error {
	a := b.arrivals(30, 200*time.Second)
	from, until := a.length*5/200, a.length*175/200
	p := b.steadyPlan(a)
	p.mayDie = func(int) bool { return true }
	var all []*steady
	for _, w := range []wiring{{}, withLanes, withBoth, {deferred: true}} {
		all = append(all, &steady{broker: brokers.Kafka, wiring: w, plan: p, fail: func(_ int, now time.Duration) error {
			if now >= from && now < until {
				return errRefused
			}
			return nil
		}})
	}
	fmt.Fprintf(os.Stderr, "outage: %d consumers for %v …\n", len(all), a.length)
	if err := b.sideBySide(ctx, a, all); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nSteady arrivals for %v, side by side; everything fails for %v.\n", a.length, until-from)
	table := newTable(out, "\tsent a second\tdead letters\tits messages are through after")
	most := 0
	for _, s := range all {
		if s.wiring != (wiring{}) {
			most = max(most, s.dead)
		}
		fmt.Fprintf(table, "%s\t%.0f\t%d\t%v\t\n", s.name(), s.rate(), s.dead, s.caughtUp(until).Round(100*time.Millisecond))
	}
	b.note("outage", "%d/%d", most, all[0].dead)
	return table.Flush()
}

// caughtUp is how long after a time, since the arrivals began, the last of the messages sent before it was committed.
func (s *steady) caughtUp(since time.Duration) (after time.Duration) {
	since += time.Duration(s.began.Load())
	for n, sent := range s.sent {
		if sent < since {
			after = max(after, time.Duration(s.committed[n].Load())-since)
		}
	}
	return after
}
