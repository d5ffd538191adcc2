package engine_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

// Each test here puts a counter or a time on its limit, and one step to the side of it.

const instant = time.Nanosecond

func allows(attempts int) option { return func(b *bed) { b.config.MaxAttempts = attempts } }

func TestAttempts_TheLastOneRunsAndNoFurther(t *testing.T) {
	for most := 1; most <= 3; most++ {
		for _, with := range []option{func(*bed) {}, defers} {
			onEach(t, subscribed|loops, func(b *bed) {
				b.send(message{id: "a", fails: most - 1}, message{id: "b", fails: always, ends: exhausted})
				b.judge()
				require.Equal(b.t, most, b.letters()[0].Attempts)
				if b.way != batch { // whose own run is not counted
					require.Equal(b.t, []int{most, most}, []int{b.runsOf("a"), b.runsOf("b")})
				}
			}, allows(most), with)
		}
	}
}

func TestAttempts_UnknownOutcomesCountToo(t *testing.T) {
	onEach(t, leased|leasedLoop, func(b *bed) {
		b.send(message{id: "a", doubts: maxAttempts - 1}, message{id: "b", doubts: maxAttempts, ends: unknown})
		b.send(message{id: "c", dies: maxAttempts - 1}, message{id: "d", dies: maxAttempts, ends: unknown})
		b.judge()
	})
}

func TestAttempts_ACallHasNoLimit(t *testing.T) {
	onEach(t, calling, func(b *bed) {
		b.send(message{id: "a", fails: maxAttempts + 1, doubts: maxAttempts + 1})
		b.judge()
	})
}

func TestAttempts_AReconcilerIsAskedOnceMoreThanAreLeft(t *testing.T) {
	for failures, ends := range map[int]fate{maxAttempts - 1: done, maxAttempts: unknown} {
		simulated(t, leased, func(b *bed) {
			b.send(message{id: "a", doubts: 1, ends: ends})
			b.judge()
			require.Equal(b.t, 1, b.runsOf("a"))
		}, recoversBy(dedup.Reconcile), reconcilerFails(failures))
	}
}

func TestAttempts_AHandlerThatCancelsItselfIsSparedFiveTimes(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.send(message{id: "a", fails: 5 + maxAttempts - 1, err: context.Canceled}, message{id: "b", fails: 5 + maxAttempts, err: context.Canceled, ends: exhausted})
		b.judge()
	})
}

func TestAttempts_AnOutageOfTheHandlerCountsNone(t *testing.T) {
	onEach(t, subscribed|loops, func(b *bed) {
		b.send(message{id: "a", fails: 10, err: dedup.NotNow(errFlaky)}, message{id: "b", fails: 10, err: store.ErrConflict})
		b.judge()
		require.Zero(b.t, b.counted.Load())
	}, allows(1))
}

func TestAttempts_AKeyFunctionMayPanicAsOften(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.publish(message{id: "a", unread: errPanics})
		for range maxAttempts - 1 {
			require.Zero(b.t, b.deliver())
		}
		require.Equal(b.t, 1, b.deliver())
	})
}

func TestStoreRetries_AreMadeWithinOneDelivery(t *testing.T) {
	for retries := range 3 {
		simulated(t, single, func(b *bed) {
			b.config.StoreRetries = retries
			require.NoError(b.t, b.try(message{id: "a", fails: retries, err: store.ErrUnavailable}))
			require.ErrorIs(b.t, b.try(message{id: "b", fails: retries + 1, err: store.ErrUnavailable}), store.ErrUnavailable)
		})
	}
}

func TestDeaths_MakeALetterAtTheLimitOfAttemptsAndNotBeforeThree(t *testing.T) {
	for attempts, most := range map[int]int{1: 3, 3: 3, 4: 4} {
		onEach(t, transactional|wholeBatch, func(b *bed) {
			b.send(message{id: "a", dies: most - 1})
			b.send(message{id: "b", dies: most, ends: exhausted})
			b.send(message{id: "before"}, message{id: "c", dies: always, ends: exhausted}, message{id: "after"})
			b.judge()
			require.Equal(b.t, most, b.runsOf("c"))
		}, allows(attempts))
	}
}

func TestDeaths_WhileAMessageIsReadCountLikewise(t *testing.T) {
	onEach(t, subscribed, func(b *bed) {
		b.send(message{id: "a", deadly: maxAttempts - 1})
		b.send(message{id: "before"}, message{id: "b", deadly: maxAttempts, ends: invalid}, message{id: "after"})
		b.judge()
	})
}

