package subscription_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// owner is a subscription that delivers one message whenever it opens. Nothing answers that.
type owner struct {
	cut, stays    atomic.Bool
	opened, asked atomic.Int32
	became        chan subscription.Outcome
	messages      <-chan *message.Message
	gate          *feedback.Gate
}

func newOwner(t *testing.T) *owner {
	o, set := &owner{became: make(chan subscription.Outcome, 10)}, subscription.NewSet(time.Second)
	told := feedback.Subscription{Logger: slog.New(slog.DiscardHandler), CanUseStore: func(context.Context) bool { o.asked.Add(1); return !o.cut.Load() }}
	var err error
	o.gate = feedback.NewGate()
	told.Gate = o.gate
	o.messages, err = set.Start(feedback.WithSubscription(t.Context(), told), func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		o.opened.Add(1)
		output.StayWhile(o.stays.Load)
		handover := subscription.Handover[string]{
			Output: output, Log: subscription.NewLog(watermill.NopLogger{}, nil),
			Message: func(ctx context.Context, id string) *message.Message {
				return message.NewMessageWithContext(ctx, id, nil)
			},
			Settle: func(_ string, became subscription.Outcome, _ time.Duration) bool { o.became <- became; return true },
		}
		return func(ctx, stopping, patience context.Context) {
			handover.Deliver(ctx, stopping, patience, []string{"a"})
			<-stopping.Done()
		}, nil
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, set.Close()) })
	return o
}

func TestCutOff_GivesAHangingMessageBackOnceAndOpensWhenTheStoreAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOwner(t)
		o.cut.Store(true)
		hanging := <-o.messages
		pass(10 * time.Second)
		require.NoError(t, hanging.Context().Err())
		pass(3 * time.Second)
		require.Equal(t, subscription.Unseen, <-o.became)
		require.ErrorIs(t, context.Cause(hanging.Context()), feedback.ErrCutOff)
		pass(time.Hour)
		require.EqualValues(t, 1, o.opened.Load())

		o.cut.Store(false)
		began := time.Now()
		(<-o.messages).Ack()
		require.LessOrEqual(t, time.Since(began), time.Second)
		require.Equal(t, subscription.Acked, <-o.became)
	})
}

func TestCutOff_IsNotASlowHandlerOrAShortOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOwner(t)
		slow := <-o.messages
		pass(time.Minute)
		require.LessOrEqual(t, o.asked.Load(), int32(15))
		for range 10 {
			o.cut.Store(true)
			pass(9 * time.Second)
			o.cut.Store(false)
			pass(2 * time.Second)
		}
		slow.Ack()
		require.Equal(t, subscription.Acked, <-o.became)
		pass(time.Minute)
		o.asked.Store(0)
		pass(time.Hour)
		require.Zero(t, o.asked.Load(), "an idle process asks nothing")
	})
}

func TestCutOff_WaitsWhileTheBrokerWouldDropAMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOwner(t)
		o.cut.Store(true)
		o.stays.Store(true)
		<-o.messages
		pass(10 * time.Minute)
		require.Empty(t, o.became)
		o.stays.Store(false)
		pass(2 * time.Second)
		require.Len(t, o.became, 1)
	})
}

func TestCutOff_InAPauseLeavesToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOwner(t)
		(<-o.messages).Ack()
		pass(time.Minute)
		o.gate.Set(true)
		pass(time.Minute)
		require.EqualValues(t, 1, o.opened.Load())
		o.cut.Store(true)
		pass(16 * time.Second)
		o.cut.Store(false)
		pass(2 * time.Second)
		require.EqualValues(t, 2, o.opened.Load())
	})
}

func TestIsScarce_FromHalfOfTheLimitOn(t *testing.T) {
	t.Parallel()
	require.Equal(t, []bool{false, true, true, false, false},
		[]bool{subscription.IsScarce(9, 20), subscription.IsScarce(10, 20), subscription.IsScarce(3, 5), subscription.IsScarce(99, 0), subscription.IsScarce(99, -1)})
}
