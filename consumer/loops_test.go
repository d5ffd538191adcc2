package consumer_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// loopStore can refuse its contracts, and hold a COMMIT.
type loopStore struct {
	*memory.Store
	refusal error
	reads   atomic.Int32
	commit  func()

	mu  sync.Mutex
	log strings.Builder
}

func (s *loopStore) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

// said returns the log since the last call.
func (s *loopStore) said() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.log.Reset()
	return s.log.String()
}

func (s *loopStore) Contracts(ctx context.Context) ([]store.Contract, error) {
	if s.reads.Add(1); s.refusal != nil {
		return nil, s.refusal
	}
	return s.Store.Contracts(ctx)
}

type deliverer interface {
	Deliver(ctx context.Context, d consumer.Delivery, handle func(context.Context) error) error
}

// start is a deployment of a loop.
type start struct {
	name, topic string
	key         consumer.Keyer
	leased      bool
	mode        dedup.Mode
}

func (s *loopStore) consumer(t *testing.T, as start) (c deliverer) {
	t.Helper()
	config := consumer.Config{Name: as.name, Key: as.key, Mode: as.mode, Logger: slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if as.key == nil {
		config.Key = consumer.JSONFields("id")
	}
	c, err := consumer.New(s, config)
	if as.leased {
		c, err = consumer.NewLeased(s, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	}
	require.NoError(t, err)
	return c
}

var loopMessages atomic.Int64

func fresh(topic string) consumer.Delivery {
	id := fmt.Sprint(loopMessages.Add(1))
	return consumer.Delivery{Topic: topic, ID: id, Payload: fmt.Appendf(nil, `{"id": %s, "other": %[1]s}`, id)}
}

// warns starts a consumer, and returns what was logged before its handler ran.
func (s *loopStore) warns(t *testing.T, as start) (said string) {
	t.Helper()
	s.said()
	ran := false
	require.NoError(t, s.consumer(t, as).Deliver(t.Context(), fresh(as.topic), func(context.Context) error {
		said, ran = s.said(), true
		return nil
	}))
	require.True(t, ran)
	return said
}

func TestDeliver_WarnsOnceOfAChangeBeforeTheFirstMessage(t *testing.T) {
	t.Parallel()
	first := start{name: "billing", topic: "orders"}
	for name, c := range map[string]struct {
		next start
		says string
		// reported means that reports are enough to see it.
		reported bool
	}{
		"nothing":          {first, "", true},
		"only Sure":        {start{name: "billing", topic: "orders", key: consumer.Sure(consumer.JSONFields("id"))}, "", true},
		"another topic":    {start{name: "invoicing", topic: "refunds"}, "", true},
		"an observer":      {start{name: "invoicing", topic: "orders", mode: dedup.Observe}, "", true},
		"the name":         {start{name: "invoicing", topic: "orders"}, "consumer=invoicing .*consumer billing has read.*risk=.*name back", true},
		"the kind":         {start{name: "billing", topic: "orders", leased: true}, `leased \(NewLeased\)`, true},
		"the path":         {start{name: "billing", topic: "orders", key: consumer.JSONFields("other")}, `was JSONFields\(.*id.*now is JSONFields\(.*other`, false},
		"the keyer":        {start{name: "billing", topic: "orders", key: consumer.MessageUUID()}, "now is MessageUUID", false},
		"a part":           {start{name: "billing", topic: "orders", key: consumer.Join(consumer.JSONFields("id"), consumer.MessageUUID())}, "now is Join.JSONFields", false},
		"to your function": {start{name: "billing", topic: "orders", key: consumer.KeyOf(regionAndBody)}, "now is KeyOf", false},
	} {
		for _, refusal := range []error{nil, store.ErrNoRights, store.ErrNoTables} {
			t.Run(fmt.Sprint(name, "/", refusal), func(t *testing.T) {
				s := &loopStore{Store: memory.New(), refusal: refusal}
				require.Empty(t, s.warns(t, first))
				if said := s.warns(t, c.next); c.says == "" || refusal != nil && !c.reported {
					require.Empty(t, said)
				} else {
					require.Regexp(t, c.says, said)
				}
				require.Empty(t, s.warns(t, c.next), "it is said again")
			})
		}
	}
}

func TestDeliver_DoesNotWarnConsumersThatRunSideBySideAgain(t *testing.T) {
	t.Parallel()
	s := &loopStore{Store: memory.New()}
	all := []start{
		{name: "billing", topic: "orders"}, {name: "shipping", topic: "orders"},
		{name: "billing", topic: "refunds", key: consumer.JSONFields("other"), leased: true}, {name: "shipping", topic: "refunds"},
	}
	for round := range 3 {
		for _, one := range all {
			said := s.warns(t, one)
			require.True(t, round == 0 || said == "", said)
		}
	}
}

func TestDeliver_KeepsLittleOfTopicsWithoutBound(t *testing.T) {
	t.Parallel()
	s := &loopStore{Store: memory.New()}
	for run := range 3 {
		c := s.consumer(t, start{name: "billing"})
		for i := range 100 {
			require.NoError(t, c.Deliver(t.Context(), fresh(fmt.Sprint("orders.", run*100+i)), func(context.Context) error { return nil }))
		}
	}
	require.Less(t, s.reads.Load(), int32(150))
	rows, err := s.Contracts(t.Context())
	require.NoError(t, err)
	require.Len(t, rows, 1)
	require.Equal(t, 20, strings.Count(string(rows[0].Terms), "orders."))
	require.Empty(t, s.warns(t, start{name: "shipping", topic: "parcels.1"}))
	require.Contains(t, s.warns(t, start{name: "invoicing", topic: "orders.999"}), "consumer billing has read")
}

func TestDeliver_GivesUpAComparisonThatFailsWhileMessagesWork(t *testing.T) {
	t.Parallel()
	s := &loopStore{Store: memory.New(), refusal: store.ErrUnavailable}
	c := s.consumer(t, start{name: "billing"})
	for i := range 10 {
		require.NoError(t, c.Deliver(t.Context(), fresh("orders"), func(context.Context) error { return nil }))
		require.Equal(t, i < 2, s.reads.Swap(0) > 0, "message %d", i)
	}
}

func TestDeliver_WarnsBeforeAnyOfManyLoopsRunsAMessage(t *testing.T) {
	t.Parallel()
	s := &loopStore{Store: memory.New()}
	s.warns(t, start{name: "billing", topic: "orders"})
	c := s.consumer(t, start{name: "invoicing"})
	var loops sync.WaitGroup
	var early atomic.Int32
	for range 50 {
		loops.Go(func() {
			_ = c.Deliver(t.Context(), fresh("orders"), func(context.Context) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if !strings.Contains(s.log.String(), "has read") {
					early.Add(1)
				}
				return nil
			})
		})
	}
	loops.Wait()
	require.Zero(t, early.Load())
	require.Equal(t, 1, strings.Count(s.said(), "has read"))
}

type heldUnit struct {
	store.Unit
	hold func()
}

func (u heldUnit) Commit(ctx context.Context) error {
	u.hold()
	return u.Unit.Commit(ctx)
}

func (s *loopStore) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	unit, held, err := s.Store.Begin(ctx, claim)
	if unit != nil && s.commit != nil {
		unit = heldUnit{unit, s.commit}
	}
	return unit, held, err
}

func TestDeliver_LogsAHandlerThatHangs(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"transactional", "leased", "commit", "nowhere"} {
		t.Run(where, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, free := &loopStore{Store: memory.New()}, make(chan struct{})
				if where == "commit" {
					s.commit = func() { <-free }
				}
				c := s.consumer(t, start{name: "billing", leased: where == "leased"})
				go func() {
					_ = c.Deliver(t.Context(), fresh("orders"), func(context.Context) error {
						if where == "transactional" || where == "leased" {
							<-free
						}
						return nil
					})
				}()
				time.Sleep(2 * defaults.HandlerTimeout)
				require.NotContains(t, s.said(), "hangs")
				time.Sleep(6 * time.Second)
				require.Equal(t, where != "nowhere", strings.Contains(s.said(), `level=ERROR msg="Handler hangs`))
				close(free)
				time.Sleep(time.Hour)
				require.NotContains(t, s.said(), "hangs")
			})
		})
	}
}