func TestDeferral_TakesAsManyAsItsLimit(t *testing.T) {
	const limit = 3
	onEach(t, subscribed, func(b *bed) {
		b.deferral.Limit = limit
		require.NoError(b.t, b.try(message{id: "first", lane: "k", fails: 1, err: dedup.RetryAfter(errFlaky, 10*time.Minute)}))
		for i := range limit + 1 {
			b.publish(message{id: fmt.Sprint(i), lane: "k"})
		}
		for range limit + 1 {
			b.deliver()
		}
		require.Len(b.t, b.queue, 2)
		b.send()
		b.judge()
	}, defers)
}

func TestDeferral_LeavesADelayOfAfterToTheBroker(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.deferral.After = time.Minute
		require.ErrorIs(b.t, b.try(message{id: "a", fails: 1, err: dedup.RetryAfter(errFlaky, time.Minute)}), errFlaky)
		require.NoError(b.t, b.try(message{id: "b", fails: 1, err: dedup.RetryAfter(errFlaky, time.Minute+instant)}))
		time.Sleep(time.Minute)
		require.Equal(b.t, held, b.fateOf(b.message("b")))
		b.send()
		require.Equal(b.t, []string{"b"}, b.books())
	}, defers)
}

func TestDeferral_LeavesHalfOfItsRoomToMessagesThatAreNoStrays(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.deferral.Limit = 4
		for i, ends := range []fate{held, held, held, permanent} {
			m := message{id: fmt.Sprint(i), fails: 1, err: engine.Stray(errFlaky, time.Hour)}
			require.NoError(b.t, b.try(m))
			require.Equal(b.t, ends, b.fateOf(b.message(m.id)))
		}
	}, defers)
}

func TestLease_IsTakenOverAtItsEnd(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.config.BusyHold = 0
		b.leaveLeased(message{id: "a"})
		time.Sleep(lease - instant)
		require.ErrorIs(b.t, b.try(message{id: "early", key: "a"}), engine.ErrBusy)
		time.Sleep(instant)
		require.NoError(b.t, b.try(message{id: "copy", key: "a"}))
		require.Equal(b.t, []string{"a"}, b.books())
	})
}

func TestLease_WithoutAHeartbeatEndsItsHandler(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.config.NoHeartbeat, b.config.HandlerTimeout = true, lease
		require.NoError(b.t, b.try(message{id: "a", takes: lease - instant}))
		b.with(func(b *bed) { b.config.HandlerTimeout = 2 * lease })
		require.Error(b.t, b.try(message{id: "b", takes: lease + instant}))
		require.Zero(b.t, b.chargesOf(b.message("b")))
	})
}

func TestHandlerTimeout_CountsAsAnAttempt(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.send(message{id: "a", takes: handlerTimeout - instant}, message{id: "b", takes: handlerTimeout + handlerTimeout/4, ends: exhausted})
		b.judge()
	})
}

func TestShutdownGrace_LetsAHandlerFinishAndCountsNoAttemptAfterIt(t *testing.T) {
	stops := func(_ context.Context, p *process) error { p.cancel(); return nil }
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", first: stops, takes: b.config.ShutdownGrace - instant}))
		require.True(b.t, engine.IsBlameless(b.try(message{id: "b", first: stops, takes: b.config.ShutdownGrace + instant})))
		require.Equal(b.t, []string{"a"}, b.books())
		require.Zero(b.t, b.counted.Load())
	}, allows(2))
}

func TestWindow_MustOutlastTheWholeRerun(t *testing.T) {
	for late, ends := range map[time.Duration]fate{0: done, instant: unknown} {
		onEach(t, leased|leasedCall, func(b *bed) {
			require.Error(b.t, b.try(message{id: "a", doubts: 1}))
			b.wait(window - handlerTimeout + late)
			b.send(message{id: "a", ends: ends})
			b.judge()
		})
	}
}

func TestWindow_OfTheProviderEndsAllRetries(t *testing.T) {
	for early, ends := range map[time.Duration]fate{instant: done, 0: unknown} {
		simulated(t, leased, func(b *bed) {
			b.config.Recovery.Window = retention
			require.Error(b.t, b.try(message{id: "a", doubts: 1}))
			b.wait(*b.unresolved()[0].Calls[0].Window - early)
			require.NoError(b.t, b.try(message{id: "a", ends: ends}))
			b.judge()
		})
	}
}

