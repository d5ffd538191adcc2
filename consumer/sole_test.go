package consumer_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine"
)

func TestSoleHandler_ItsFirstMessageDoesNotWaitForOtherHandlers(t *testing.T) {
	t.Parallel()
	for _, sole := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			transactional, leased := setup(t, nil).Consumer, setupLeased(t, nil).Leased
			if sole {
				engine.CoreOf(transactional).JoinService(engine.Service{Runs: true})
				engine.CoreOf(leased).JoinService(engine.Service{Runs: true})
			}
			require.Equal(t, sole, waitOfFirst(t, transactional.Middleware) == 0)
			require.Equal(t, sole, waitOfFirst(t, leased.Middleware) == 0)
		})
	}
}

// waitOfFirst returns how long the first message of a new router takes to reach its handler.
func waitOfFirst(t *testing.T, protect message.HandlerMiddleware) time.Duration {
	t.Helper()
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	defer router.Close()
	topics := gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, watermill.NopLogger{})
	began, waited := time.Now(), make(chan time.Duration, 1)
	router.AddConsumerHandler("billing", "orders", topics, func(*message.Message) error {
		waited <- time.Since(began)
		return nil
	}).AddMiddleware(protect)
	go router.Run(t.Context())
	<-router.Running()
	require.NoError(t, topics.Publish("orders", order("1")))
	return <-waited
}
