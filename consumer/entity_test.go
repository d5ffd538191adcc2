package consumer_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestLeased_CallsForOneEntityTakeTurns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		slow, quick string // an entity's letter, and its version
		pushed      []string
	}{
		"the older is first":  {"a1", "a2", []string{"a1", "a2"}},
		"the newer is first":  {"a2", "a1", []string{"a2"}},
		"the entities differ": {"a1", "b2", []string{"b2", "a1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := memory.New()
			var mu sync.Mutex // guards pushed
			var pushed []string
			push := func(event string, takes time.Duration) {
				process, err := consumer.NewLeased(st, consumer.LeasedConfig{Recovery: consumer.Manual(), Config: consumer.Config{
					Name: "pushing", Key: consumer.Metadata("event"), Version: func(*message.Message) (string, int64, error) {
						version, err := strconv.ParseInt(event[1:], 10, 64)
						return event[:1], version, err
					},
				}})
				require.NoError(t, err)
				require.NoError(t, client.Deliver(t.Context(), process, consumer.Delivery{Topic: "plans", Metadata: map[string]string{"event": event}}, func(context.Context) error {
					time.Sleep(takes)
					mu.Lock()
					defer mu.Unlock()
					pushed = append(pushed, event)
					return nil
				}))
			}
			var slow sync.WaitGroup
			slow.Go(func() { push(c.slow, 20*time.Second) })
			synctest.Wait()
			push(c.quick, 0)
			slow.Wait()
			require.Equal(t, c.pushed, pushed, name)
		})
	}
}

func TestLeased_MakesNoCallWhileTheCallerOfItsEntityIsUnknown(t *testing.T) {
	t.Parallel()
	st := &faultyRecords{Store: memory.New()}
	var seen []consumer.EventKind
	process, err := consumer.NewLeased(st, consumer.LeasedConfig{Recovery: consumer.Manual(), Config: consumer.Config{
		Name: "pushing", Key: consumer.MessageUUID(), StoreRetries: -1, NackDelay: -1,
		Version: func(*message.Message) (string, int64, error) { return "a", 1, nil },
		OnEvent: func(_ context.Context, event consumer.Event) { seen = append(seen, event.Kind) },
	}})
	require.NoError(t, err)
	calls := 0
	push := process.Middleware(func(*message.Message) ([]*message.Message, error) { calls++; return nil, nil })
	st.fail("SwapCaller", store.ErrUnavailable)
	_, err = push(message.NewMessage("a1", nil))
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.Zero(t, calls)
	_, err = push(message.NewMessage("a1", nil))
	require.NoError(t, err)
	require.Equal(t, []consumer.EventKind{consumer.EventUnavailable, consumer.EventClaimed}, seen)
}
