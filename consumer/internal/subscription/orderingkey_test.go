package subscription_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// withSource runs read on a source of texts, and returns what it delivers and logs.
func withSource(ctx context.Context, t *testing.T, read func(*subscription.Source[string])) (<-chan *message.Message, *watermill.CaptureLoggerAdapter) {
	t.Helper()
	set, logged := subscription.NewSet(time.Minute), watermill.NewCaptureLogger()
	messages, err := set.Start(ctx, func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		return func(ctx, stopping, patience context.Context) {
			lanes := &subscription.Lanes[string]{
				Output: output, Log: &subscription.Log{LoggerAdapter: logged}, Concurrency: 1, Batch: 1, Window: 10, NackDelay: time.Second,
				Message: func(ctx context.Context, one string, _ int) *message.Message {
					return message.NewMessageWithContext(ctx, one, nil)
				},
			}
			source := lanes.Open(ctx, stopping, patience, subscription.Hooks[string]{Floor: func(string, bool) {}})
			defer source.Close()
			read(source)
			<-stopping.Done()
		}, nil
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, set.Close()) })
	synctest.Wait()
	return messages, logged
}

func TestSetKeys_ReadsOnlyDoubtedMessagesUnderTheWatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var watched []string
		watch := func(_ context.Context, all []feedback.Envelope, read func(int)) []error {
			for i, one := range all {
				watched = append(watched, one.ID)
				read(i)
			}
			return nil
		}
		for _, told := range []feedback.Subscription{{Watch: watch}, {}} {
			all := []subscription.Entry[string]{{One: "trusted"}, {One: "doubted"}, {One: "unreadable"}, {One: "panics"}}
			_, logged := withSource(feedback.WithSubscription(t.Context(), told), t, func(source *subscription.Source[string]) {
				source.SetKeys(all, func(msg *message.Message) string {
					if msg.UUID == "panics" {
						panic("no key")
					}
					return "of " + msg.UUID
				}, func(one string) (*message.Message, bool) {
					if one == "unreadable" {
						return nil, true
					}
					return message.NewMessage(one, nil), one == "doubted"
				})
			})
			require.Equal(t, []string{"doubted"}, watched)
			require.Equal(t, []string{"of trusted", "of doubted"}, []string{all[0].Key, all[1].Key})
			require.NotEmpty(t, all[2].Key)
			require.Equal(t, all[2].Key, all[3].Key, "those without a key keep their order")
			require.Len(t, logged.Captured()[watermill.ErrorLogLevel], 1)
		}
	})
}

func TestSetKeys_InAnOutageAsksOnceASecondAndSaysThatMessagesWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		messages, logged := withSource(t.Context(), t, func(source *subscription.Source[string]) {
			all := []subscription.Entry[string]{{One: "first"}, {One: "second"}}
			source.SetKeys(all, func(msg *message.Message) string {
				if msg.UUID == "first" && time.Since(began) < 2500*time.Millisecond {
					return feedback.KeyUnavailable
				}
				return "key"
			}, func(one string) (*message.Message, bool) { return message.NewMessage(one, nil), false })
			source.Put(all...)
		})
		for _, want := range []string{"first", "second"} {
			msg := <-messages
			require.Equal(t, want, msg.UUID)
			require.Equal(t, 3*time.Second, time.Since(began))
			msg.Ack()
		}
		require.True(t, logged.HasError(feedback.ErrKeyUnavailable))
	})
}
