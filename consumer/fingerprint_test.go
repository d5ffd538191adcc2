package consumer_test

import (
	"context"
	"testing"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

func TestMiddleware_AKeyThatIsUsedForSomethingElseIsNeverDropped(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	same, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "customer"}, {Name: "amount"}}})
	require.NoError(t, err)
	before := s.consumer(func(config *consumer.Config) { config.NoFingerprint = true }) // whose claims have no fingerprint
	billing := s.consumer(func(config *consumer.Config) { config.Fingerprint = same })
	stop := s.run(func(router *message.Router) {
		router.AddConsumerHandler("billing", "placed", s.subscribe(), s.write).AddMiddleware(billing.Middleware)
	})
	defer stop()
	_, err = before.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(order("0"))
	require.NoError(t, err)
	for _, one := range []struct{ id, payload string }{
		{"0", `{"customer": "c1", "amount": 1}`},
		{"1", `{"customer": "c1", "amount": 1}`},
		{"1", `{"amount": 1.0, "customer": "c1", "sent": "again"}`},
		{"1", `{"customer": "c1", "amount": 999}`},
	} {
		msg := order(one.id)
		msg.Payload = []byte(one.payload)
		times, _ := s.told(acked)
		require.NoError(t, s.channel.Publish("placed", msg))
		s.await("acked", func() bool { now, _ := s.told(acked); return now > times })
	}
	require.Equal(t, map[string]int{"placed": 1}, s.handled())
	letters := s.letters()
	require.Len(t, letters, 1)
	require.Equal(t, dedup.ClassKeyReused, letters[0].Class)
	require.Contains(t, string(letters[0].Payload), "999")
}

func TestCQRS_ACommandWithTheKeyOfAnotherIsNotDropped(t *testing.T) {
	t.Parallel()
	type command struct{}
	s := openShop(t)
	shared := s.consumer(nil) // a processor has one OnHandle for all its commands
	for _, name := range []string{"reserve", "ship", "reserve"} {
		require.NoError(t, shared.HandleCommand(cqrs.CommandProcessorOnHandleParams{
			CommandName: name, Command: &command{}, Message: order("7"),
			Handler: cqrs.NewCommandHandler(name, func(context.Context, *command) error { return nil }),
		}))
	}
	require.Equal(t, 1, s.count(func(event consumer.Event) bool { return event.Kind == consumer.EventDuplicate }))
	letters := s.letters()
	require.Len(t, letters, 1)
	require.Equal(t, dedup.ClassKeyReused, letters[0].Class)
}
