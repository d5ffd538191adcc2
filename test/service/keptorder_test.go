package service_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
)

// failingOnce notes each line, but fails at its first call.
func failingOnce() func(ctx context.Context, tx pgx.Tx, line string) error {
	var hasFailed atomic.Bool
	return func(ctx context.Context, tx pgx.Tx, line string) error {
		if !hasFailed.Swap(true) {
			return errors.New("the first call fails")
		}
		_, err := tx.Exec(ctx, `INSERT INTO public.book (line) VALUES ($1)`, line)
		return err
	}
}

func TestOrder_AMessageWithoutAnyKeyIsNotPassed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Postgres", "NATS"} {
		t.Run(name, func(t *testing.T) {
			b, topic, note := setup(t), own("orders"), failingOnce()
			on := tables()
			if name == "NATS" {
				on = brokers[name](t)
			}
			s := open(b, b.database(), b.config(on))
			oncebox.Handle(s.Service, own("billing"), topic, func(ctx context.Context, tx pgx.Tx, payload []byte) error { return note(ctx, tx, string(payload)) })
			s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() })
			s.start()
			send(s, topic, []byte("open the account"))
			b.until("it has come", func() bool { return len(b.column(`SELECT 'x' FROM `+b.db.Schema+`.report`)) > 0 })
			send(s, topic, []byte("pay in"))
			b.until("both are booked", func() bool { return len(b.book()) == 2 })
			require.Equal(t, []string{"open the account", "pay in"}, b.book())
		})
	}
}

type (
	opened struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"accountId"`
	}
	paidIn struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"account_id" once:"order"`
	}
)

func TestOrder_ATypeWithoutTheTagIsReadAndPublishedByTheSameMember(t *testing.T) {
	b, note := setup(t), failingOnce()
	s := b.deploy(func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Handle(s, "billing", "orders", func(ctx context.Context, tx pgx.Tx, _ opened) error { return note(ctx, tx, "opened") })
		oncebox.Handle(s, "billing", "orders", func(ctx context.Context, tx pgx.Tx, _ paidIn) error { return note(ctx, tx, "paid in") })
	})
	b.insert(`{"name": "opened", "oncebox_ordering_key": "other"}`, `{"id": "e1", "account_id": "a1"}`)
	b.insert(`{"name": "paidIn"}`, `{"id": "e2", "account_id": "a1"}`)
	s.await("billing claimed", 2)
	require.Equal(t, []string{"opened", "paid in"}, b.book())

	encoded, err := s.Encode(opened{"e3", "a2"})
	require.NoError(t, err)
	require.Equal(t, "a2", encoded.Metadata[outbox.MetadataKey])
}

func TestOrder_RefusesATypeThatLacksTheMemberUnlessItIsUnordered(t *testing.T) {
	b := setup(t)
	both := func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Handle(s, "billing", "orders", nothing[paidIn])
		oncebox.Handle(s, "billing", "orders", nothing[OrderPlaced])
	}
	require.ErrorContains(t, b.refusalOf(both), "their messages would pass each other")
	b.deploy(both, configured(func(c *oncebox.Settings) { c.Unordered = true }))
}
