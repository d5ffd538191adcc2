package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// to is a message for a topic.
func to(topic, key, payload string) outbox.Message {
	return outbox.Message{Topic: topic, Key: key, Payload: []byte(payload)}
}

// refusing fails whatever is for the topic.
func refusing(topic string, err error) func(store.Outgoing) error {
	return func(one store.Outgoing) error {
		if one.Topic == topic {
			return fmt.Errorf("%s: %w", topic, err)
		}
		return nil
	}
}

// outages are the events of outages, in order.
type outages struct {
	mu   sync.Mutex
	seen []string
}

func (o *outages) note(_ context.Context, e outbox.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch e.Kind {
	case outbox.EventOutage:
		o.seen = append(o.seen, fmt.Sprintf("%s: %v", e.Kind, e.Err))
	case outbox.EventRecovered, outbox.EventDead:
		o.seen = append(o.seen, string(e.Kind))
	}
}

func (o *outages) told() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return append([]string(nil), o.seen...)
}

func TestRelay_ATopicThatTakesNothingHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{
		"known to the sink": outbox.ErrTopicOutage,
		"of any kind":       errors.New("READONLY"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.sink.failWith(refusing("full", err))
			told := &outages{}
			b.run(func(c *outbox.RelayConfig) { c.MaxAttempts, c.OnEvent = 1, told.note })
			var full, free []string
			for i := range 60 {
				full, free = append(full, fmt.Sprint("full ", i)), append(free, fmt.Sprint("free ", i))
				b.append(to("full", "a", full[i]), to("free", "b", free[i]), to("full", "", fmt.Sprint("no key ", i)))
			}
			b.eventually(func() bool { return len(b.sink.payloadsOf("b")) == 60 }, func() string { return fmt.Sprint(b.sink.payloads()) })
			require.Equal(t, free, b.sink.payloadsOf("b"))
			b.eventually(func() bool { return b.parked()["waiting"] == 120 }, func() string { return fmt.Sprint(b.parked()) })
			parked, problem := b.st.ListParked(t.Context(), 0, 200, false)
			require.NoError(t, problem)
			for _, one := range parked {
				require.Zero(t, one.Attempts, "%s: %s", one.Payload, one.Error)
			}
			require.Len(t, told.told(), 1)
			require.ErrorContains(t, errors.New(told.told()[0]), "topic full: ")

			b.sink.failWith(nil)
			b.eventually(func() bool { return len(b.sink.messages()) == 180 }, func() string { return fmt.Sprint(len(b.sink.messages()), b.parked()) })
			require.Equal(t, full, b.sink.payloadsOf("a"))
			b.eventually(func() bool { return len(told.told()) == 2 }, func() string { return fmt.Sprint(told.told()) })
			require.Equal(t, "recovered", told.told()[1])
		})
	}
}

func TestRelay_AMessageAtFaultKeepsItsTopicClosedToNobody(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(one store.Outgoing) error {
		if one.Key == "" {
			return errors.New("the broker does not like it")
		}
		return nil
	})
	b.append(text("", "bad"), text("", "bad too"), text("", "bad as well"))
	told := &outages{}
	b.run(func(c *outbox.RelayConfig) { c.MaxAttempts, c.OnEvent = 3, told.note })
	b.eventually(func() bool { return len(told.told()) == 1 }, func() string { return fmt.Sprint(told.told()) })
	require.Zero(t, b.parked()["dead"], "nothing else was there to tell them from an outage")
	var good []string
	b.eventually(func() bool {
		good = append(good, fmt.Sprint(len(good)))
		b.append(text("good", good[len(good)-1]))
		return b.parked()["dead"] == 3
	}, func() string { return fmt.Sprint(b.parked(), b.sink.payloads()) })
	b.eventually(func() bool { return len(b.sink.messages()) == len(good) }, func() string { return fmt.Sprint(b.parked(), len(good), len(b.sink.messages())) })
	require.Equal(t, good, b.sink.payloadsOf("good"))
}

