package outbox_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// call runs a relay after the call of a function that does nothing.
func call(t *testing.T, st store.Outbox, sink outbox.Sink, config outbox.RelayConfig, kind metered.Work) {
	t.Helper()
	relay, err := outbox.NewRelay(st, sink, config)
	require.NoError(t, err)
	require.NoError(t, metered.RunAround(t.Context(), relay, kind, func(context.Context) error { return nil }))
}

// expiring notes the ages at which it is told to delete messages.
type expiring struct {
	*memory.Store
	ages []time.Duration
}

func (s *expiring) Expire(ctx context.Context, order store.ExpiryOrder) (store.Expired, error) {
	s.ages = append(s.ages, order.After)
	return s.Store.Expire(ctx, order)
}

func TestCall_DeletesPublishedMessagesOnlyIfItIsScheduledAndTheyAreNotKept(t *testing.T) {
	t.Parallel()
	ages := func(kind metered.Work, keep time.Duration) []time.Duration {
		st := &expiring{Store: memory.New()}
		call(t, st, newMemorySink(), outbox.RelayConfig{KeepPublished: keep}, kind)
		return st.ages
	}
	require.Equal(t, []time.Duration{24 * time.Hour}, ages(metered.Scheduled, 0))
	require.Equal(t, []time.Duration{time.Hour}, ages(metered.Scheduled, time.Hour))
	require.Empty(t, ages(metered.Scheduled, -1))
	require.Empty(t, ages(metered.WithMessages, 0))
}

func TestCall_SoonTakesTheBucketsThatAnotherRelayLeaves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, sink := memory.New(), newMemorySink()
		const held = 1050 * time.Millisecond
		_, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: held, Fresh: true})
		require.NoError(t, err)
		for number := range 100 {
			commitOne(t, st, number)
		}
		began := time.Now()
		time.Sleep(time.Millisecond) // a call waits only for what is older than itself
		call(t, st, sink, outbox.RelayConfig{}, metered.WithMessages)
		require.Len(t, sink.messages(), 100)
		require.Less(t, time.Since(began), held+400*time.Millisecond)
	})
}

func TestCall_ThatIsScheduledRetriesParkedMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, sink := memory.New(), newMemorySink()
		commitOne(t, st, 1)
		time.Sleep(time.Millisecond)
		sink.failWith(refusing("topic", outbox.ErrTopicOutage))
		call(t, st, sink, outbox.RelayConfig{}, metered.WithMessages)
		require.Empty(t, sink.messages())
		sink.failWith(nil)
		time.Sleep(time.Minute)
		call(t, st, sink, outbox.RelayConfig{}, metered.Scheduled)
		require.Len(t, sink.messages(), 1)
	})
}
