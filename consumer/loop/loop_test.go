package loop_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestDeliver_AFailingMessageDelaysOnlyItsKeyAndItsRedriveNeedsNoBroker(t *testing.T) {
	t.Parallel()
	for name, noDefer := range map[string]bool{"deferred": false, "with NoDefer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulated(t, func(t *testing.T, b *bed) {
				var mended atomic.Bool
				b.start(b.service("billing", func(ctx context.Context, id string) error {
					if id == "o1" && !mended.Load() {
						return io.EOF
					}
					return b.bill(id + oncebox.MessageFrom(ctx).Metadata["amqp_routing_key"])
				}, func(c *oncebox.Settings) { c.NoDefer = noDefer }))
				first := order("o1", "ann")
				first.Metadata = map[string]string{"amqp_routing_key": " by orders.eu"}
				failing := b.call(t.Context(), "billing", first)
				behind := b.call(t.Context(), "billing", order("o2", "ann"))
				require.Equal(t, noDefer, len(failing)+len(behind) == 0, "the loop goes on once they are deferred")
				b.deliver("o3", "bob")
				b.deliver("o3", "bob")
				require.Equal(t, []string{"o3"}, b.bills())

				time.Sleep(time.Minute)
				require.NoError(t, errors.Join(<-failing, <-behind))
				require.Equal(t, []string{"o3", "o2"}, b.bills())
				mended.Store(true)
				b.redrive(b.letters()[0])
				time.Sleep(time.Minute)
				require.Equal(t, []string{"o3", "o2", "o1 by orders.eu"}, b.bills())
			})
		})
	}
}

func TestDeliver_AThousandGoroutinesKeepTheOrderOfTheirCallsAndTheLimit(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		const calls, keys = 1000, 40
		var results []<-chan error
		want := make(map[string][]string)
		for i := range calls { // before the service starts
			key := fmt.Sprintf("%02d", i%keys)
			want[key] = append(want[key], fmt.Sprint(key, "-", i))
			results = append(results, b.call(t.Context(), "billing", order(fmt.Sprint(key, "-", i), key)))
		}
		var running, most atomic.Int32
		b.start(b.service("billing", func(_ context.Context, id string) error {
			defer running.Add(-1)
			for now := running.Add(1); now > most.Load(); {
				most.CompareAndSwap(most.Load(), now)
			}
			time.Sleep(time.Duration(len(id)) * 50 * time.Millisecond)
			return b.bill(id)
		}))
		for _, result := range results {
			require.NoError(t, <-result)
		}
		got := make(map[string][]string)
		for _, id := range b.bills() {
			got[id[:2]] = append(got[id[:2]], id)
		}
		require.Equal(t, want, got)
		require.EqualValues(t, 16, most.Load())
	})
}

func TestDeliver_WaitsDuringAPauseAndACallThatGivesUpKeepsItsPlace(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", b.billing))
		pause := servicestate.PauseOrder{Consumer: "billing", Who: "ann", Why: "a test", Now: time.Now()}
		_, err := servicestate.Pause(t.Context(), roles.Of(b.store), pause)
		require.NoError(t, err)
		time.Sleep(servicestate.ObeyedWithin)

		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		reused := order("o1", "ann")
		first := b.call(short, "billing", reused)
		second := b.call(t.Context(), "billing", order("o2", "ann"))
		require.ErrorIs(t, <-first, context.DeadlineExceeded)
		copy(reused.Payload, "xx")
		require.Empty(t, b.bills())

		_, err = servicestate.Resume(t.Context(), roles.Of(b.store), pause)
		require.NoError(t, err)
		require.NoError(t, <-second)
		b.deliver("o1", "ann")
		require.Equal(t, []string{"o1", "o2"}, b.bills())
	})
}

func TestDeliver_AHandlerThatHangsIsLoggedAndItsMessageIsDeferred(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		release := make(chan struct{})
		b.start(b.service("billing", func(ctx context.Context, id string) error {
			if <-release; ctx.Err() != nil {
				return ctx.Err()
			}
			return b.bill(id)
		}))
		result := b.call(t.Context(), "billing", order("o1", ""))
		time.Sleep(3 * defaults.HandlerTimeout)
		require.Contains(t, b.logged(), "Handler hangs")
		require.NoError(t, <-result, "the loop goes on with other keys")
		close(release)
		time.Sleep(time.Hour)
		require.Equal(t, []string{"o1"}, b.bills())
	})
}

