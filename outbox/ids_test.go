package outbox_test

import (
	"context"
	"testing"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

// firstIDs is a sink that hands on the ids of what it gets.
type firstIDs chan string

func (s firstIDs) Publish(_ context.Context, page outbox.Page) []error {
	for _, one := range page.Messages {
		s <- one.ID
	}
	return make([]error, len(page.Messages))
}

// A failover has lost the last transactions, and the broker sends their messages again.
func TestPublisher_EventsOfAnIntentThatRunsAgainHaveTheSameIDs(t *testing.T) {
	t.Parallel()
	type issued struct{ Order string }
	for name, handle := range map[string]func(st *memory.Store, msg *message.Message) error{
		"by a publisher": func(st *memory.Store, msg *message.Message) error {
			event := message.NewMessage("", msg.Payload)
			event.SetContext(msg.Context())
			return outbox.NewPublisher(st).Publish("invoices", event)
		},
		"by Watermill's cqrs": func(st *memory.Store, msg *message.Message) error {
			publisher := outbox.NewPublisherWith(st, outbox.Config{
				Key: func(_ string, msg *message.Message) string { return msg.Metadata.Get("partition_key") },
			})
			bus, err := cqrs.NewEventBusWithConfig(publisher, cqrs.EventBusConfig{
				GeneratePublishTopic: func(cqrs.GenerateEventPublishTopicParams) (string, error) { return "invoices", nil },
				Marshaler:            cqrs.JSONMarshaler{NewUUID: func() string { return "" }}, // the outbox derives the IDs
				OnPublish: func(params cqrs.OnEventSendParams) error {
					params.Message.Metadata.Set("partition_key", params.Event.(issued).Order)
					return nil
				},
			})
			if err != nil {
				return err
			}
			return bus.Publish(msg.Context(), issued{msg.UUID})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := func(order string) string {
				st, ids := memory.New(), make(firstIDs, 1) // what was lost
				billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
				require.NoError(t, err)
				handler := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(st, msg) })
				_, err = handler(message.NewMessage(order, []byte(`{}`)))
				require.NoError(t, err)
				relay, err := outbox.NewRelay(st, ids, outbox.RelayConfig{})
				require.NoError(t, err)
				ctx, stop := context.WithCancel(t.Context())
				ended := make(chan error, 1)
				go func() { ended <- relay.Run(ctx) }()
				id := <-ids
				stop()
				require.NoError(t, <-ended)
				return id
			}
			first := run("order-1")
			require.NotEmpty(t, first)
			require.Equal(t, first, run("order-1"))
			require.NotEqual(t, first, run("order-2"))
		})
	}
}
