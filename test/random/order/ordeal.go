package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

// ordeal is what database and broker do to the relays, one thing after another on each side.
type ordeal struct {
	bed    *bed
	crew   *crew
	random *rand.Rand // of the broker
	ended  chan error // gets a value from each side

	ofDatabase, ofBroker []named // but for the failover, which comes once

	mu   sync.Mutex // guards what is counted
	seen map[string]int
}

// named is a trouble and how it is called.
type named struct {
	name string
	what trouble.Trouble
}

func newOrdeal(b *bed, c *crew) *ordeal {
	o := &ordeal{bed: b, crew: c, random: rand.New(rand.NewPCG(b.Seed, 1<<41)), seen: make(map[string]int)}
	database, server := b.database, b.broker.server
	o.ofDatabase = []named{
		{"no login", database.LetsNobodyIn()}, {"password", database.ChangesThePassword()}, {"no rights", database.TakesGrantsBack()},
		{"read-only", database.OnlyReads()}, {"locked", database.LocksTables()},
	}
	if b.number > 0 { // it suffers from those of the first
		return o
	}
	topic := b.broker.topic
	o.ofBroker = []named{
		{"broker killed", server.Dies()}, {"topic made anew", o.makeTopicAnew},
		{"broker's password", server.ChangesThePassword()}, {"topic forbidden", server.Forbids(topic)},
	}
	if b.Broker != brokers.Kafka {
		o.ofBroker = append(o.ofBroker, named{"topic full", server.IsFull(topic)})
	}
	return o
}

// complete reports whether the failover has come, and each other trouble if all are wanted; or whether some never will.
func (o *ordeal) complete() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.ended) > 0 || !o.bed.All && o.seen["failover"] > 0 || len(o.seen) == len(o.ofDatabase)+len(o.ofBroker)+1
}

// lasts is how long a trouble does.
const lasts = time.Second

// begin lets troubles come until end is called, which returns when the last one is over.
func (o *ordeal) begin(ctx context.Context) (end func() error) {
	ctx, cancel := context.WithCancel(ctx)
	o.ended = make(chan error, 2)
	go func() { o.ended <- o.hurtDatabase(ctx) }()
	go func() { o.ended <- o.hurtBroker(ctx) }()
	return func() error {
		cancel()
		return errors.Join(<-o.ended, <-o.ended)
	}
}

// hurtDatabase goes through what a database does. When half is written, the replica takes over.
func (o *ordeal) hurtDatabase(ctx context.Context) error {
	database := o.bed.database
	turn := 0
	for next := time.Now().Add(o.bed.Trouble); ctx.Err() == nil; sleep(ctx, 20*time.Millisecond) {
		what := o.ofDatabase[turn%len(o.ofDatabase)]
		switch {
		case database.HasReplica() && o.bed.committed.Load() >= int64(o.bed.Messages/2):
			what = named{"failover", database.FailsOver()}
		case time.Now().Before(next):
			continue
		default:
			turn++
		}
		if err := o.suffer(ctx, what); err != nil {
			return err
		}
		next = time.Now().Add(o.bed.Trouble)
	}
	return nil
}

// hurtBroker goes through what a broker suffers, in any order.
func (o *ordeal) hurtBroker(ctx context.Context) error {
	all := o.ofBroker
	if len(all) == 0 {
		<-ctx.Done()
		return nil
	}
	for turn := 0; ; turn = (turn + 1) % len(all) {
		if turn == 0 {
			o.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		}
		if sleep(ctx, o.bed.Trouble); ctx.Err() != nil {
			return nil
		}
		if err := o.suffer(ctx, all[turn]); err != nil {
			return err
		}
	}
}

func (o *ordeal) makeTopicAnew(ctx context.Context) (func(context.Context) error, error) {
	return func(context.Context) error { return nil }, o.crew.rest(ctx, o.bed.broker.makeAnew)
}

// suffer has a trouble last for a while, and end also when ctx does.
func (o *ordeal) suffer(ctx context.Context, one named) error {
	lasting := context.WithoutCancel(ctx)
	end, err := one.what(lasting)
	if err != nil {
		return fmt.Errorf("begin trouble %q: %w", one.name, err)
	}
	sleep(ctx, lasts)
	if err := end(lasting); err != nil {
		return fmt.Errorf("end trouble %q: %w", one.name, err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.seen[one.name]++
	return nil
}

// String says what has happened how often.
func (o *ordeal) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := make([]string, 0, len(o.seen))
	for _, name := range slices.Sorted(maps.Keys(o.seen)) {
		all = append(all, fmt.Sprintf("%s %d", name, o.seen[name]))
	}
	return strings.Join(all, ", ")
}
