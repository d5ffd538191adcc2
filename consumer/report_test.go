package consumer_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// watchedStore remembers what is reported to it, and fails with what is put into it.
type watchedStore struct {
	*memory.Store
	mu      sync.Mutex
	reports []store.Report
	faults  []error
	takes   time.Duration // for a report
	away    bool
}

func (w *watchedStore) ReportConsumer(ctx context.Context, report store.Report) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports = append(w.reports, report)
	if err := take(&w.faults); err != nil {
		return err
	}
	select {
	case <-time.After(w.takes):
		return w.Store.ReportConsumer(ctx, report)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// after returns the reports that it was given, and those that it has stored, once a time has passed in a bubble.
func (w *watchedStore) after(t *testing.T, passed time.Duration) (given []store.Report, stored []store.Reported) {
	time.Sleep(passed)
	synctest.Wait()
	stored, err := w.Reports(t.Context(), 10)
	require.NoError(t, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.reports), stored
}

func (w *watchedStore) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	if w.away {
		return nil, nil, store.ErrUnavailable
	}
	return w.Store.Begin(ctx, claim)
}

func setupWatched(t *testing.T, change func(*consumer.Config)) (*watchedStore, *consumer.Consumer) {
	t.Helper()
	st := &watchedStore{Store: memory.New()}
	config := consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), StoreRetries: -1, NackDelay: -1}
	if change != nil {
		change(&config)
	}
	made, err := consumer.New(st, config)
	require.NoError(t, err)
	return st, made
}

// stamped is an order that came from Kafka.
func stamped(id string, at time.Time) *message.Message {
	msg := order(id)
	consumer.WithStamp(msg, at, "kafka")
	return msg
}

func TestReport_SaysHowTheConsumerIsSet(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	st, billing := setupWatched(t, func(config *consumer.Config) {
		config.Horizon, config.Concurrency = 24*time.Hour, 7
	})
	_, err := billing.Middleware(bill)(stamped("1", at))
	require.NoError(t, err)
	require.Len(t, st.reports, 1)
	got := st.reports[0]
	require.NotZero(t, got.Process)
	require.WithinDuration(t, time.Now(), got.Clock, time.Minute)
	require.Equal(t, "billing", got.Consumer.Name)
	require.True(t, at.Equal(got.Stamp))
	require.Equal(t, store.Settings{
		Path: "transactional", Front: "messages", Broker: "kafka",
		Retention: consumer.DefaultRetention, Horizon: 24 * time.Hour, HandlerTimeout: defaults.HandlerTimeout, Concurrency: 7, Fingerprint: true,
	}, got.Settings)
}

func TestReport_SaysHowALeasedConsumerIsSet(t *testing.T) {
	t.Parallel()
	st := &watchedStore{Store: memory.New()}
	paying, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "paying", Key: consumer.NoMessages()},
		Recovery: consumer.Manual(), Answers: consumer.AnswerConfig{Policy: consumer.KeepCode},
	})
	require.NoError(t, err)
	schema := dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "cents"}}}
	fingerprint, err := schema.Fingerprint(map[string]dedup.Value{"cents": dedup.Int(10)})
	require.NoError(t, err)
	_, err = paying.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: "u", ID: "k"}, Fingerprint: fingerprint},
		func(context.Context) (store.Answer, error) { return store.Answer{}, nil })
	require.NoError(t, err)
	require.Len(t, st.reports, 1)
	require.Equal(t, store.Settings{
		Path: "leased", Front: "calls", Retention: consumer.DefaultRetention, HandlerTimeout: defaults.HandlerTimeout,
		Lease: consumer.DefaultLease, Recovery: string(dedup.Manual), Answers: "code", Fingerprint: true,
	}, st.reports[0].Settings)
	require.Zero(t, st.reports[0].Stamp)
}

func TestReport_ComesOnceAMinuteWithTheOldestStampAndTheSlowestRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		began := time.Now()
		for i, age := range []time.Duration{5 * time.Minute, 3 * time.Minute, 4 * time.Minute, time.Minute} {
			_, err := billing.Middleware(sleeping(time.Duration(i)*time.Second, bill))(stamped(string(rune('a'+i)), began.Add(-age)))
			require.NoError(t, err)
		}
		require.Len(t, st.reports, 1, "the first message brings one")
		time.Sleep(time.Minute)
		_, err := billing.Middleware(bill)(stamped("z", began))
		require.NoError(t, err)
		require.Len(t, st.reports, 2)
		require.True(t, began.Add(-5*time.Minute).Equal(st.reports[0].Stamp))
		require.Equal(t, 4*time.Minute+time.Second, st.reports[1].Clock.Sub(st.reports[1].Stamp), "so old was the third when it came")
		require.Equal(t, 3*time.Second, st.reports[1].Slowest)
		require.Equal(t, st.reports[0].Process, st.reports[1].Process)
	})
}

func TestReport_ASlowOneLosesNothingAndHoldsNoMessageUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		st.takes = 3 * time.Second
		began := time.Now()
		_, err := billing.Middleware(bill)(stamped("1", began.Add(-time.Hour)))
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(began), time.Second)
		_, stored := st.after(t, 4*time.Second)
		require.Len(t, stored, 1, "without a further message")
		require.WithinDuration(t, began.Add(-time.Hour), stored[0].Stamp, 0)
		given, _ := st.after(t, time.Hour)
		require.Len(t, given, 2)
	})
}

