package tiers_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// backend is the least that a service needs. Each test adds one role, and leaves out another that usually comes with it.
type backend = oncebox.Backend[*memory.Tx]

// inMemory is the memory store as a backend.
type inMemory struct {
	*memory.Store
	uncalled
}

// uncalled stands in for the methods that the memory store lacks.
type uncalled struct{ backend }

func (inMemory) Prepare(context.Context) error                  { return nil }
func (inMemory) Check(context.Context, store.Use) error         { return nil }
func (inMemory) TxFrom(ctx context.Context) (*memory.Tx, error) { return memory.TxFrom(ctx) }

type (
	service   = oncebox.Service[*memory.Tx]
	contracts = store.Contracts // a field called Contracts would hide the method

	Ordered struct {
		ID string `once:"key,nofingerprint"`
	}
)

// serve runs a service for ten minutes of a bubble's time. Its broker has the payloads in the topic "orders".
func serve(t *testing.T, st backend, add func(*service), payloads ...string) (log string, err error) {
	t.Helper()
	channels := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	defer channels.Close()
	for _, payload := range payloads {
		require.NoError(t, channels.Publish("orders", message.NewMessage(payload, []byte(payload))))
	}
	var lines strings.Builder
	s := oncebox.New(oncebox.On(st), oncebox.Config{
		Broker:    pubsub.Broker{Horizon: time.Hour, Subscriber: func(string) (message.Subscriber, error) { return channels, nil }},
		NoSignals: true, NoMetrics: true, Logger: slog.New(slog.NewTextHandler(&lines, nil)),
	})
	add(s)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer time.AfterFunc(10*time.Minute, cancel).Stop()
	err = s.Run(ctx)
	synctest.Wait()
	return lines.String(), err
}

func TestService_ThatDefersWithoutADeferralReaderIsRefusedByName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := memory.New()
		_, err := serve(t, struct {
			backend
			store.Deferring
			contracts
		}{inMemory{Store: all}, all, all}, func(s *service) {
			oncebox.Handle(s, "billing", "orders", func(context.Context, *memory.Tx, Ordered) error { return nil })
		})
		require.ErrorIs(t, err, errors.ErrUnsupported)
		require.ErrorContains(t, err, "store.DeferralReader")
	})
}

func TestService_WithTheLeastForDeferringStrandsNoDeferredMessage(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]struct {
		topic   string
		edit    func(*oncebox.Settings)
		refusal string
	}{
		"NoDefer":      {"orders", func(s *oncebox.Settings) { s.NoDefer = true }, ""},
		"Observe":      {"orders", func(s *oncebox.Settings) { s.Mode = dedup.Observe }, "Observe would not retry"},
		"AnotherTopic": {"sales", func(*oncebox.Settings) {}, "would never be retried"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := memory.New()
				st := struct {
					backend
					store.Deferring
					store.DeferralReader
					contracts
				}{inMemory{Store: all}, all, all, all}
				_, err := serve(t, st, func(s *service) {
					oncebox.Handle(s, "billing", "orders", func(context.Context, *memory.Tx, Ordered) error { return errors.New("not yet") })
					s.Configure(func(s *oncebox.Settings) { s.MaxAttempts = 1000 })
				}, `{"ID":"1"}`)
				require.NoError(t, err)

				all.Advance(time.Hour)
				_, err = serve(t, st, func(s *service) {
					oncebox.Handle(s, "billing", next.topic, func(_ context.Context, tx *memory.Tx, o Ordered) error { return tx.Put(o.ID, "") })
					s.Configure(next.edit)
				})
				if next.refusal != "" {
					require.ErrorContains(t, err, next.refusal)
					return
				}
				require.NoError(t, err)
				require.Equal(t, []string{"1"}, all.Keys())
			})
		})
	}
}

func TestService_WithSagasButNoAppenderIsRefusedByName(t *testing.T) {
	t.Parallel()
	for name, add := range map[string]func(*service){
		"Saga": func(s *service) {
			step := saga.Step[Ordered]{Name: "pack", Do: saga.Local(func(context.Context, *Ordered) error { return nil })}
			oncebox.AddSaga(s, saga.Definition[Ordered]{Name: "shipping", Steps: []saga.Step[Ordered]{step}})
		},
		"Command": func(s *service) {
			type Reserve struct{ Item string }
			type Release struct{ Item string }
			oncebox.HandleCommand(s, "stock", "orders", func(context.Context, *memory.Tx, Reserve) (struct{}, error) { return struct{}{}, nil },
				func(context.Context, *memory.Tx, Release, struct{}) error { return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := memory.New()
				_, err := serve(t, struct {
					backend
					store.Sagas
				}{inMemory{Store: all}, all}, add)
				require.ErrorIs(t, err, errors.ErrUnsupported)
				require.ErrorContains(t, err, "store.Appender")
			})
		})
	}
}

func TestService_WithAnAppenderButNoOutboxSaysThatNothingIsRelayed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := memory.New()
		log, err := serve(t, struct {
			backend
			store.Appender
			contracts
		}{inMemory{Store: all}, all, all}, func(s *service) {
			oncebox.Handle(s, "billing", "orders", func(context.Context, *memory.Tx, Ordered) error { return nil })
		})
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(log, "missing=store.Outbox"), log)
	})
}
