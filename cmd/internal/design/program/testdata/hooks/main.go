// Command hooks selects consumers for cqrs handlers in each of the usual ways.
package main

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5/pgxpool"

	"example.org/elsewhere"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

type (
	placed struct{ ID string }
	billed struct{ ID string }
)

type shop struct {
	pool   *pgxpool.Pool
	bus    *cqrs.EventBus
	direct message.Publisher
}

func (s shop) bill(ctx context.Context, e *placed) error {
	tx, _ := postgres.TxFrom(ctx)
	query := `INSERT INTO invoice (id) VALUES ($1)`
	if _, err := tx.Exec(ctx, query, e.ID); err != nil {
		return err
	}
	return s.bus.Publish(ctx, billed{e.ID})
}

func (s shop) ship(ctx context.Context, e *placed) error { return s.addParcel(ctx, e.ID) }

func (s shop) addParcel(ctx context.Context, id string) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO parcel (id) VALUES ($1)`, id)
	return err
}

func (s shop) mail(_ context.Context, e *placed) error { return elsewhere.Mail(e.ID) }

func (s shop) count(ctx context.Context, _ *placed) error {
	_, err := elsewhere.DB(ctx).Exec(`UPDATE total SET orders = orders + 1`)
	return err
}

func (s shop) tell(ctx context.Context, _ *placed) error {
	tx, _ := postgres.TxFrom(ctx)
	_, _ = tx.Exec(ctx, `DELETE FROM basket`)
	return s.direct.Publish("news", message.NewMessage("", nil))
}

type archive struct{}

func (archive) HandlerName() string { return "archive" }
func (archive) NewEvent() any       { return &placed{} }
func (archive) Handle(ctx context.Context, _ any) error {
	return postgres.Queue(ctx, `INSERT INTO archive (id) VALUES (1)`)
}

func bySwitch(st *postgres.Store, router *message.Router, s shop) {
	billing, _ := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
	parcels, _ := consumer.New(st, consumer.Config{Name: "parcels", Key: consumer.MessageUUID()})
	events, _ := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: func(params cqrs.EventProcessorOnHandleParams) error {
			switch params.Handler.HandlerName() {
			case "billing":
				return billing.HandleEvent(params)
			case "ShipOrder":
				return parcels.HandleEvent(params)
			}
			return params.Handler.Handle(params.Message.Context(), params.Event)
		},
	})
	_ = events.AddHandlers(cqrs.NewEventHandler("billing", s.bill), cqrs.NewEventHandler("ShipOrder", s.ship), cqrs.NewEventHandler("left", s.ship))
}

func byLoop(st *postgres.Store, router *message.Router, s shop) {
	handlers := []cqrs.EventHandler{cqrs.NewEventHandler("mailing", s.mail), cqrs.NewEventHandler("counting", s.count), archive{}}
	consumers := map[string]*consumer.Consumer{}
	for _, handler := range handlers {
		name := handler.HandlerName()
		own, _ := consumer.New(st, consumer.Config{Name: name, Key: consumer.MessageUUID()})
		consumers[name] = own
	}
	events, _ := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: func(params cqrs.EventProcessorOnHandleParams) error {
			return consumers[params.Handler.HandlerName()].HandleEvent(params)
		},
	})
	_ = events.AddHandlers(handlers...)
}

func byMap(st *postgres.Store, router *message.Router, s shop) {
	news, _ := consumer.New(st, consumer.Config{Name: "news", Key: consumer.MessageUUID()})
	consumers := map[string]*consumer.Consumer{"Tell": news}
	events, _ := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: func(params cqrs.EventProcessorOnHandleParams) error {
			if own, is := consumers[params.Handler.HandlerName()]; is {
				return own.HandleEvent(params)
			}
			return params.Handler.Handle(params.Message.Context(), params.Event)
		},
	})
	_, _ = events.AddHandler(cqrs.NewEventHandler("Tell", s.tell))
	_, _ = events.AddHandler(cqrs.NewEventHandler("other", s.ship))
}

func unseen(st *postgres.Store, router *message.Router, s shop) {
	audit, _ := consumer.New(st, consumer.Config{Name: "audit", Key: consumer.MessageUUID()})
	events, _ := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: func(params cqrs.EventProcessorOnHandleParams) error {
			return elsewhere.Choose(audit, params).HandleEvent(params)
		},
	})
	_ = events.AddHandlers(cqrs.NewEventHandler("audit", s.bill), cqrs.NewEventHandler("chosen", s.bill))
}

func commands(st *postgres.Store, router *message.Router, s shop) {
	once, _ := consumer.New(st, consumer.Config{Name: "commands", Key: consumer.MessageUUID()})
	processor, _ := cqrs.NewCommandProcessorWithConfig(router, cqrs.CommandProcessorConfig{OnHandle: once.HandleCommand})
	_ = processor.AddHandlers(cqrs.NewCommandHandler("Bill", s.bill))
}

func main() {
	pool, _ := pgxpool.New(context.Background(), "")
	st, _ := postgres.New(pool, postgres.Config{})
	publisher := outbox.NewPublisherWith(st, outbox.Config{
		Key: func(_ string, msg *message.Message) string { return msg.Metadata.Get("order_id") },
	})
	bus, _ := cqrs.NewEventBusWithConfig(publisher, cqrs.EventBusConfig{
		GeneratePublishTopic: func(cqrs.GenerateEventPublishTopicParams) (string, error) { return "invoices", nil },
	})
	s, router := shop{pool, bus, gochannel.NewGoChannel(gochannel.Config{}, nil)}, message.NewDefaultRouter(nil)
	bySwitch(st, router, s)
	byLoop(st, router, s)
	byMap(st, router, s)
	unseen(st, router, s)
	commands(st, router, s)
}
