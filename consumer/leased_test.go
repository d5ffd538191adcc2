package consumer_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

var errDown = errors.New("provider is down")

func TestLeased_TakesEffectOnceAndSettlesItsWrites(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.acked("1", b.charge)
	b.acked("1", b.charge)
	b.charged(1, "1")
	require.Equal(t, []consumer.EventKind{consumer.EventClaimed, consumer.EventDuplicate}, b.outcomes())
}

func TestLeased_HandlerHasNoTransaction(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.acked("1", func(msg *message.Message) ([]*message.Message, error) {
		_, err := memory.TxFrom(msg.Context())
		require.ErrorIs(t, err, store.ErrNoTx)
		return nil, nil
	})
}

func TestLeased_RunsAgainAfterAFailureWithoutEffect(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.nacked("1", func(*message.Message) ([]*message.Message, error) { return nil, dedup.NoEffect(errDown) })
	require.Equal(t, 1, b.record("1").Attempts)
	b.acked("1", b.charge)
	b.charged(1, "1")
}

func TestLeased_GivesUpAfterTheLastAttempt(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	refused := func(*message.Message) ([]*message.Message, error) { return nil, dedup.NoEffect(errDown) }
	b.nacked("1", refused)
	b.nacked("1", refused)
	b.acked("1", refused)
	b.dead(dedup.ClassExhausted)
	b.acked("1", b.charge)
	b.charged(0)
}

func TestLeased_FailureOfUnknownEffectIsNeverJustRepeated(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.nacked("1", b.chargeThen(errDown))
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
	require.Equal(t, []consumer.EventKind{consumer.EventFailed, consumer.EventReclaimed, consumer.EventDead}, b.outcomes())
	b.acked("1", b.charge)
	b.charged(1)
}

func TestLeased_PermanentFailureIsADeadLetter(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	declined := func(*message.Message) ([]*message.Message, error) {
		return nil, dedup.Permanent(errors.New("card declined"))
	}
	b.acked("1", declined)
	b.dead(dedup.ClassPermanent)
	b.acked("1", b.charge)
	b.charged(0)
	require.Equal(t, dedup.Failed, b.record("1").Record.Status)
}

func TestLeased_FailedWriteOfASettlementDoesNotRepeatTheEffect(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.nacked("1", func(msg *message.Message) ([]*message.Message, error) {
		b.charges.Add(1)
		return nil, consumer.Settle(msg.Context(), func(context.Context) error { return dedup.NoEffect(errDown) })
	})
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
}

func TestLeased_MessagesLeaveWithTheSuccess(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	var runs atomic.Int64
	router.AddHandler("billing", "orders", channel, "payments", nil, func(*message.Message) ([]*message.Message, error) {
		if runs.Add(1) == 1 {
			return message.Messages{message.NewMessage("paid-1", nil)}, dedup.NoEffect(errDown)
		}
		return message.Messages{message.NewMessage("paid-1", nil)}, nil
	}).AddMiddleware(b.Middleware)
	ended := make(chan error, 1)
	go func() { ended <- router.Run(t.Context()) }()
	<-router.Running()
	require.NoError(t, channel.Publish("orders", order("1")))
	require.Eventually(t, func() bool { return len(b.outcomes()) == 2 }, patience, time.Millisecond)
	require.NoError(t, router.Close())
	require.NoError(t, <-ended)
	opening, err := b.store.Open(context.WithoutCancel(t.Context()), nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, opening.High, "one message, in the outbox")
}

func TestLeased_APanicLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	require.PanicsWithValue(t, "oops", func() {
		_, _ = b.Middleware(func(*message.Message) ([]*message.Message, error) {
			b.charges.Add(1)
			panic("oops")
		})(order("1"))
	})
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
}

func TestLeased_SettlesAgainWhenTheDatabaseWasAway(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.store.fail("SettleRecord", store.ErrUnavailable, store.ErrUnavailable)
	b.acked("1", b.charge)
	b.charged(1, "1")
}

// chargeAmidRivals is charge, whose write meets other transactions for so long.
func (b *leasedBed) chargeAmidRivals(length time.Duration) message.HandlerFunc {
	end := time.Now().Add(length)
	return func(msg *message.Message) ([]*message.Message, error) {
		_, err := b.charge(msg)
		return nil, errors.Join(err, consumer.Settle(msg.Context(), func(context.Context) error {
			if time.Now().Before(end) {
				return store.ErrConflict
			}
			return nil
		}))
	}
}

func TestLeased_KeepsItsLeaseWhileItsSettlementMeetsConflicts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, nil)
		var duplicate sync.WaitGroup
		duplicate.Go(func() {
			time.Sleep(45 * time.Second) // longer than the lease
			b.nacked("1", b.charge)
		})
		b.acked("1", b.chargeAmidRivals(50*time.Second))
		duplicate.Wait()
		b.charged(1, "1")
		require.Equal(t, []consumer.EventKind{consumer.EventBusy, consumer.EventClaimed}, b.outcomes())
	})
}

func TestLeased_CountsConflictsOfItsSettlementThatDoNotEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, func(c *consumer.LeasedConfig) { c.Recovery = consumer.SafeToRepeat(time.Hour) })
		handler := b.chargeAmidRivals(time.Hour)
		b.nacked("1", handler)
		b.nacked("1", handler)
		b.acked("1", handler)
		b.charged(3)
		b.dead(dedup.ClassIndeterminate)
	})
}

