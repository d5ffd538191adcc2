package handlers_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func oneAttempt(c *consumer.Config) { c.MaxAttempts = 1 }

// The store's own statements take a unique violation for a duplicate or an outage, and a queued one goes with them.
func TestQueue_UniqueViolationIsTheMessagesFaultWhateverSendsIt(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := copiedBed(t, `CREATE UNIQUE INDEX ON invoice (order_id)`, `INSERT INTO invoice VALUES ('taken')`)
		st := b.store()
		nothing := saga.Step[string]{Do: saga.Local(func(context.Context, *string) error { return nil })}
		b.runSagas(st, "earlier", nothing, "o0")
		instance := b.onlySaga()
		nothing.Name = "bill"
		checkout, err := saga.New(st, saga.Definition[string]{Name: "checkout", Steps: []saga.Step[string]{nothing}})
		require.NoError(t, err)
		undone := b.consumer(st, "reserving")
		const failing = "change commit event forestall inside start"
		b.publish(strings.Fields("o1 o2 " + failing + " o3")...)
		b.consume(st, batch, func(ctx context.Context, msg *message.Message) (err error) {
			clash := func() error { return postgres.Queue(ctx, bill, "taken") }
			change := func(inside func() error) error {
				_, err := st.ChangeSaga(ctx, store.SagaLock{ID: instance}, func(_ context.Context, now store.Saga) (store.SagaChange, error) {
					return store.SagaChange{State: now.SagaState, Definition: now.Definition, Data: now.Data, Event: "succeeded"}, inside()
				})
				return err
			}
			key := dedup.Key{Scope: dedup.Global, ID: id(msg)}
			switch id(msg) {
			case "inside":
				return change(clash)
			case "o1", "o2", "o3":
				return postgres.Queue(ctx, bill, id(msg))
			}
			if err := clash(); err != nil {
				return err
			}
			switch id(msg) {
			case "change":
				err = change(func() error { return nil })
			case "event":
				err = outbox.Append(ctx, st, outbox.Message{Topic: "invoices"})
			case "forestall":
				_, err = undone.Forestall(ctx, key)
			case "start":
				_, err = checkout.Start(ctx, key, "")
			}
			return err
		}, oneAttempt)
		require.Equal(t, "o1 o2 o3 taken", b.invoices())
		require.Equal(t, failing, b.list(`SELECT message_id FROM oncebox.dead_letter WHERE reason LIKE '%23505%'`))
	})
}

func TestQueue_ConflictWithAnotherTransactionIsCountedAgainstNoMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := copiedBed(t, `
CREATE SEQUENCE tries;
CREATE FUNCTION clash() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  CASE nextval('tries') WHEN 1 THEN RAISE serialization_failure; WHEN 2 THEN RAISE deadlock_detected; ELSE RETURN NEW; END CASE;
END $$;
CREATE TRIGGER clash BEFORE INSERT ON invoice FOR EACH ROW WHEN (NEW.order_id = 'o3') EXECUTE FUNCTION clash()`)
		b.publish("o1", "o2", "o3", "o4")
		b.consume(b.store(), batch, func(ctx context.Context, msg *message.Message) error {
			return postgres.Queue(ctx, bill, id(msg))
		}, oneAttempt)
		require.Equal(t, "o1 o2 o3 o4; dead: ", b.invoices()+"; dead: "+b.dead())
		require.Equal(t, "3", b.list(`SELECT last_value FROM tries`))
	})
}

// In a batch, the transaction of a handler that has returned is still open for the next one.
func TestHandler_ThatHasReturnedCanNeitherQueueNorPublish(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			b := copiedBed(t)
			st := b.storeOn(driver)
			b.publish("o1", "o2", "o3", "o4")
			var earlier []context.Context
			b.consume(st, 100, func(ctx context.Context, msg *message.Message) error {
				for _, over := range earlier {
					queued, published := postgres.Queue(over, bill, "late"), outbox.Append(over, st, outbox.Message{Topic: "invoices"})
					if !errors.Is(queued, store.ErrTxClosed) || !errors.Is(published, store.ErrTxClosed) {
						return errors.Join(errors.New("a late call was not refused"), queued, published)
					}
				}
				earlier = append(earlier, context.WithoutCancel(ctx))
				return postgres.Queue(ctx, bill, id(msg))
			}, oneAttempt, func(c *consumer.Config) { c.HandlerLeavesNoState = true })
			require.Equal(t, "o1 o2 o3 o4", b.invoices())
			require.Empty(t, b.list(`SELECT message_id FROM oncebox.outbox`))
			require.True(t, b.shared())
		})
	}
}

func TestOutbox_IDThatTwoMessagesPublishFailsNeither(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := copiedBed(t)
		st := b.store()
		b.publish("o1", "o2", "o3")
		b.consume(st, batch, func(ctx context.Context, msg *message.Message) error {
			return errors.Join(postgres.Queue(ctx, bill, id(msg)), outbox.Append(ctx, st, outbox.Message{ID: "same", Topic: "invoices"}))
		}, oneAttempt)
		require.Equal(t, "o1 o2 o3; dead: ", b.invoices()+"; dead: "+b.dead())
		require.Equal(t, "same", b.list(`SELECT DISTINCT message_id FROM oncebox.outbox`))
	})
}
