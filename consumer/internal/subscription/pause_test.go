package subscription_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

func (l lines) With(watermill.LogFields) watermill.LoggerAdapter { return l }

func TestUnlessPaused_OpensAgainDespiteErrorsAndTellsThemOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gate, refused := feedback.NewGate(), errors.New("refused")
		answers := []error{nil, refused, refused, nil}
		var said []string
		subscriptions := subscription.NewSet(time.Second)
		_, err := subscriptions.Start(feedback.WithSubscription(t.Context(), feedback.Subscription{Gate: gate}),
			subscription.UnlessPaused(0, lines{said: &said}, func(context.Context, *subscription.Output) (subscription.Run, error) {
				answer := answers[0]
				if answers = answers[1:]; answer != nil {
					return nil, answer
				}
				return func(_, stopping, _ context.Context) { <-stopping.Done() }, nil
			}))
		require.NoError(t, err)
		gate.Set(true)
		pass(time.Minute)
		require.Len(t, answers, 3)
		gate.Set(false)
		pass(time.Minute)
		require.NoError(t, subscriptions.Close())
		require.Empty(t, answers)
		require.Equal(t, []string{"Can't read again after a pause; trying again: refused"}, said)
	})
}