func TestDeliver_WatchesALateRedeliveryBehindABacklogForKillingTheProcess(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", func(ctx context.Context, _ string) error {
			return b.bill(fmt.Sprint(flow.NoteOf(oncebox.MessageFrom(ctx)).MayHaveKilled()))
		}))
		const backlog = 300
		first := time.Now().Add(-time.Hour)
		for i := 1; i <= backlog; i++ {
			delivery := order(fmt.Sprint(i), "")
			delivery.Sent = first.Add(time.Duration(i%backlog) * time.Second)
			require.NoError(t, b.feed.Deliver(t.Context(), "billing", delivery))
		}
		require.Equal(t, []string{"false", "true"}, b.bills()[backlog-2:])
	})
}

func TestDeliver_UnreadableBytesHoldTheirKey(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", b.billing, func(c *oncebox.Settings) { c.Key, c.Defer.OnDead = consumer.JSONFields("id"), consumer.HoldKey }))
		b.deliver(`{"id`, "ann")
		b.deliver(`{"id":2}`, "ann")
		b.deliver(`{"id":3}`, "bob")
		time.Sleep(time.Minute)
		require.Equal(t, []string{`{"id":3}`}, b.bills())
		_, err := repair.Drop{Order: byAnn, Letters: repair.AsSeen(b.letters())}.Do(t.Context(), roles.Of(b.store))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.Equal(t, []string{`{"id":3}`, `{"id":2}`}, b.bills())
	})
}

func TestDeliver_FailsWithoutItsConsumerOrItsService(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		early := b.call(t.Context(), "biling", order("o1", ""))
		s := b.service("billing", func(context.Context, string) error { return dedup.NotNow(io.EOF) })
		left := make(chan error, 1)
		s.Go(func(ctx context.Context) error { // the service waits for it
			left <- b.feed.Deliver(context.WithoutCancel(ctx), "billing", order("o1", ""))
			return nil
		})
		stop := b.start(s)
		require.ErrorContains(t, <-early, "consumer biling: deliver: the service has no consumer of this name")
		require.ErrorContains(t, b.feed.Deliver(t.Context(), "orders", order("o1", "")), "no consumer of this name")
		require.ErrorContains(t, b.service("billing", b.billing).Run(t.Context()), "another service has this loop.Broker")

		stop()
		require.ErrorContains(t, <-left, "the service has stopped")
		require.ErrorContains(t, b.feed.Deliver(t.Context(), "billing", order("o1", "")), "the service has stopped")
		b.start(b.service("billing", b.billing))
		b.deliver("o1", "")
		require.Equal(t, []string{"o1"}, b.bills())
	})
}

func TestRun_RefusesByNameWhatWouldRepeatMessagesOrNeedsTheBroker(t *testing.T) {
	t.Parallel()
	for want, next := range map[string]func(*bed) *service{
		`has the topic and types of consumer "billing"`: func(b *bed) *service { return b.service("invoicing", b.billing) },
		"Earlier messages would be handled again": func(b *bed) *service {
			s := b.bare()
			oncebox.HandleLeased[[]byte, int](s, "billing", "orders", consumer.Manual(), func(context.Context, []byte) (int, error) { return 0, nil }, nil)
			s.Configure(func(c *oncebox.Settings) { c.Key = consumer.KeyOf(wholePayload) })
			return s
		},
		`and now is JSONFields("id")`: func(b *bed) *service {
			return b.service("billing", b.billing, func(c *oncebox.Settings) { c.Key = consumer.JSONFields("id") })
		},
		"a program's own loop or subscriber decides": func(b *bed) *service {
			return b.service("billing", b.billing, func(c *oncebox.Settings) { c.StartNow = true })
		},
		"Horizon is missing": func(b *bed) *service {
			b.feed.Horizon = 0
			return b.service("billing", b.billing)
		},
		"has no Sink": func(b *bed) *service {
			s := b.service("billing", b.billing)
			s.Webhook(webhook.Config{Name: "gitlab", Topic: "orders", Sender: webhook.GitLab("a-token-for-the-test")})
			return s
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			simulated(t, func(t *testing.T, b *bed) {
				stop := b.start(b.service("billing", b.billing))
				b.deliver("o1", "")
				time.Sleep(48 * time.Hour)
				stop()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.ErrorContains(t, next(b).Run(ctx), want)
				require.ErrorContains(t, b.feed.Deliver(t.Context(), "billing", order("o1", "")), "the service has stopped")
			})
		})
	}
}

func TestRun_RefusesAnotherKeyUntilThatIsAcceptedAndLetsARollbackStart(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		keyedBy := func(path string, accepted ...string) *service {
			return b.service("billing", b.billing, func(c *oncebox.Settings) { c.Key, c.Accept = consumer.JSONFields(path), accepted })
		}
		stop := b.start(keyedBy("id"))
		b.deliver(`{"id": "o1"}`, "")
		stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		refused := keyedBy("order.id").Run(ctx)
		require.ErrorContains(t, refused, `its key was JSONFields("id"), and now is JSONFields("order.id")`)

		for _, next := range []*service{keyedBy("order.id", refusal.Names(refused)...), keyedBy("order.id"), keyedBy("id")} {
			b.start(next)()
		}
		require.Equal(t, 4, strings.Count(b.logged(), "service has started"))
		require.Contains(t, b.logged(), `its key was JSONFields(\"order.id\")`)
	})
}

