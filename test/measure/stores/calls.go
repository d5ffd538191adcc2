package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

// measureCalls counts the requests of an idle service in a minute, and those of a call on Lambda, also beside delayed messages.
func measureCalls(ctx context.Context, delayed int, out io.Writer) (result string, err error) {
	db, err := rig.OpenDynamoDB("", dynamodb.Config{Table: rig.Name()})
	if err != nil {
		return "", err
	}
	m := newMeter()
	db.Wire.Edit(m.note)
	if err := db.Create(ctx); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.Remove(ctx)) }()
	show := func(name string, used usage) {
		fmt.Fprintf(out, "%-16s %8d %8d %11d %10d\n", name, used.requests, used.writing, used.units, used.ofIndexes)
		result += fmt.Sprintf(" dynamodb_%s=%d/%d", name, used.requests, used.units)
	}
	call, err := newFunction(db)
	dearest := func(name string, calls int) {
		var most usage
		for m.take(); calls > 0 && err == nil; calls-- {
			err = call(ctx)
			if used := m.take(); used.requests > most.requests {
				most = used
			}
		}
		if err == nil {
			show(name, most)
		}
	}
	dearest("lambda_first", 1)
	if dearest("lambda", 10); err == nil {
		err = idleMinute(ctx, db, func() { m.take() }, func() { show("idle_minute", m.take()) })
	}
	reminder := outbox.Message{Topic: "reminders", Payload: make([]byte, 1000), Delay: 30 * 24 * time.Hour}
	for some := range slices.Chunk(slices.Repeat([]outbox.Message{reminder}, delayed), 99) {
		if err == nil {
			err = db.Transact(ctx, func(ctx context.Context, _ *dynamodb.Tx) error { return db.Append(ctx, some...) })
		}
	}
	dearest("lambda_delayed", 3)
	return result, err
}

// newFunction returns that of examples/dynamodb, for one order. Its limits allow for an emulator that is slow on a large table.
func newFunction(db *rig.DynamoDB) (func(context.Context) error, error) {
	sink := new(counter)
	billing, err := consumer.New(db.Store, consumer.Config{Name: "function", Key: consumer.NoMessages()})
	relay, errRelay := outbox.NewRelay(db.Store, sink, outbox.RelayConfig{PollMax: time.Minute, ShutdownGrace: time.Minute})
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
		defer cancel()
		order := rand.Text()
		err := relay.RunAround(ctx, func(ctx context.Context) error {
			_, err := billing.Do(ctx, dedup.Key{Scope: dedup.Global, ID: order}, func(ctx context.Context) error {
				return errors.Join(dynamodb.Add(ctx, db.Put(order, "1200")), db.Append(ctx, outbox.Message{Topic: "invoices", Key: order}))
			})
			return err
		})
		if published := sink.Swap(0); err == nil && published != 1 {
			return fmt.Errorf("a call has published %d events", published)
		}
		return err
	}, errors.Join(err, errRelay)
}

// idleMinute runs a service with one handler and the default settings. The minute begins after its start, and has one of its looks.
func idleMinute(ctx context.Context, db *rig.DynamoDB, begin, end func()) error {
	type order struct {
		ID string `once:"key,nofingerprint"`
	}
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	s := oncebox.New(oncebox.On(db.Store), oncebox.Config{NoSignals: true, Logger: slog.New(slog.DiscardHandler), Broker: pubsub.Broker{
		Subscriber: func(string) (message.Subscriber, error) { return channel, nil }, Publisher: channel, Horizon: time.Hour,
	}})
	oncebox.Handle(s, "billing", "orders", func(context.Context, *dynamodb.Tx, order) error { return nil })
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- s.Run(ctx)
	}()
	if deadline.Sleep(ctx, 15*time.Second) {
		if begin(); deadline.Sleep(ctx, time.Minute) {
			end()
		}
	}
	stop()
	return <-ended
}
