package loop_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

type service = oncebox.Service[*memory.Tx]

var byAnn = repair.Order{Who: "ann", Why: "a test"}

// bed is a program with a loop and a store in memory, in simulated time. The store outlasts its services.
type bed struct {
	t     *testing.T
	store *memory.Store
	feed  *loop.Broker

	mu     sync.Mutex
	log    strings.Builder
	billed []string
}

func simulated(t *testing.T, test func(*testing.T, *bed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(t, &bed{t: t, store: memory.New(), feed: &loop.Broker{Horizon: 14 * 24 * time.Hour}})
	})
}

func (b *bed) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.Write(line)
}

func (b *bed) logged() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.String()
}

func (b *bed) bill(line string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.billed = append(b.billed, line)
	return nil
}

func (b *bed) bills() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.billed)
}

func (b *bed) bare() *service {
	return oncebox.New(oncebox.On(memory.Backend{Store: b.store}),
		oncebox.Config{Broker: b.feed, NoSignals: true, NoMetrics: true, Logger: slog.New(slog.NewTextHandler(b, nil))})
}

func wholePayload(payload []byte, _ map[string]string) (string, error) { return string(payload), nil }

// service has one consumer, whose messages are their own keys.
func (b *bed) service(name string, handle func(ctx context.Context, id string) error, edits ...func(*oncebox.Settings)) *service {
	s := b.bare()
	oncebox.Handle(s, name, "orders", func(ctx context.Context, _ *memory.Tx, payload []byte) error { return handle(ctx, string(payload)) })
	s.Configure(func(c *oncebox.Settings) { c.Key, c.MaxAttempts = consumer.KeyOf(wholePayload), 3 })
	for _, edit := range edits {
		s.Configure(edit)
	}
	return s
}

func (b *bed) billing(_ context.Context, id string) error { return b.bill(id) }

// start runs a service until stop, or the end of the test.
func (b *bed) start(s *service) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); require.NoError(b.t, <-ended) })
	b.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func order(id, key string) consumer.Delivery {
	return consumer.Delivery{OrderingKey: key, Payload: []byte(id), Sent: time.Now()}
}

func (b *bed) deliver(id, key string) {
	b.t.Helper()
	require.NoError(b.t, b.feed.Deliver(b.t.Context(), "billing", order(id, key)))
}

// call returns once a call of Deliver has its place, or its result.
func (b *bed) call(ctx context.Context, name string, delivery consumer.Delivery) <-chan error {
	result := make(chan error, 1)
	go func() { result <- b.feed.Deliver(ctx, name, delivery) }()
	synctest.Wait()
	return result
}

func (b *bed) letters() []store.Forecast {
	b.t.Helper()
	all, err := repair.ListLetters{}.Find(b.t.Context(), roles.Of(b.store), 100)
	require.NoError(b.t, err)
	return all
}

func (b *bed) redrive(one store.Forecast) {
	b.t.Helper()
	result, err := repair.Redrive{Order: byAnn, Letters: repair.Letters{IDs: [][16]byte{one.Letter.ID}}}.Do(b.t.Context(), roles.Of(b.store))
	require.NoError(b.t, err)
	require.Empty(b.t, result.Refused)
}