func TestPublish_WithoutASinkFailsByName(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", func(ctx context.Context, id string) error { return oncebox.Publish(ctx, "invoices", []byte(id)) }))
		b.deliver("o1", "")
		time.Sleep(time.Minute)
		require.Contains(t, b.letters()[0].Letter.Reason, "the loop's Broker has no Sink")
	})
}

func TestDeliver_InObserveModeRunsEachCallOnceAndReturnsTheHandlersOwnError(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		release := make(chan struct{})
		stop := b.start(b.service("billing", func(_ context.Context, id string) error {
			switch _ = b.bill(id); id {
			case "failing":
				return io.EOF
			case "o1":
				return nil
			}
			<-release
			return nil
		}, observing))
		began := time.Now()
		b.deliver("o1", "")
		b.deliver("o1", "")
		require.Same(t, io.EOF, b.feed.Deliver(t.Context(), "billing", order("failing", "")))
		require.Equal(t, began, time.Now(), "what follows a failure is up to the loop")

		leaving, leave := context.WithCancel(t.Context())
		var results []<-chan error
		for i := range 50 {
			results = append(results, b.call(leaving, "billing", order(fmt.Sprint("slow", i), "ann")))
		}
		require.Len(t, b.bills(), 53, "none waits for another")
		leave()
		close(release)
		for _, result := range results {
			require.NoError(t, <-result, "an error would have it run again")
		}
		time.Sleep(time.Minute)
		require.Len(t, b.bills(), 53)
		require.Empty(t, b.letters())
		require.NotContains(t, b.logged(), "is retried")

		stop()
		b.start(b.service("billing", b.billing))
		require.NoError(t, b.feed.Deliver(t.Context(), "billing", consumer.Delivery{Payload: []byte("o1"), Sent: began}))
		require.Len(t, b.bills(), 53, "a duplicate that spans the switch is skipped")
	})
}

func TestDeliver_AnObserverObeysAPause(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", b.billing))()
		b.start(b.service("billing", b.billing, observing))
		pause := servicestate.PauseOrder{Consumer: "billing", Who: "ann", Why: "a test", Now: time.Now()}
		_, err := servicestate.Pause(t.Context(), roles.Of(b.store), pause)
		require.NoError(t, err)
		time.Sleep(servicestate.ObeyedWithin)
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, b.feed.Deliver(short, "billing", order("o0", "")), context.DeadlineExceeded)
		result := b.call(t.Context(), "billing", order("o1", ""))
		require.Empty(t, b.bills())
		_, err = servicestate.Resume(t.Context(), roles.Of(b.store), pause)
		require.NoError(t, errors.Join(err, <-result))
		require.Equal(t, []string{"o1"}, b.bills())
	})
}

func observing(c *oncebox.Settings) { c.Mode = dedup.Observe }

func TestRedrive_IsRefusedForAnObserverAndNeverKeepsItFromStarting(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		stop := b.start(b.service("billing", func(context.Context, string) error { return dedup.Permanent(io.EOF) }))
		b.deliver("o1", "")
		b.deliver("o2", "")
		stop()
		stop = b.start(b.service("billing", b.billing, observing))
		redrive := repair.Redrive{Order: byAnn, Letters: repair.AsSeen(b.letters()[:1])}
		result, err := redrive.Do(t.Context(), roles.Of(b.store))
		require.NoError(t, err)
		require.Len(t, result.Refused, 1)
		require.ErrorContains(t, result.Refused[0].Err, "observe mode")
		require.Len(t, b.letters(), 2)

		redrive.Anyway = true
		_, err = redrive.Do(t.Context(), roles.Of(b.store))
		require.NoError(t, err)
		stop()
		b.start(b.service("billing", b.billing, observing))()
		require.Contains(t, b.logged(), "wait until it enforces again")

		b.start(b.service("billing", b.billing))()
		b.redrive(b.letters()[0])
		b.start(b.service("billing", b.billing))
		time.Sleep(time.Minute)
		require.ElementsMatch(t, []string{"o1", "o2"}, b.bills())
		require.NotContains(t, b.logged(), "differs")
	})
}