func TestRetention_EndsTheReplayOfARecord(t *testing.T) {
	onEach(t, leasing|endpoint, func(b *bed) {
		b.send(message{id: "a"})
		b.wait(retention - instant)
		b.send(message{id: "in time", key: "a"})
		b.wait(instant)
		b.send(message{id: "late", key: "a", ends: expired})
		b.judge()
	})
}

func TestCutoff_CoversMessagesUpToTheSkewAfterIt(t *testing.T) {
	for _, with := range []option{func(*bed) {}, renewsExpired} {
		onEach(t, anyWay, func(b *bed) {
			b.distrust()
			b.wait(time.Hour)
			ends := expired
			if b.way&leasing != 0 {
				ends = unknown
			}
			b.send(message{id: "new"}, message{id: "a", age: time.Hour - age.Skew}, message{id: "b", age: time.Hour - age.Skew + instant, ends: ends})
			b.send(message{id: "c", age: time.Hour - age.Skew + instant, ends: ends})
			b.judge()
		}, with)
	}
}

func TestCutoff_IsReadAgainInTime(t *testing.T) {
	for name, c := range map[string]struct{ read, after, age time.Duration }{
		"for a fresh message after a minute": {0, time.Minute, time.Minute - instant},
		"for a backlog after a second":       {time.Hour, time.Second, time.Hour},
		"at once when a replay begins":       {0, 0, time.Minute},
		"at once at half of the retention":   {retention / 2, 0, retention / 2},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, transactional, func(b *bed) {
				b.send(message{id: "a", age: c.read})
				require.NoError(b.t, b.store.Distrust(b.t.Context(), store.DistrustOrder{Consumer: b.config.Name, Who: who, Why: why}))
				time.Sleep(c.after)
				b.send(message{id: "copy", key: "a"}, message{id: "b", age: c.age, ends: expired})
				b.judge()
			})
		})
	}
}

func TestCutoff_OfOtherKeysHoldsToo(t *testing.T) {
	onEach(t, transactional, func(b *bed) {
		b.service.OtherKeys = new(time.Now().Add(-time.Hour))
		b.send(message{id: "a", age: time.Hour - age.Skew}, message{id: "b", age: time.Hour - age.Skew + instant, ends: expired})
		b.judge()
	})
}

func TestStartAt_SkipsOnlyWhatIsKnownToBeBeforeIt(t *testing.T) {
	onEach(t, subscribed|shortcuts, func(b *bed) {
		b.service.Skips = new(time.Now())
		b.send(
			message{id: "at"}, message{id: "before", age: instant, ends: skipped}, message{id: "undated", undated: true},
			message{id: "redriven", age: instant, headers: map[string]string{headers.Redrive: headers.Copy{Consumer: "billing"}.String()}},
		)
		b.judge()
	})
}

func TestVersion_ThatIsAppliedRunsAgainAndTheOneBeforeDoesNot(t *testing.T) {
	onEach(t, subscribed|shortcuts|loops, func(b *bed) {
		b.send(message{id: "a", version: 5}, message{id: "equal", version: 5}, message{id: "older", version: 4, ends: skipped}, message{id: "next", version: 6})
		b.send(message{id: "late", version: 5, ends: skipped})
		b.judge()
	})
}

func TestReread_EndsAtThePlaceOfTheFailedMessage(t *testing.T) {
	for place, ends := range map[uint64]fate{6: permanent, 7: permanent, 8: done} {
		simulated(t, leased, func(b *bed) {
			b.send(message{id: "a", place: 7, fails: always, err: errDeclined, ends: permanent}, message{id: "b", key: "a", place: place, ends: ends})
			b.judge()
		}, retriesFailure)
	}
}

func TestDrop_HoldsOnlyForMessagesFromBeforeIt(t *testing.T) {
	for before, ends := range map[time.Duration]fate{instant: skipped, 0: invalid} {
		onEach(t, single|leased, func(b *bed) {
			b.send(message{id: "a", unread: errNoKey})
			b.drop()
			b.send(message{id: "a", unread: errNoKey, age: before, ends: ends})
			b.judge()
		})
	}
}