func TestReport_OneThatKeepsFailingIsRetriedSeldomAndNotForEver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		st.faults = slices.Repeat([]error{store.ErrNoRights}, 100)
		for _, id := range []string{"1", "2"} {
			_, err := billing.Middleware(bill)(order(id))
			require.NoError(t, err)
		}
		given, _ := st.after(t, time.Minute)
		require.Len(t, given, 8)
		given, _ = st.after(t, 24*time.Hour)
		require.Len(t, given, 11)
	})
}

func TestReport_ANewerOneEndsTheRetries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		st.faults = slices.Repeat([]error{store.ErrUnavailable}, 8)
		for _, id := range []string{"1", "2"} {
			_, err := billing.Middleware(bill)(order(id))
			require.NoError(t, err)
			st.after(t, time.Minute)
		}
		given, stored := st.after(t, time.Hour)
		require.Len(t, given, 9)
		require.Len(t, stored, 1)
	})
}

func TestReport_TheFirstFollowsAnOutageHoweverLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		st.away, st.faults = true, []error{store.ErrUnavailable}
		for range 10 {
			_, err := billing.Middleware(bill)(order("1"))
			require.Error(t, err)
			given, _ := st.after(t, time.Minute)
			require.Len(t, given, 1, "the store has not answered since")
		}
		st.away = false
		_, err := billing.Middleware(bill)(order("1"))
		require.NoError(t, err)
		_, stored := st.after(t, time.Second)
		require.Len(t, stored, 1)
	})
}

func TestReport_RestBetweenTwoMessagesIsNoDelay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		for _, id := range []string{"1", "2", "3"} {
			_, err := billing.Middleware(bill)(stamped(id, time.Now().Add(-time.Second)))
			require.NoError(t, err)
			time.Sleep(time.Second)
			_, err = billing.Middleware(bill)(stamped(id+" again", time.Now().Add(-time.Second)))
			require.NoError(t, err)
			time.Sleep(7 * time.Hour)
		}
		require.Len(t, st.reports, 3)
		for _, one := range st.reports {
			require.Equal(t, time.Second, one.Clock.Sub(one.Stamp))
		}
	})
}

func TestReport_WaitsForTheEndOfAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, billing := setupWatched(t, nil)
		_, err := billing.Middleware(bill)(order("1"))
		require.NoError(t, err)
		st.away = true
		time.Sleep(59 * time.Second)
		_, err = billing.Middleware(bill)(order("2"))
		require.Error(t, err)
		time.Sleep(time.Minute)
		_, err = billing.Middleware(bill)(order("2"))
		require.Error(t, err)
		require.Len(t, st.reports, 1, "the store has not answered since")
		st.away = false
		time.Sleep(time.Minute)
		for _, id := range []string{"2", "3"} {
			_, err = billing.Middleware(bill)(order(id))
			require.NoError(t, err)
		}
		require.Len(t, st.reports, 2)
	})
}

func TestStamp_OfAnotherMessageDoesNotCount(t *testing.T) {
	t.Parallel()
	st, billing := setupWatched(t, nil)
	msg := order("1")
	msg.SetContext(stamped("2", time.Now()).Context())
	_, err := billing.Middleware(bill)(msg)
	require.NoError(t, err)
	require.Zero(t, st.reports[0].Stamp)
	require.Empty(t, st.reports[0].Settings.Broker)
}

func TestStamp_IsTakenFromTheMessageWhereItsSubscriberHasNone(t *testing.T) {
	t.Parallel()
	at := time.Now().Truncate(time.Second)
	st, billing := setupWatched(t, func(config *consumer.Config) {
		config.Stamp = func(msg *message.Message) time.Time {
			at, _ := time.Parse(time.RFC3339, msg.Metadata.Get("sent_at"))
			return at
		}
	})
	msg := order("1")
	msg.Metadata.Set("sent_at", at.Format(time.RFC3339))
	_, err := billing.Middleware(bill)(msg)
	require.NoError(t, err)
	require.True(t, at.Equal(st.reports[0].Stamp))
}

func TestReport_SaysWhichTopicsARouterHasGivenIt(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	stop := s.run(func(router *message.Router) {
		handler := s.consumer(nil).Middleware(s.handle)
		router.AddConsumerHandler("on placed", "placed", s.subscribe(), func(msg *message.Message) error {
			_, err := handler(msg)
			return err
		})
	})
	defer stop()
	s.publish("placed", "7")
	s.await("it is handled", func() bool { return len(s.handled()) == 1 })
	require.Equal(t, "placed", s.onlyReport(t).Settings.Topics)
}

// onlyReport waits for a report, which a slow database takes only after the message that has caused it.
func (s *shop) onlyReport(t *testing.T) store.Reported {
	t.Helper()
	var reports []store.Reported
	s.await("a report is stored", func() bool {
		var err error
		reports, err = s.store().Reports(t.Context(), 10)
		return err == nil && len(reports) > 0
	})
	require.Len(t, reports, 1)
	return reports[0]
}