func TestRelay_AFullTopicThatIsReadSlowlyIsOneOutage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var room sync.Mutex
	left := 3
	b.sink.failWith(func(one store.Outgoing) error {
		room.Lock()
		defer room.Unlock()
		if left == 0 {
			left = 3 // somebody reads
			return outbox.ErrTopicOutage
		}
		left--
		return nil
	})
	told := &outages{}
	var want []string
	for i := range 40 {
		want = append(want, fmt.Sprint(i))
		b.append(text("a", want[i]))
	}
	b.run(func(c *outbox.RelayConfig) { c.MaxAttempts, c.OnEvent = 1, told.note })
	b.eventually(func() bool { return len(b.sink.messages()) == 40 }, func() string { return fmt.Sprint(b.sink.payloads()) })
	require.Equal(t, want, b.sink.payloads())
	b.eventually(func() bool { return len(told.told()) == 2 }, func() string { return fmt.Sprint(told.told()) })
	require.Contains(t, told.told()[0], "topic topic: ")
	require.Equal(t, string(outbox.EventRecovered), told.told()[1])
}

func TestRelay_ASinkThatIsClosedEndsIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(store.Outgoing) error { return fmt.Errorf("%w: the connection is", outbox.ErrClosed) })
	b.append(text("a", "1"))
	relay, err := outbox.NewRelay(b.st, b.sink, outbox.RelayConfig{})
	require.NoError(t, err)
	require.ErrorIs(t, relay.Run(t.Context()), outbox.ErrClosed)
	require.Empty(t, b.parked())
}

// A relay's buckets sleep for seconds while their messages wait, and only one of them tries the topic.
func TestRelay_WhenATopicWorksAgainAllItsMessagesLeaveSoon(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, sink := memory.New(), newMemorySink()
		relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{})
		require.NoError(t, err)
		ctx, end := context.WithCancel(t.Context())
		defer end()
		ended := make(chan error, 1)
		go func() { ended <- relay.Run(ctx) }()
		const count = 50
		for round := range 10 {
			sink.failWith(refusing("full", outbox.ErrTopicOutage))
			unit, _, err := st.Begin(t.Context(), store.Claim{
				Consumer: store.Consumer{Name: "shop", Retention: time.Hour}, ID: dedup.ClaimID{byte(round + 1)},
			})
			require.NoError(t, err)
			for i := range count {
				require.NoError(t, outbox.Append(unit.Context(t.Context()), st, to("full", fmt.Sprint("key ", i), "")))
			}
			require.NoError(t, unit.Commit(t.Context()))
			time.Sleep(30 * time.Second)
			require.Len(t, sink.messages(), round*count)
			sink.failWith(nil)
			for len(sink.messages()) == round*count {
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(1500 * time.Millisecond)
			require.Len(t, sink.messages(), (round+1)*count)
		}
		end()
		require.NoError(t, <-ended)
	})
}

// slowHoldups counts the polls of parked messages, each of which takes a millisecond.
type slowHoldups struct {
	store.Outbox
	polls *atomic.Int64
}

func (s slowHoldups) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, resting []string) (store.Holdup, error) {
	s.polls.Add(1)
	time.Sleep(time.Millisecond)
	return s.Outbox.(store.HoldupReader).ReadHoldup(ctx, bucket, limit, resting)
}

func TestRelay_DoesNotKeepPollingForAFailedTopicThatHasNoMessageLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, b := slowHoldups{polls: new(atomic.Int64)}, &bed{t: t, sink: newMemorySink()}
		in := memory.New()
		unit, _, err := in.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
		require.NoError(t, err)
		require.NoError(t, outbox.Append(unit.Context(t.Context()), in, text("a", "1"), text("a", "2")))
		require.NoError(t, unit.Commit(t.Context()))
		st.Outbox = in
		b.sink.failWith(func(store.Outgoing) error { return outbox.ErrTopicOutage })
		defer b.runOn(st, b.sink, nil)()
		time.Sleep(time.Second)
		b.sink.failWith(func(store.Outgoing) error { return dedup.Permanent(errors.New("it is too large")) })
		time.Sleep(time.Minute)

		st.polls.Store(0)
		time.Sleep(time.Minute)
		require.Positive(t, st.polls.Load(), "the dead message holds its key")
		require.LessOrEqual(t, st.polls.Load(), int64(12*store.Buckets), "each bucket looks every five seconds")
	})
}