func TestObserved_MessagesAreDuplicatesForAsLongAsTheirClaimsAreKept(t *testing.T) {
	t.Parallel()
	for _, undated := range []bool{false, true} {
		onEach(t, single|leased, func(b *bed) {
			b.send(message{id: "a"})
			b.with(enforces)
			b.wait(retention - time.Minute)
			b.send(message{id: "a", undated: undated})
			require.Equal(b.t, 1, b.runsOf("a"), "undated: %v", undated)
		}, observes)
	}
}

func TestAnswer_IsKeptUpToItsLimit(t *testing.T) {
	onEach(t, leasedCall|endpoint, func(b *bed) {
		b.config.Answers.MaxBytes = 4
		for id, omitted := range map[string]store.Omission{"four": "", "five!": store.OmittedSize} {
			require.NoError(b.t, b.try(message{id: id}))
			found, err := b.process().leased.Lookup(b.t.Context(), keyOf(id))
			require.NoError(b.t, err)
			require.Equal(b.t, []any{201, omitted, omitted == ""}, []any{found.Answer.Code, found.Answer.Omitted, string(found.Answer.Body) == id})
		}
	})
}

func TestNewKeys_BeyondTheLimitWaitUncounted(t *testing.T) {
	onEach(t, leased|leasedCall|endpoint, func(b *bed) {
		b.config.NewKeys = 2
		require.NoError(b.t, b.try(message{id: "a", scope: "ann"}))
		require.NoError(b.t, b.try(message{id: "b", scope: "ann"}))
		require.ErrorIs(b.t, b.try(message{id: "c", scope: "ann"}), store.ErrFlooded)
		require.NoError(b.t, b.try(message{id: "copy", key: "a", scope: "ann"}))
		require.Equal(b.t, []string{"a", "b"}, b.books())
		require.Zero(b.t, b.counted.Load())
	})
}

func TestNackDelay_DoublesUpToItsLimit(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.publish(message{id: "a", fails: always})
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
			in := b.process().input(b.queue[0], nil)
			b.process().pass(in)
			delay := in.Message.Arrival.Delay.Or(time.Second)
			require.True(b.t, delay <= seconds*time.Second && delay >= seconds*time.Second*3/4, "%v for %d s", delay, seconds)
		}
	}, allows(10))
}

func TestBreaker_LetsOneMessageTryAtATimeUntilTheStoreAnswers(t *testing.T) {
	simulated(t, batch, func(b *bed) {
		b.config.StoreRetries = 0
		b.failAt(call{method: "Inbox.Begin", number: 1}, outage)
		require.ErrorIs(b.t, b.try(message{id: "a"}), store.ErrUnavailable)
		b.publish(message{id: "b"}, message{id: "c"})
		require.Zero(b.t, b.process().deliverBatch(b.queue))
		require.Zero(b.t, b.callsOf("Batches.BeginBatch"))

		began := time.Now()
		require.NoError(b.t, b.try(message{id: "a"}))
		require.InDelta(b.t, 100*time.Millisecond, time.Since(began), float64(51*time.Millisecond))
		require.Equal(b.t, 2, b.process().deliverBatch(b.queue))
	})
}

func TestMayHaveForgotten_AllowsForTheSkewToo(t *testing.T) {
	simulated(t, direct, func(b *bed) {
		b.distrust()
		for after, expected := range map[time.Duration]bool{age.Skew - instant: true, age.Skew: false} {
			may, err := b.process().core.MayHaveForgotten(b.t.Context(), time.Now().Add(after))
			require.NoError(b.t, err)
			require.Equal(b.t, expected, may)
		}
	})
}

func TestDeaths_DoNotIncludeAMarkThatAnOutageHasLeft(t *testing.T) {
	for method, f := range map[string]fault{"Marking.BeginRuns": lostAnswer, "Marking.EndRuns": outage} {
		simulated(t, single, func(b *bed) {
			b.failAt(call{method: method, number: 2}, f) // the first is for its reading
			require.Error(b.t, b.try(message{id: "a", again: true, fails: 1}))
			require.NoError(b.t, b.try(message{id: "b"}))
			deaths, err := b.store.BeginRuns(b.t.Context(), store.Consumer{Name: b.config.Name, Retention: retention}, []dedup.ClaimID{b.claimOf("a")}, false)
			require.NoError(b.t, err)
			require.Equal(b.t, []int{0}, deaths)
		})
	}
}
