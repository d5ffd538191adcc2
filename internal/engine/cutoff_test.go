package engine_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// slowToProbe answers claims at once, and each probe with err after takes.
type slowToProbe struct {
	*memory.Store
	takes  time.Duration
	err    error
	probes atomic.Int32
}

func (s *slowToProbe) Probe(ctx context.Context) error {
	if s.probes.Add(1); !deadline.Sleep(ctx, s.takes) {
		return ctx.Err()
	}
	return s.err
}

func TestProber_AsksOnceForAllConsumersAndTakesAnyClaimForAnAnswer(t *testing.T) {
	const consumers = 200
	for name, row := range map[string]struct {
		takes       time.Duration
		err         error
		isClaiming  bool
		wantsUsable int32
	}{
		"it answers":                  {takes: time.Second, wantsUsable: consumers},
		"it refuses the probe itself": {takes: time.Second, err: store.ErrNoRights, wantsUsable: consumers},
		"it is down":                  {takes: time.Second, err: store.ErrUnavailable},
		"it is silent":                {takes: time.Hour},
		"it is slow":                  {takes: time.Hour, isClaiming: true, wantsUsable: consumers},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := &slowToProbe{Store: memory.New(), takes: row.takes, err: row.err}
				var prober engine.Prober
				var last *consumer.Consumer
				for n := range consumers {
					var err error
					last, err = consumer.New(st, consumer.Config{Name: fmt.Sprint("c", n), Key: consumer.MessageUUID(), Logger: slog.New(slog.DiscardHandler)})
					require.NoError(t, err)
					prober.Consumers = append(prober.Consumers, engine.CoreOf(last))
				}
				var usable atomic.Int32
				var asking sync.WaitGroup
				for _, core := range prober.Consumers {
					asking.Go(func() {
						if prober.CanUseStore(t.Context(), core) {
							usable.Add(1)
						}
					})
				}
				if synctest.Wait(); row.isClaiming {
					_, err := last.Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: "o1"}, func(context.Context) error { return nil })
					require.NoError(t, err)
				}
				asking.Wait()
				require.Equal(t, row.wantsUsable, usable.Load())
				require.EqualValues(t, 1, st.probes.Load())
			})
		})
	}
}
