package consumer_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

func TestObserve_PassesOnTheChangesToAMessageThatWasAckedEarly(t *testing.T) {
	t.Parallel()
	c, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Mode: dedup.Observe})
	require.NoError(t, err)
	produced, err := c.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		msg.Ack()
		msg.Payload = []byte("changed")
		return []*message.Message{msg}, nil
	})(order("o1"))
	require.NoError(t, err)
	require.Len(t, produced, 1)
	require.Equal(t, "changed", string(produced[0].Payload))
}

func TestVersion_ThatCantBeReadIsReportedWithTheClaimOfItsMessage(t *testing.T) {
	t.Parallel()
	claimOf := func(unreadable error, want consumer.EventKind) (claim dedup.ClaimID) {
		c, err := consumer.New(memory.New(), consumer.Config{
			Name: "billing", Key: consumer.Metadata("order_id"), Logger: slog.New(slog.DiscardHandler),
			Version: func(*message.Message) (string, int64, error) { return "", 0, unreadable },
			OnEvent: func(_ context.Context, event consumer.Event) {
				require.Equal(t, want, event.Kind)
				claim = event.ClaimID
			},
		})
		require.NoError(t, err)
		require.NoError(t, c.HandleGroupEvent(cqrs.EventGroupProcessorOnHandleParams{
			GroupName: "billing", EventName: "Placed", Event: new(struct{}), Message: order("o1"),
			Handler: cqrs.NewGroupEventHandler(func(context.Context, *struct{}) error { return nil }),
		}))
		require.False(t, claim.IsZero())
		return claim
	}
	require.Equal(t, claimOf(nil, consumer.EventClaimed), claimOf(errors.New("no version"), consumer.EventDead))
}
