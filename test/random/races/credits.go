package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

// In the scene "credits", each message goes to three instances of a store on DynamoDB at once. Its handler reads a balance,
// adds one, and sends the result. The first instance and the last also run a relay.

const (
	accounts = 20
	// atOnce is how many messages are under way.
	atOnce = 6
	// faultShare is the share of requests that each fault befalls.
	faultShare = 0.03
)

var (
	skews  = []time.Duration{-time.Second, 0, time.Second}
	faults = []dynamotest.Fault{dynamotest.Lost, dynamotest.Conflict, dynamotest.Throttled}
)

// accountOf gives two neighbours the same account, so that they race for it.
func accountOf(payment int) string { return fmt.Sprint("account-", payment/2%accounts) }

// instance is what a process would have.
type instance struct {
	*rig.DynamoDB
	handle message.HandlerFunc

	runs, busy, leased, published atomic.Int64
}

func newInstance(table string, skew time.Duration) (*instance, error) {
	db, err := rig.OpenDynamoDB("", dynamodb.Config{Table: table})
	if err != nil {
		return nil, err
	}
	db.Wire.Skew(skew)
	in := &instance{DynamoDB: db}
	credits, err := consumer.New(db.Store, consumer.Config{Name: "credits", Key: rig.ByID, Logger: rig.Quiet, BusyHold: -1, OnEvent: func(_ context.Context, event consumer.Event) {
		if event.Kind == consumer.EventBusy {
			in.busy.Add(1)
		}
	}})
	if err != nil {
		return nil, err
	}
	in.handle = credits.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, in.credit(msg.Context(), msg.UUID) })
	return in, nil
}

func (in *instance) credit(ctx context.Context, id string) error {
	in.runs.Add(1)
	payment, _ := strconv.Atoi(id) // the scene has numbered it
	account := accountOf(payment)
	seen, err := in.Note(ctx, account)
	if err != nil {
		return err
	}
	balance, _ := strconv.Atoi(seen) // 0 if it is new
	return errors.Join(dynamodb.AddSeen(ctx, in.Replace(account, seen, strconv.Itoa(balance+1))),
		in.Append(ctx, outbox.Message{Topic: "balances", Key: account, Payload: fmt.Append(nil, payment, balance+1)}))
}

func (in *instance) relay(ctx context.Context, to outbox.Sink) error {
	relay, err := outbox.NewRelay(in.Store, to, outbox.RelayConfig{LeaseFor: 6 * time.Second, Logger: rig.Quiet, OnEvent: func(_ context.Context, event outbox.Event) {
		switch event.Kind {
		case outbox.EventLeased:
			in.leased.Add(1)
		case outbox.EventPublished:
			in.published.Add(int64(event.Count))
		}
	}})
	if err != nil {
		return err
	}
	return relay.Run(ctx)
}

func credit(ctx context.Context, messages int, out io.Writer) (err error) {
	table, all := rig.Name(), make([]*instance, len(skews))
	for i, skew := range skews {
		if all[i], err = newInstance(table, skew); err != nil {
			return err
		}
	}
	first, last := all[0], all[len(all)-1]
	if err := first.Create(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, first.Remove(ctx)) }()

	sink := newRecorder()
	running, during := errgroup.WithContext(ctx)
	relaying, stop := context.WithCancel(during)
	running.Go(func() error { return first.relay(relaying, sink) })
	running.Go(func() error { return last.relay(relaying, sink) })
	running.Go(func() error {
		defer stop()
		if err := rig.Until(during, "both relays have buckets", func() bool { return first.leased.Load() > 0 && last.leased.Load() > 0 }); err != nil {
			return err
		}
		for seed, in := range all {
			in.Wire.Inject(dynamotest.AtRandom(uint64(seed), faultShare, faults...))
			defer in.Wire.Inject(nil)
		}
		if err := deliverThrice(during, all, messages); err != nil {
			return err
		}
		_ = rig.Until(during, "all is published", func() bool { return sink.audit(messages).lost == 0 }) // or the audit says so
		return nil
	})
	if err := running.Wait(); err != nil {
		return err
	}
	return report(ctx, all, sink.audit(messages), messages, out)
}

func deliverThrice(ctx context.Context, all []*instance, messages int) error {
	under, ctx := errgroup.WithContext(ctx)
	under.SetLimit(atOnce)
	for payment := 0; payment < messages && ctx.Err() == nil; payment++ {
		under.Go(func() error {
			var copies errgroup.Group
			for _, in := range all {
				copies.Go(func() error { return rig.DeliverUntilAcked(ctx, in.handle, strconv.Itoa(payment)) })
			}
			return copies.Wait()
		})
	}
	return under.Wait()
}

func report(ctx context.Context, all []*instance, events tally, messages int, out io.Writer) error {
	first, last := all[0], all[len(all)-1]
	owed := make(map[string]int)
	for payment := range messages {
		owed[accountOf(payment)]++
	}
	var effects tally
	for account, due := range owed {
		note, err := first.Note(ctx, account)
		if err != nil {
			return err
		}
		balance, _ := strconv.Atoi(note) // 0 if there is none
		effects.lost, effects.doubled = effects.lost+max(due-balance, 0), effects.doubled+max(balance-due, 0)
	}
	early, err := first.Now(ctx)
	late, failure := last.Now(ctx)
	if err = cmp.Or(err, failure); err != nil {
		return err
	}
	var runs, busy int64
	met := make(map[dynamotest.Fault]int)
	for _, in := range all {
		runs, busy = runs+in.runs.Load(), busy+in.busy.Load()
		for _, fault := range faults {
			met[fault] += in.Wire.Counts()[string(fault)]
		}
	}
	fmt.Fprintf(out, "CREDITS messages=%d runs=%d busy=%d lost_answers=%d conflicts=%d throttled=%d clocks_apart=%.1fs relayed=%d+%d inherited=%d "+
		"lost=%d doubled=%d events_lost=%d events_doubled=%d reordered=%d\n",
		messages, runs, busy, met[dynamotest.Lost], met[dynamotest.Conflict], met[dynamotest.Throttled], late.Sub(early).Seconds(),
		first.published.Load(), last.published.Load(), events.inherited, effects.lost, effects.doubled, events.lost, events.doubled, events.reordered)
	switch {
	case effects != tally{}, events != tally{inherited: events.inherited}:
		return errors.New("effects or events are lost, doubled or out of order")
	case min(met[dynamotest.Lost], met[dynamotest.Conflict], met[dynamotest.Throttled]) == 0, late.Sub(early) < time.Second:
		return errors.New("a fault has not happened")
	case busy == 0, runs == int64(messages), first.published.Load() == 0, last.published.Load() == 0:
		return errors.New("deliveries or handlers have not raced, or a relay has published nothing")
	}
	return nil
}
