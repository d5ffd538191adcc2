package consumertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// fault is something wrong in a handler or its consumer, the situation that shows it, and what is said of it.
type fault struct {
	situation string
	says      string
	change    func(t *testing.T, db *consumertest.Database, c *consumertest.Case)
}

var faulty = map[string]fault{
	"writes through the pool": {
		"crash before COMMIT",
		"After a crash before COMMIT the message takes effect twice. The handler writes outside the claim's transaction. Write through postgres.TxFrom(msg.Context())",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Harness = consumertest.New(t, db.Store, billing(), billThrough(db.Pool, `INSERT INTO invoice (order_id, cents) VALUES ($1, $2)`))
		},
	},
	"writes through database/sql": {
		"failure then success",
		"After a failure the message takes effect twice. The handler writes outside the claim's transaction. Write through postgres.SQLTxFrom(msg.Context())",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			st, err := postgres.NewSQL(stdlib.OpenDBFromPool(db.Pool), postgres.Config{})
			require.NoError(t, err)
			c.Harness = consumertest.New(t, st, billing(), billThrough(db.Pool, `INSERT INTO invoice (order_id, cents) VALUES ($1, $2)`))
		},
	},
	"has a fake that forgets nothing": {
		"crash before COMMIT",
		"After a crash before COMMIT the message takes effect twice. The handler writes outside the claim's transaction. " +
			"Let what stands for the database write through memory.TxFrom(msg.Context()).",
		func(t *testing.T, _ *consumertest.Database, c *consumertest.Case) {
			var invoices []string
			c.Harness = consumertest.New(t, memory.New(), billing(), func(msg *message.Message) error {
				invoices = append(invoices, msg.Metadata.Get("order_id"))
				return nil
			})
			c.Effects = func() any { return slices.Clone(invoices) }
		},
	},
	"inserts a primary key through the pool": {
		"crash before COMMIT",
		"the message can't be handled any more, since a part of its effect is there already: ERROR: duplicate key value",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Harness = consumertest.New(t, db.Store, billing(), billThrough(db.Pool, `INSERT INTO billed (order_id, cents) VALUES ($1, $2)`))
			c.Effects = db.Rows(`SELECT order_id, cents FROM billed`)
		},
	},
	"upserts through the pool": {
		"crash before COMMIT",
		"After a crash before COMMIT the effect is there, although nothing was committed. The handler writes outside",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Harness = consumertest.New(t, db.Store, billing(), billThrough(db.Pool, `INSERT INTO billed (order_id, cents) VALUES ($1, $2) ON CONFLICT DO NOTHING`))
			c.Effects = db.Rows(`SELECT order_id, cents FROM billed`)
		},
	},
	"leaves a part behind": {
		"poison message",
		"A message was dead-lettered, and its effect has stayed. The handler writes outside the claim's transaction.",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Harness = consumertest.New(t, db.Store, billing(), billThrough(db.Pool, `INSERT INTO billed (order_id, cents) VALUES ($1, $2)`))
			c.Effects, c.Poison = db.Rows(`SELECT order_id, cents FROM billed`), nil
		},
	},
	"has no fingerprint": {
		"same key with another payload",
		"it is acked and gone, as if it were the same. Remove Config.NoFingerprint",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			config := billing()
			config.Fingerprint, config.NoFingerprint = nil, true
			c.Harness = consumertest.New(t, db.Store, config, bill)
		},
	},
	"has a fingerprint without the amount": {
		"same key with another payload",
		"Config.Fingerprint does not see the difference: add the field in which Case.Changed differs",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			config, err := billing(), error(nil)
			config.Fingerprint, err = consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "order_id"}}})
			require.NoError(t, err)
			c.Harness = consumertest.New(t, db.Store, config, bill)
		},
	},
	"swallows its error": {
		"poison message",
		"A message that can't be handled is acked and gone, without a dead letter: the handler returns nil. Return the error instead.",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Harness = consumertest.New(t, db.Store, billing(), func(msg *message.Message) error {
				_ = bill(msg)
				return nil
			})
		},
	},
	"takes what should be poison": {
		"poison message",
		"Case.Poison was handled, and has taken effect. Let the handler refuse it, or choose a message that it refuses.",
		func(_ *testing.T, _ *consumertest.Database, c *consumertest.Case) { c.Poison = placed("o2", 1) },
	},
	"takes its failure for an outage": {
		"poison message",
		"A message that always fails is never dead-lettered: its error is taken for an outage of something else, and is not counted. dial: connection refused",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			config := billing()
			config.MaxAttempts = 1
			c.Harness = consumertest.New(t, db.Store, config, func(msg *message.Message) error {
				if bill(msg) != nil {
					return &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
				}
				return nil
			})
		},
	},
	"remembers by itself": {
		"failure then success",
		"After a failure the message is acked, and its effect is lost. Does the handler remember by itself what it has seen?",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			var seen sync.Map
			c.Harness = consumertest.New(t, db.Store, billing(), func(msg *message.Message) error {
				if _, before := seen.LoadOrStore(msg.Metadata.Get("order_id"), true); before {
					return nil
				}
				return bill(msg)
			})
		},
	},
	"refuses what it has seen": {
		"failure then success",
		"After a failure the message can't be handled: seen before",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			runs := 0
			c.Harness = consumertest.New(t, db.Store, billing(), func(msg *message.Message) error {
				if runs++; runs > 1 {
					return errors.New("seen before")
				}
				return bill(msg)
			})
		},
	},
	"counts its runs": {
		"failure then success",
		"After a failure the message has other effects than after one delivery.",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			runs := 0
			c.Harness = consumertest.New(t, db.Store, billing(), func(msg *message.Message) error {
				runs++
				again := placed("o1", runs)()
				again.SetContext(msg.Context())
				return bill(again)
			})
		},
	},
	"has another key each time": {
		"redelivery",
		"Config.Key gives another key each time that the message is made, so a message that is sent again is a new one",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			config := billing()
			config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
				return dedup.Key{Scope: dedup.Global, ID: msg.UUID}, nil
			})
			c.Harness = consumertest.New(t, db.Store, config, bill)
		},
	},
	"only observes": {
		"redelivery",
		"the consumer only observes, so that every duplicate is handled",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			config := billing()
			config.Mode = dedup.Observe
			c.Harness = consumertest.New(t, db.Store, config, bill)
		},
	},
	"gets messages without a key": {
		"redelivery",
		`The first delivery ends as a dead letter (invalid_key): key: metadata "order_id": message has no key`,
		func(_ *testing.T, _ *consumertest.Database, c *consumertest.Case) {
			c.Message = func() *message.Message { return message.NewMessage("", nil) }
		},
	},
	"is configured wrongly": {
		"redelivery",
		"consumertest: new consumer: Key: missing; it names the intent of a message",
		func(t *testing.T, db *consumertest.Database, _ *consumertest.Case) {
			consumertest.New(t, db.Store, consumer.Config{Name: "billing"}, bill)
		},
	},
	"is nil": {
		"redelivery",
		"consumertest: the handler or the store is nil",
		func(t *testing.T, db *consumertest.Database, _ *consumertest.Case) {
			consumertest.New(t, db.Store, billing(), message.HandlerFunc(nil))
		},
	},
	"ends its goroutine": {
		"redelivery",
		"consumertest: the handler has ended its goroutine, as t.FailNow does",
		func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Harness = consumertest.New(t, db.Store, billing(), func(*message.Message) error { runtime.Goexit(); return nil })
		},
	},
	"has nobody to call": {
		"redelivery",
		"consumertest: this fault is one of a Provider, and NewLeased was given none",
		func(_ *testing.T, _ *consumertest.Database, c *consumertest.Case) {
			c.Harness.Deliver(c.Message(), consumertest.LostAnswer)
		},
	},
	"always fails": {
		"redelivery",
		"The first delivery fails: ",
		func(_ *testing.T, _ *consumertest.Database, c *consumertest.Case) {
			c.Message, c.Changed = c.Poison, nil
		},
	},
	"shows nothing": {
		"redelivery",
		"The message was handled, and nothing shows it. Let Case.Effects return what the handler has done",
		func(_ *testing.T, _ *consumertest.Database, c *consumertest.Case) { c.Effects = nil },
	},
	"shows what differs": {
		"first delivery",
		"Leave out of Case.Effects what differs from run to run, such as times and generated ids.",
		func(_ *testing.T, db *consumertest.Database, c *consumertest.Case) {
			c.Effects = db.Rows(`SELECT order_id, gen_random_uuid() FROM invoice`)
		},
	},
}

// billThrough is a handler that writes with a pool, beside its claim's transaction.
func billThrough(pool *pgxpool.Pool, insert string) func(msg *message.Message) error {
	return func(msg *message.Message) error {
		var placed order
		if err := json.Unmarshal(msg.Payload, &placed); err != nil || placed.Cents <= 0 {
			return errors.Join(err, errors.New("no order"))
		}
		_, err := pool.Exec(context.Background(), insert, placed.ID, placed.Cents)
		return err
	}
}
