package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// noteIn writes a line in the transaction of ctx.
func noteIn(ctx context.Context, parts ...any) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	return write(ctx, tx, parts...)
}

func TestService_RunsASagaWithEveryKindOfStep(t *testing.T) {
	b := setup(t)
	s := b.shop()
	nothingToUndo := saga.Local(func(context.Context, *OrderPlaced) error { return nil })
	command := saga.Command(func(context.Context, *OrderPlaced) (outbox.Message, error) {
		return outbox.Message{Topic: "commands"}, nil
	}, nil)
	checkout := oncebox.AddSaga(s.Service, saga.Definition[OrderPlaced]{Name: "checkout", Steps: []saga.Step[OrderPlaced]{
		{Name: "charge", Compensate: nothingToUndo, Do: saga.Leased(s.Performer("payments", consumer.Manual()), func(_ context.Context, o *OrderPlaced) error {
			o.Cents++
			return nil
		})},
		{Name: "ship", Compensate: command, Do: command},
		{Name: "confirm", Do: saga.Local(func(ctx context.Context, o *OrderPlaced) error { return oncebox.Publish(ctx, "paid", OrderPaid(*o)) })},
	}})
	s.SagaAnswers("answers", "answers")
	oncebox.Handle(s.Service, "starting", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		_, err := checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.OrderID}, o)
		return err
	})
	oncebox.Handle(s.Service, "shipping", "commands", func(ctx context.Context, tx pgx.Tx, command *message.Message) error {
		return errors.Join(write(ctx, tx, "shipped"), oncebox.Publish(ctx, "answers", saga.Done(command, nil)))
	})
	s.Configure(func(c *oncebox.Settings) { c.Key = consumer.KeyFunc(saga.CommandKey) }, "shipping")
	oncebox.Handle(s.Service, "books", "paid", notePaid)
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o1", 1})
	s.await("books claimed", 1)
	require.Equal(t, []string{"shipped", "paid o1 2"}, b.book())
}

