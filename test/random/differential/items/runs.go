package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// patience is after how long a program has stalled.
const patience = 2 * time.Minute

// trial runs the program on its store.
func (p program) trial(ctx context.Context) (got books, ended bool, err error) {
	var keys store.AEAD
	if p.has(encrypted) {
		if keys, err = sealed.New(); err != nil {
			return got, false, err
		}
	}
	b, err := beds[p.kind](ctx, p, keys)
	defer b.close(ctx)
	if err != nil {
		return got, false, err
	}
	handlers, err := p.handlers(b)
	if err != nil {
		return got, false, err
	}
	running, stop := context.WithTimeout(ctx, patience)
	defer stop()
	published := &sink{events: make(map[string][]string), seen: make(map[string]bool)}
	deliver := func(ctx context.Context) error { return p.deliver(ctx, b, handlers) }
	if from, has := b.stores[0].(store.Outbox); has {
		err = p.relayAround(running, from, published, deliver)
	} else {
		err = deliver(running)
	}
	if running.Err() != nil || err != nil {
		return got, false, nil
	}
	got.events = published.events
	got.entries, err = b.booked(ctx)
	letters, listing := b.stores[0].Letters(ctx, "billing", 1000)
	for _, one := range letters {
		got.letters = append(got.letters, fmt.Sprint(one.Metadata["id"], " ", one.Metadata["amount"], " ", one.Class))
	}
	slices.Sort(got.entries)
	slices.Sort(got.letters)
	return got, true, cmp.Or(err, listing)
}

func (p program) relayAround(ctx context.Context, from store.Outbox, to *sink, work func(context.Context) error) error {
	config := outbox.RelayConfig{RetryMin: time.Millisecond, RetryMax: 10 * time.Millisecond, PollMax: 20 * time.Millisecond}
	if p.has(smallPages) {
		config.PageMessages = 1
	}
	relay, err := outbox.NewRelay(from, to, config)
	if err != nil {
		return err
	}
	return relay.RunAround(ctx, work)
}

// handlers returns that of each process.
func (p program) handlers(b *bed) (all []message.HandlerFunc, err error) {
	fingerprint, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "amount"}}})
	config := consumer.Config{Name: "billing", Key: consumer.Metadata("id"), Fingerprint: fingerprint, MaxAttempts: maxAttempts, BusyHold: -1}
	var mu sync.Mutex // guards runs
	runs := make(map[string]int)
	isLeased := p.has(leased) || p.kind == "redis"
	handle := func(msg *message.Message) ([]*message.Message, error) {
		id, account, step := msg.Metadata.Get("id"), msg.Metadata.Get("account"), msg.Metadata.Get("step")
		mu.Lock()
		run := runs[id]
		runs[id]++
		mu.Unlock()
		entries, err := steps[step](id, run)
		if step == ignoresLoss {
			_ = b.loseAnswer(msg.Context())
		} else if step == losesAnswers && run <= maxAttempts {
			err = dedup.NoEffect(fmt.Errorf("read: %w", b.loseAnswer(msg.Context())))
		}
		book := func(ctx context.Context) error { return cmp.Or(b.before(ctx, step), b.book(ctx, account, entries)) }
		switch {
		case !isLeased: // what it has booked is undone if it fails
			return nil, cmp.Or(book(msg.Context()), err)
		case err != nil:
			return nil, err
		case p.kind == "redis":
			return nil, book(msg.Context())
		}
		return nil, consumer.Settle(msg.Context(), book)
	}
	for i := 0; i < len(b.stores) && err == nil; i++ {
		var made interface {
			Middleware(message.HandlerFunc) message.HandlerFunc
		}
		if isLeased {
			made, err = consumer.NewLeased(b.stores[i], consumer.LeasedConfig{Config: config, Recovery: consumer.Manual(), WithholdKeys: p.has(withheld)})
		} else {
			made, err = consumer.New(b.stores[i], config)
		}
		if err == nil {
			all = append(all, made.Middleware(handle))
		}
	}
	return all, err
}

// deliver gives each account's lines to the handlers in turn, each until it is acked.
func (p program) deliver(ctx context.Context, b *bed, handlers []message.HandlerFunc) error {
	defer b.inject(p.has(faults))()
	copies := 1
	if p.has(atOnce) {
		copies = 2
	}
	lanes := make(map[string][]line)
	for _, one := range p.lines {
		lanes[one.account] = append(lanes[one.account], one)
	}
	var accounts sync.WaitGroup
	for _, lane := range lanes {
		accounts.Go(func() {
			for i, one := range lane {
				var deliveries sync.WaitGroup
				for copy := range copies {
					deliveries.Go(func() { one.untilAcked(ctx, handlers[(i+copy)%len(handlers)]) })
				}
				deliveries.Wait()
			}
		})
	}
	accounts.Wait()
	return ctx.Err()
}

func (l line) untilAcked(ctx context.Context, handle message.HandlerFunc) {
	for err := errors.New("not delivered"); err != nil && ctx.Err() == nil; {
		msg := message.NewMessageWithContext(ctx, l.id, fmt.Appendf(nil, `{"amount":%d}`, l.amount))
		msg.Metadata = message.Metadata{"id": l.id, "account": l.account, "step": l.step, "amount": strconv.Itoa(l.amount)}
		consumer.WithNackDelay(msg) // it returns at once, whatever is asked for
		_, err = handle(msg)
	}
}

// sink drops only the repeats that a relay has announced.
type sink struct {
	mu     sync.Mutex
	events map[string][]string
	seen   map[string]bool
}

func (s *sink) Publish(_ context.Context, page outbox.Page) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range page.Messages {
		if !page.Inherited || !s.seen[one.ID] {
			s.seen[one.ID], s.events[one.Key] = true, append(s.events[one.Key], string(one.Payload))
		}
	}
	return make([]error, len(page.Messages))
}