func TestRun_RefusesAnotherKeyThanTheOneThatHasObservedAMessage(t *testing.T) {
	t.Parallel()
	otherKey := func(c *oncebox.Settings) { c.Key = consumer.JSONFields("id") }
	simulated(t, func(t *testing.T, b *bed) {
		stop := b.start(b.service("billing", b.billing, observing))
		b.deliver("o1", "a")
		stop()
		require.ErrorContains(t, b.service("billing", b.billing, otherKey).Run(t.Context()), "in observe mode its key was")
	})
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", b.billing, observing))()
		b.start(b.service("billing", b.billing, otherKey))()
		require.NotContains(t, b.logged(), "differs", "no message can run again")
	})
}

func TestDeliver_ALoopThatAnOutageBlocksIsReportedAsBehind(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		b.start(b.service("billing", func(context.Context, string) error { return dedup.NotNow(io.EOF) }))
		b.call(t.Context(), "billing", order("o1", "ann"))
		time.Sleep(17 * time.Minute)
		facts, err := triage.Gather(t.Context(), roles.Of(b.store), store.ReportsCurrent)
		require.NoError(t, err)
		require.Len(t, facts.Needs(), 1)
		require.Equal(t, triage.Lagging, facts.Needs()[0].Kind)
	})
}

func TestDeliver_ALeasedHandlerSkipsWhatWasObservedWithoutALease(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		stop := b.start(b.service("billing", b.billing, observing))
		b.deliver("o1", "")
		stop()
		s := b.bare()
		oncebox.HandleLeased[[]byte, int](s, "billing", "orders", consumer.Manual(), func(_ context.Context, id []byte) (int, error) { return 0, b.bill(string(id)) }, nil)
		s.Configure(func(c *oncebox.Settings) { c.Key = consumer.KeyOf(wholePayload) })
		b.start(s)
		b.deliver("o1", "")
		b.deliver("o2", "")
		require.Equal(t, []string{"o1", "o2"}, b.bills())
	})
}

func TestService_KeepsTheClaimsOfAConsumerWithoutOne(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		billing, err := consumer.New(b.store, consumer.Config{Name: "billing", Key: consumer.KeyOf(wholePayload)})
		require.NoError(t, err)
		before := order("o1", "")
		before.Topic = "orders"
		require.NoError(t, client.Deliver(t.Context(), billing, before, func(context.Context) error { return b.bill("o1") }))

		b.start(b.service("billing", b.billing))
		require.NoError(t, b.feed.Deliver(t.Context(), "billing", before))
		b.deliver("o2", "")
		require.Equal(t, []string{"o1", "o2"}, b.bills())
	})
}

func TestDeliver_ReachesTypedHandlersBatchesAndDescribedBytes(t *testing.T) {
	t.Parallel()
	type Order struct {
		ID    string `once:"key"`
		Cents int    `once:"same"`
	}
	for name, add := range map[string]func(*bed, *service){
		"typed": func(b *bed, s *service) {
			oncebox.Handle(s, "billing", "orders", func(_ context.Context, _ *memory.Tx, o Order) error { return b.bill(o.ID) })
		},
		"batches of bytes": func(b *bed, s *service) {
			s.Configure(func(c *oncebox.Settings) { c.Key = consumer.JSONFields("ID") })
			oncebox.HandleAll(s, "billing", "orders", func(_ context.Context, _ *memory.Tx, all [][]byte) error {
				for _, one := range all {
					_ = b.bill(string(one[7:9]))
				}
				return nil
			})
		},
		"described bytes": func(b *bed, s *service) {
			oncebox.Handle(s, "billing", "orders", func(_ context.Context, _ *memory.Tx, id []byte) error { return b.bill(string(id)) })
			oncebox.Describe(s, oncebox.Type[[]byte]{
				Name: "Order", NoFingerprint: true, Key: func(id []byte) string { return string(id) },
				Decode: func(payload []byte) ([]byte, error) { return payload[7:9], nil },
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulated(t, func(t *testing.T, b *bed) {
				var results []<-chan error
				for _, id := range []string{"o1", "o2", "o1", "o3"} {
					results = append(results, b.call(t.Context(), "billing", order(`{"ID":"`+id+`","Cents":1}`, "ann")))
				}
				s := b.bare()
				add(b, s)
				b.start(s)
				for _, result := range results {
					require.NoError(t, <-result)
				}
				require.Equal(t, []string{"o1", "o2", "o3"}, b.bills())
			})
		})
	}
}

func TestService_ReportsAConsumerThatNoLoopFeeds(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		s := b.service("billing", b.billing)
		oncebox.Handle(s, "shipping", "parcels", func(context.Context, *memory.Tx, []byte) error { return nil })
		s.Configure(func(c *oncebox.Settings) { c.Key = consumer.PayloadHash() }, "shipping")
		b.start(s)
		b.deliver("o1", "")
		time.Sleep(2 * time.Minute)
		require.Equal(t, 1, strings.Count(b.logged(), "no loop has delivered"))
		require.Contains(t, b.logged(), `this consumer" consumer=shipping`)
	})
}
