package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

// counter is a sink that counts.
type counter struct{ atomic.Int64 }

func (c *counter) Publish(_ context.Context, page outbox.Page) []error {
	c.Add(int64(len(page.Messages)))
	return make([]error, len(page.Messages))
}

// workload handles so many messages, one after the other.
type workload struct {
	name string
	run  func(ctx context.Context, messages int) error
}

// measureUnits counts what each message asks of DynamoDB, with its handler's item. All items are below 1 KB. minidyn does not
// return the item that fails a condition, so there a duplicate takes one more request.
func measureUnits(ctx context.Context, messages int, out io.Writer) (result string, err error) {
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
	all, err := workloads(db)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(out, "%-16s %8s %8s %11s %10s\n", "dynamodb", "requests", "writing", "write units", "of indexes")
	for _, one := range all {
		var used usage
		for _, count := range []int{1, messages} { // the first registers the consumer
			if err := one.run(ctx, count); err != nil {
				return "", fmt.Errorf("%s: %w", one.name, err)
			}
			used = m.take()
		}
		each := func(sum int) float64 { return float64(sum) / float64(messages) }
		fmt.Fprintf(out, "%-16s %8.1f %8.1f %11.1f %10.1f\n", one.name, each(used.requests), each(used.writing), each(used.units), each(used.ofIndexes))
		result += fmt.Sprintf(" dynamodb_%s=%.1f/%.1f", one.name, each(used.requests), each(used.units))
	}
	return result, nil
}

func times(do func(ctx context.Context, i int) error) func(context.Context, int) error {
	return func(ctx context.Context, messages int) (err error) {
		for i := 0; i < messages && err == nil; i++ {
			err = do(ctx, i)
		}
		return err
	}
}

func workloads(db *rig.DynamoDB) ([]workload, error) {
	billing, err := consumer.New(db.Store, consumer.Config{Name: "billing", Key: rig.ByID})
	limited, errLimited := newEndpoint(db.Store, 0)
	unlimited, errUnlimited := newEndpoint(db.Store, -1)
	if err = errors.Join(err, errLimited, errUnlimited); err != nil {
		return nil, err
	}
	bill := func(ctx context.Context, id string, events ...outbox.Message) error {
		return rig.Deliver(ctx, billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			return nil, errors.Join(dynamodb.Add(msg.Context(), db.Put(id, "1200")), db.Append(msg.Context(), events...))
		}), id)
	}
	announce := func(ctx context.Context, i int) error {
		return bill(ctx, rand.Text(), outbox.Message{Topic: "invoices", Key: strconv.Itoa(i), Payload: []byte(`{"cents":1200}`)})
	}
	post := func(send func(context.Context, string) (int, error)) func(context.Context, int) error {
		return times(func(ctx context.Context, _ int) error {
			_, err := send(ctx, tenants[0])
			return err
		})
	}
	return []workload{
		{"single", times(func(ctx context.Context, _ int) error { return bill(ctx, rand.Text()) })},
		// The relay's cost depends on how full its pages are. It finds all events waiting, or gets each alone.
		{"event_backlog", func(ctx context.Context, messages int) error {
			if err := times(announce)(ctx, messages); err != nil {
				return err
			}
			return relaying(ctx, db, func(published func(int) error) error { return published(messages) })
		}},
		{"event_alone", func(ctx context.Context, messages int) error {
			return relaying(ctx, db, func(published func(int) error) error {
				return times(func(ctx context.Context, i int) error {
					if err := announce(ctx, i); err != nil {
						return err
					}
					return published(i + 1)
				})(ctx, messages)
			})
		}},
		{"duplicate", times(func(ctx context.Context, _ int) error { return bill(ctx, "again") })},
		{"guard", post(limited.fresh)},
		{"guard_unlimited", post(unlimited.fresh)},
		{"guard_duplicate", post(limited.repeated)},
	}, nil
}

// relaying runs a relay during work, which can wait until so many events are published. The relay's start and end count too.
func relaying(ctx context.Context, db *rig.DynamoDB, work func(published func(events int) error) error) error {
	sink := new(counter)
	relay, err := outbox.NewRelay(db.Store, sink, outbox.RelayConfig{})
	if err != nil {
		return err
	}
	return relay.RunAround(ctx, func(ctx context.Context) error {
		return work(func(events int) error {
			return rig.Until(ctx, "the events are published", func() bool { return sink.Load() >= int64(events) })
		})
	})
}