func TestService_RunsJobsWebhooksAndGuardedRequests(t *testing.T) {
	b := setup(t)
	s := b.shop()
	s.Job(jobs.Config{Name: "tick", Every: time.Second, Recovery: dedup.SafeToRepeat, Do: func(ctx context.Context, _ time.Time) error {
		return consumer.Settle(ctx, func(ctx context.Context) error { return oncebox.Publish(ctx, "orders", OrderPlaced{"job", 1}) })
	}})
	mux := http.NewServeMux()
	mux.Handle("/gitlab", s.Webhook(webhook.Config{Name: "gitlab", Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test")}))
	mux.Handle("/orders", s.Guard(httpguard.Config{Name: "api", Scope: httpguard.Everyone, Recovery: consumer.Manual(), PredictableKeys: true},
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			err := consumer.Settle(r.Context(), func(ctx context.Context) error {
				return errors.Join(noteIn(ctx, "request"), oncebox.Publish(ctx, "orders", OrderPlaced{"api", 1}))
			})
			_, _ = fmt.Fprint(w, err)
		})))
	s.Serve("127.0.0.1:0", mux)
	type push struct {
		After string `json:"after" once:"key,nofingerprint"`
	}
	oncebox.Describe(s.Service, oncebox.Type[push]{Name: "Push Hook"})
	oncebox.Handle(s.Service, "builds", "hooks", func(ctx context.Context, tx pgx.Tx, p push) error { return write(ctx, tx, "pushed", p.After) })
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	for _, path := range []string{"/gitlab", "/gitlab", "/orders", "/orders"} {
		status, text := b.fetch(http.MethodPost, b.address("serve")+path, `{"after": "abc"}`, http.Header{
			"Idempotency-Key": {"k1"}, "X-Gitlab-Token": {"a-token-for-the-test"}, "X-Gitlab-Event": {"Push Hook"}, "Content-Type": {"application/json"},
		})
		require.Equal(t, http.StatusOK, status, text)
	}
	s.await("billing claimed", 2)
	s.await("builds claimed", 1)
	require.ElementsMatch(t, []string{"request", "pushed abc", "placed job 1", "placed api 1"}, b.book())
	for _, name := range []string{"tick", "gitlab", "api", "billing"} {
		b.until("the metrics know "+name, func() bool { return strings.Contains(s.get("/metrics").Body.String(), `consumer="`+name+`"`) })
	}
}

func TestService_ProtectsEachProcessorOfCQRSWithOneLine(t *testing.T) {
	b := setup(t)
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	sh := open(b, b.database(), b.config(pubsub.Broker{Publisher: channel, Horizon: 20 * day}))
	s := sh.Service
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NewSlogLogger(b.config(nil).Logger))
	require.NoError(t, err)
	marshaler := cqrs.JSONMarshaler{}
	placed := func(by string) func(context.Context, *OrderPlaced) error {
		return func(ctx context.Context, o *OrderPlaced) error { return noteIn(ctx, by, "placed", o.Cents) }
	}
	paid := func(by string) func(context.Context, *OrderPaid) error {
		return func(ctx context.Context, o *OrderPaid) error {
			return errors.Join(noteIn(ctx, by, "paid", o.Cents), oncebox.Publish(ctx, "invoices", Invoiced{o.OrderID}))
		}
	}
	type Keyless struct{}

	events, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: s.Events(),

		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor:  func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) { return channel, nil },
		Marshaler:              marshaler, AckOnUnknownEvent: true,
	})
	require.NoError(t, err)
	s.Go(router.Run)
	require.NoError(t, events.AddHandlers(cqrs.NewEventHandler("a", placed("a")), cqrs.NewEventHandler("b", placed("b")), cqrs.NewEventHandler("c", paid("c")),
		cqrs.NewEventHandler("keyless", func(ctx context.Context, _ *Keyless) error { return noteIn(ctx, "keyless") })))
	groups, err := cqrs.NewEventGroupProcessorWithConfig(router, cqrs.EventGroupProcessorConfig{
		OnHandle:               s.EventGroups(),
		GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor: func(cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return channel, nil
		},
		Marshaler: marshaler, AckOnUnknownEvent: true,
	})
	require.NoError(t, err)
	require.NoError(t, groups.AddHandlersGroup("group", cqrs.NewGroupEventHandler(placed("group")), cqrs.NewGroupEventHandler(paid("group"))))
	commands, err := cqrs.NewCommandProcessorWithConfig(router, cqrs.CommandProcessorConfig{
		OnHandle:               s.Commands(),
		GenerateSubscribeTopic: func(cqrs.CommandProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor: func(cqrs.CommandProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return channel, nil
		},
		Marshaler: marshaler,
	})
	require.NoError(t, err)
	require.NoError(t, commands.AddHandlers(cqrs.NewCommandHandler("d", placed("d")), cqrs.NewCommandHandler("e", paid("e"))))
	sh.start()

	publish := func(values ...any) {
		for _, value := range values {
			msg, err := marshaler.Marshal(value)
			require.NoError(t, err)
			require.NoError(t, channel.Publish("orders", msg))
		}
	}
	publish(OrderPlaced{"o1", 1}, OrderPaid{"o1", 1}, OrderPlaced{"o1", 1}, OrderPaid{"o1", 1})
	for _, name := range []string{"a", "b", "c", "d", "e", "group"} {
		sh.await(name+" duplicate", 1)
	}
	sh.await("group duplicate", 2)
	publish(OrderPlaced{"o1", 2}, Keyless{})
	sh.await("a dead", 1)
	b.until("the keyless type is refused", func() bool { return strings.Contains(b.log.String(), "it has no key") })
	require.Equal(t, []string{"a placed 1", "b placed 1", "c paid 1", "d placed 1", "e paid 1", "group paid 1", "group placed 1"}, slices.Sorted(slices.Values(b.book())))
	require.Equal(t, []string{"21"}, b.column(`SELECT DISTINCT (extract(epoch FROM retention) / 86400)::int::text FROM `+b.db.Schema+`.consumer`), "days of retention")
}