func TestLeased_AShutdownEndsTheConflictsOfASettlement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, msg, began := setupLeased(t, nil), order("1"), time.Now()
		running, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		msg.SetContext(running)
		_, err := b.Middleware(b.chargeAmidRivals(time.Hour))(msg)
		require.ErrorIs(t, err, store.ErrConflict)
		require.InDelta(t, 11, time.Since(began).Seconds(), 2)
	})
}

func TestLeased_WritesOfASettlementWaitForALockAsLongAsAHandlerWould(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lockedFor, stopAfter, takes time.Duration
		settles                     bool
	}{
		"it is freed":          {50 * time.Second, time.Hour, 50 * time.Second, true},
		"it stays":             {time.Hour, time.Hour, time.Minute, false},
		"an early shutdown":    {time.Hour, time.Second, 10 * time.Second, false},
		"a late shutdown":      {time.Hour, 20 * time.Second, 20 * time.Second, false},
		"freed after the stop": {9 * time.Second, time.Second, 9 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b, msg, began := setupLeased(t, nil), order("1"), time.Now()
				running, stop := context.WithCancel(t.Context())
				defer time.AfterFunc(c.stopAfter, stop).Stop()
				msg.SetContext(running)
				_, err := b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
					_, err := b.charge(msg)
					return nil, errors.Join(err, consumer.Settle(msg.Context(), func(ctx context.Context) error {
						waiting, freed := context.WithTimeout(ctx, c.lockedFor)
						defer freed()
						<-waiting.Done()
						return ctx.Err()
					}))
				})(msg)
				require.Equal(t, c.settles, err == nil, err)
				require.Equal(t, c.takes, time.Since(began).Round(time.Second))
				if b.acked("1", b.charge); c.settles {
					b.charged(1, "1")
				} else {
					b.charged(1)
					b.dead(dedup.ClassIndeterminate)
				}
			})
		})
	}
}

func TestLeased_FindsItsSettlementWhenTheAnswerWasLost(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.store.lose("SettleRecord")
	b.acked("1", b.charge)
	b.charged(1, "1")
	require.Equal(t, []consumer.EventKind{consumer.EventClaimed}, b.outcomes())
}

func TestSettle_OnlyInsideALeasedHandler(t *testing.T) {
	t.Parallel()
	nothing := func(context.Context) error { return nil }
	require.ErrorIs(t, consumer.Settle(t.Context(), nothing), consumer.ErrNotLeased)
	b := setupLeased(t, nil)
	var kept context.Context
	b.acked("1", func(msg *message.Message) ([]*message.Message, error) {
		kept = msg.Context()
		return nil, nil
	})
	require.ErrorIs(t, consumer.Settle(kept, nothing), engine.ErrSettled)
}

func TestNewLeased_NamesEveryFieldThatIsWrong(t *testing.T) {
	t.Parallel()
	base := func() consumer.LeasedConfig {
		return consumer.LeasedConfig{Config: consumer.Config{Name: "billing", Key: consumer.Metadata("id")}, Recovery: consumer.Manual()}
	}
	for field, change := range map[string]func(*consumer.LeasedConfig){
		"Leased.Recovery: missing": func(c *consumer.LeasedConfig) { c.Recovery = consumer.Recovery{} },
		"SafeToRepeat: window":     func(c *consumer.LeasedConfig) { c.Recovery = consumer.SafeToRepeat(0) },
		"missing Reconciler":       func(c *consumer.LeasedConfig) { c.Recovery = consumer.Reconcile(nil) },
		"Lease: 1ms":               func(c *consumer.LeasedConfig) { c.Lease = time.Millisecond },
		"Leased.Length: -1s":       func(c *consumer.LeasedConfig) { c.Lease = -time.Second },
		"turn Heartbeat on":        func(c *consumer.LeasedConfig) { c.NoHeartbeat = true },
		"Wait":                     func(c *consumer.LeasedConfig) { c.Wait = time.Second },
		"Expired":                  func(c *consumer.LeasedConfig) { c.Expired = "sometimes" },
		"AfterFailure":             func(c *consumer.LeasedConfig) { c.AfterFailure = "sometimes" },
		"Answers.Policy":           func(c *consumer.LeasedConfig) { c.Answers.Policy = "sometimes" },
		"Answers.MaxBytes":         func(c *consumer.LeasedConfig) { c.Answers.MaxBytes = -1 },
		"Answers.For":              func(c *consumer.LeasedConfig) { c.Answers.For = 8 * 24 * time.Hour },
		"Name":                     func(c *consumer.LeasedConfig) { c.Name = "" },
	} {
		t.Run(field, func(t *testing.T) {
			t.Parallel()
			config := base()
			change(&config)
			_, err := consumer.NewLeased(memory.New(), config)
			require.ErrorContains(t, err, field)
		})
	}
	_, err := consumer.NewLeased(memory.New(), base())
	require.NoError(t, err)
	_, err = consumer.NewLeased(nil, base())
	require.ErrorContains(t, err, "store")
}

func TestLeased_APanicOfASettlementGivesTheRecordUpAtOnce(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	require.PanicsWithValue(t, "oops", func() {
		_, _ = b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			b.charges.Add(1)
			return nil, consumer.Settle(msg.Context(), func(context.Context) error { panic("oops") })
		})(order("1"))
	})
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
}
