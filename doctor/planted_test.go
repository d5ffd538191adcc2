package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// billing returns a consumer that is set well, but for what change does.
func (b *bed) billing(change func(*consumer.Config)) *consumer.Consumer {
	b.Helper()
	config := consumer.Config{
		Name: "billing", Key: consumer.MessageUUID(), Retention: 15 * day, Horizon: 14 * day, Concurrency: 4, BusyHold: -1, NackDelay: -1,
	}
	if change != nil {
		change(&config)
	}
	made, err := consumer.New(b.st, config)
	require.NoError(b, err)
	return made
}

// handle hands messages as from Kafka to a handler, by their ids.
func (b *bed) handle(by *consumer.Consumer, handler func(ctx context.Context, id string) error, ids ...string) {
	b.Helper()
	handle := by.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handler(msg.Context(), msg.UUID) })
	for _, id := range ids {
		msg := message.NewMessage(id, nil)
		msg.SetContext(b.Context())
		consumer.WithStamp(msg, time.Now(), "kafka")
		_, err := handle(msg)
		require.NoError(b, err)
	}
}

// invoice writes as a handler should.
func (b *bed) invoice(ctx context.Context, id string) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO public.invoice (order_id) VALUES ($1)`, id)
	return err
}

func TestDoctor_StoreThatIsUsedWellIsClean(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Empty(t, b.ownFindings(), "freshly migrated")

	b.exec(`CREATE TABLE public.invoice (number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, order_id text UNIQUE)`)
	b.handle(b.billing(nil), b.invoice, "order-1", "order-2", "order-1")
	sweeper, err := consumer.NewSweeper(b.st, consumer.SweeperConfig{Pause: -1})
	require.NoError(t, err)
	_, err = sweeper.Once(t.Context())
	require.NoError(t, err)
	require.Empty(t, b.ownFindings(), "used")
}

func TestDoctor_TablesThatAreMissingAreAllThatIsSaidOfThem(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	facts, err := Gather(t.Context(), db.Pool, st, migrations.Options{Schema: db.Schema})
	require.NoError(t, err)
	facts.server = serverFacts{}
	found := Diagnose(facts)
	require.Len(t, found, 1)
	require.Equal(t, "migrations-pending", found[0].Rule)
	require.Contains(t, found[0].Found, "at migration 0 of ")
}

func TestDoctor_FindsAConsumerAsItRuns(t *testing.T) {
	t.Parallel()
	for rule, plant := range map[string]func(b *bed){
		"dead-letters": func(b *bed) {
			b.handle(b.billing(nil), func(context.Context, string) error { return dedup.Permanent(errors.New("no such order")) }, "1")
		},
		"dead-letters-left": func(b *bed) {
			b.handle(b.billing(nil), func(context.Context, string) error { return dedup.Permanent(errors.New("no such order")) }, "1")
			b.sweep()
			b.later(20 * time.Hour)
			b.sweep()
			b.later(30 * time.Hour)
		},
		"writes-elsewhere": func(b *bed) {
			billing := b.billing(nil)
			for range 20 {
				b.handle(billing, func(ctx context.Context, id string) error {
					_, err := b.db.Pool.Exec(ctx, `INSERT INTO public.invoice (order_id) VALUES ($1)`, id)
					return err
				}, rand.Text())
			}
			b.report("billing", nil)
		},
	} {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.exec(`CREATE TABLE public.invoice (order_id text UNIQUE)`)
			plant(b)
			b.finds(rule, "billing")
		})
	}
}

func (b *bed) sweep() {
	b.Helper()
	for _, part := range store.SweepParts() {
		_, err := b.st.Sweep(b.Context(), store.SweepOrder{Part: part, Rows: 10_000_000, Outage: 30 * day})
		require.NoError(b, err)
	}
}

func TestDoctor_HandlersThatOnlySendUseTheirTransaction(t *testing.T) {
	t.Parallel()
	b := setup(t)
	billing := b.billing(nil)
	for range 20 {
		b.handle(billing, func(ctx context.Context, _ string) error {
			return b.st.Append(ctx, store.Message{Topic: "invoices"})
		}, rand.Text())
	}
	b.report("billing", nil)
	require.Empty(t, b.ownFindings())
}
