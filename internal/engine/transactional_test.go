package engine_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestOutcome_ThatIsZeroNacks(t *testing.T) {
	t.Parallel()
	require.False(t, engine.Outcome{}.Acks())
	require.Error(t, engine.Outcome{}.Err())
}

func aborts(ctx context.Context, _ *process) error {
	tx, err := memory.TxFrom(ctx)
	if err != nil {
		return err
	}
	return tx.Abort()
}

func TestHandler_ThatIgnoresAFailedStatementHasFailed(t *testing.T) {
	onEach(t, transactional|shortcuts|ownLoop, func(b *bed) {
		b.send(message{id: "before"}, message{id: "a", first: aborts, ends: exhausted}, message{id: "after"})
		b.judge()
	})
}

func TestClaim_InFlightIsAwaitedForTheBusyHoldAndNeverAcked(t *testing.T) {
	onEach(t, single|direct, func(b *bed) {
		other, began := b.holdClaim("a"), time.Now()
		require.ErrorIs(b.t, b.try(message{id: "a"}), engine.ErrBusy)
		require.Equal(b.t, 3*time.Second, time.Since(began))
		time.AfterFunc(time.Second, func() { _ = other.Rollback(context.Background()) })
		require.NoError(b.t, b.try(message{id: "a"}))
		b.judge()
		require.Zero(b.t, b.counted.Load())
	}, defers, holdsFor(3*time.Second))
}

func TestClaim_InFlightIsAwaitedForTheDefaultHoldIfItCannotBePutAside(t *testing.T) {
	onEach(t, single|direct, func(b *bed) {
		other, began := b.holdClaim("a"), time.Now()
		require.ErrorIs(b.t, b.try(message{id: "a"}), engine.ErrBusy)
		require.Equal(b.t, engine.DefaultBusyHold, time.Since(began))
		require.NoError(b.t, other.Rollback(b.t.Context()))
	})
}

// A dead machine holds its claims until the database gives it up.
func TestClaim_InFlightDelaysOnlyItsOrderingKey(t *testing.T) {
	onEach(t, single|batches, func(b *bed) {
		first, second, began := b.holdClaim("a"), b.holdClaim("x"), time.Now()
		b.publish(message{id: "a", lane: "k"}, message{id: "b", lane: "k"}, message{id: "x", lane: "l"}, message{id: "free", lane: "m"})
		for tries := 0; len(b.queue) > 0 && tries < 6; tries++ {
			b.deliver()
		}
		require.Empty(b.t, b.queue)
		if b.way == single { // a batch that has no outcome rests besides
			require.Equal(b.t, time.Second, time.Since(began), "only the first is waited for")
		}
		time.Sleep(time.Minute)
		require.Equal(b.t, []string{"free"}, b.books())
		require.NoError(b.t, first.Rollback(b.t.Context()))
		require.NoError(b.t, second.Rollback(b.t.Context()))
		b.send()
		b.judge()
		require.Zero(b.t, b.counted.Load())
	}, defers)
}

// Another delivery may take the claim between a rollback and the count of its failure.
func TestFailure_ThatIsOvertakenEndsByTheOtherDelivery(t *testing.T) {
	for name, c := range map[string]struct {
		err     error
		content string
		commits bool
		ends    fate
	}{
		"which has committed":         {errDeclined, "", true, skipped},
		"which has another content":   {errDeclined, "other", true, reused},
		"which is still running":      {errDeclined, "", false, skipped},
		"which may be its own commit": {dedup.Permanent(store.ErrManagedTx), "", true, permanent},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, single, func(b *bed) {
				b.before("Inbox.Fail", func() {
					if other := b.holdClaim("a"); c.commits {
						require.NoError(b.t, other.Commit(b.t.Context()))
					}
				})
				require.Equal(b.t, c.commits, b.try(message{id: "a", content: c.content, fails: 1, err: c.err, ends: c.ends}) == nil)
				b.judge()
			})
		})
	}
}

func TestKey_FromTheFutureIsALetterOnlyIfTheProcessThinksSoToo(t *testing.T) {
	onEach(t, transactional, func(b *bed) {
		b.send(message{id: "before"}, message{id: "a", at: time.Now().Add(48 * time.Hour), ends: invalid})
		b.judge()
		b.store.Advance(-48 * time.Hour)
		require.ErrorIs(b.t, b.try(message{id: "b", at: time.Now()}), store.ErrFutureTime)
		require.Len(b.t, b.letters(), 1)
	})
}

func TestReading_InAnOutageOfTheDecoderIsTriedAgain(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		for _, m := range []message{{id: "a", unread: dedup.NotNow(errFlaky)}, {id: "b", lane: feedback.KeyUnavailable}, {id: "c", lane: feedback.KeyUnavailable, unread: errNoKey}} {
			require.True(b.t, engine.IsBlameless(b.try(m)), m.id)
			require.Equal(b.t, skipped, b.fateOf(b.message(m.id)))
		}
	}, holdsKeys)
}

func TestVersion_ThatCantBeReadMakesALetter(t *testing.T) {
	onEach(t, subscribed|shortcuts, func(b *bed) {
		b.send(message{id: "before"}, message{id: "a", version: -1, ends: invalid}, message{id: "after"})
		b.judge()
	})
}

func TestType_OfAnotherMessageWithTheKeyIsNoDuplicate(t *testing.T) {
	onEach(t, subscribed, func(b *bed) {
		b.hook = engine.NoHook
		b.send(
			message{id: "a", kind: "placed"}, message{id: "copy", key: "a", kind: "placed"}, message{id: "paid", key: "a", kind: "paid", ends: reused},
			message{id: "other", key: "a", kind: "placed", content: "other", ends: reused},
		)
		b.judge()
	})
}

func TestMessage_ThatWasAckedEarlyBecomesALetterWhenItFails(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.failAt(call{method: "Inbox.Quarantine", number: 1}, refusal)
		m := message{id: "a", fails: always, acked: true, ends: permanent}
		require.ErrorIs(b.t, b.try(m), errRefusal)
		require.NoError(b.t, b.try(m))
		b.judge()
		require.Contains(b.t, b.letters()[0].Reason, engine.ErrAckedEarly.Error())
	})
}

func TestRefuse_NacksUncountedAndBuriesOnlyWhatIsAcked(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.publish(message{id: "a", last: true, ends: skipped}, message{id: "b", acked: true, ends: permanent})
		p := b.process()
		require.False(b.t, p.core.Refuse(p.life, p.input(b.queue[0], nil).Message, dedup.ClassTransient, errFlaky).Acks())
		require.False(b.t, p.core.RefuseOrBury(p.life, p.input(b.queue[0], nil).Message, dedup.ClassTransient, errFlaky).Acks())
		require.True(b.t, p.core.RefuseOrBury(p.life, p.input(b.queue[1], nil).Message, dedup.ClassTransient, errFlaky).Acks())
		b.judge()
		require.Zero(b.t, b.counted.Load())
	}, defers)
}

func TestUndo_PreventsOnlyWhatHasNotSucceeded(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.send(message{id: "done"}, message{id: "failed", fails: always, err: errDeclined, ends: permanent})
		defer b.holdClaim("running").Rollback(b.t.Context())
		for key, prevented := range map[string]bool{"new": true, "failed": true, "done": false, "running": false} {
			err := b.try(message{id: "undo-" + key, first: func(ctx context.Context, p *process) error {
				found, err := p.transactional.Undo(ctx, keyOf(key))
				require.Equal(b.t, engine.Undoing{Prevented: prevented}, found, key)
				return err
			}})
			require.Equal(b.t, key == "running", errors.Is(err, engine.ErrBusy), key)
		}
		require.NoError(b.t, b.process().transactional.ForestallAlone(b.t.Context(), keyOf("alone")))
		require.ErrorIs(b.t, b.process().transactional.ForestallAlone(b.t.Context(), keyOf("running")), engine.ErrBusy)
		b.send(message{id: "new", ends: skipped}, message{id: "alone", ends: skipped})
		require.Zero(b.t, b.runsOf("new")+b.runsOf("alone"))
	})
}

func TestMessage_ThatWillNotComeAgainIsKeptWhileItsClaimIsInFlight(t *testing.T) {
	simulated(t, single, func(b *bed) {
		defer b.holdClaim("a").Rollback(b.t.Context())
		b.send(message{id: "last", key: "a", last: true, ends: exhausted}, message{id: "acked", key: "a", acked: true, ends: permanent})
		b.judge()
		require.Less(b.t, len(b.events), 4, "neither has come again")
	})
}

func TestFailure_IsJudgedByItsRollbackToo(t *testing.T) {
	for name, c := range map[string]struct {
		handler, rollback error
		counted           int
		ends              fate
	}{
		"a lost connection":            {errFlaky, store.ErrUnavailable, 0, done},
		"another transaction":          {errFlaky, store.ErrConflict, 0, done},
		"a connection that it breaks":  {store.ErrUnavailable, store.ErrAborted, 1, done},
		"a write that has committed":   {errFlaky, dedup.Permanent(store.ErrManagedTx), 1, permanent},
		"a refusal that has committed": {errors.Join(refusing("a"), store.ErrManagedTx), nil, 1, permanent},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, single, func(b *bed) {
				b.failAt(call{method: "Unit.Rollback", number: 1}, fault{err: c.rollback})
				b.send(message{id: "a", fails: 1, err: c.handler, ends: c.ends})
				b.judge()
				require.EqualValues(b.t, c.counted, b.counted.Load())
			})
		})
	}
}

func TestStore_ThatLacksSomethingStopsMessagesUncountedUnlessItIsOnlyAWatch(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.config.StoreRetries = 0
		b.failAt(call{method: "Inbox.Begin", number: 1}, fault{err: errors.ErrUnsupported})
		require.ErrorIs(b.t, b.try(message{id: "a"}), errors.ErrUnsupported)
		b.failAt(call{method: "Marking.BeginRuns", number: 2}, fault{err: store.ErrNoTables})
		require.NoError(b.t, b.try(message{id: "b", again: true}))
		b.hidesTurns = true
		require.Error(b.t, b.try(message{id: "c", version: 1}))
		require.Equal(b.t, []string{"b"}, b.books())
		require.Zero(b.t, b.counted.Load())
	})
}

func TestFingerprint_OfARetryMayHaveChangedSinceItWasDeferred(t *testing.T) {
	simulated(t, single, func(b *bed) {
		waiting(message{id: "a", ends: skipped})(b)
		require.NoError(b.t, b.holdClaim("a").Commit(b.t.Context()))
		b.with(func(b *bed) { b.messages["a"].content = "new" })
		b.send()
		b.judge()
	}, defers)
}

func TestRespelled_CallMatchesByEitherSpellingAndByNoOther(t *testing.T) {
	simulated(t, direct, func(b *bed) {
		b.publish(message{id: "a"})
		p := b.process()
		for _, c := range []struct {
			asSent, usual string
			err           error
		}{{"1.0", "1", nil}, {"1.00", "1", nil}, {"1.0", "other", nil}, {"2.0", "2", engine.ErrKeyReused}} {
			in := p.callOf(b.queue[0])
			in.Fingerprint = engine.Respelled(fingerprintOf(c.asSent), fingerprintOf(c.usual))
			_, outcome := p.pass(in)
			require.ErrorIs(b.t, outcome.Err(), c.err, c.asSent)
		}
		b.judge()
	})
}

func TestCommand_OfAnotherTypeWithTheKeyIsNoDuplicate(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.hook, b.config.HasFingerprint = engine.CommandHook, false
		b.send(message{id: "a", kind: "reserve"}, message{id: "copy", key: "a", kind: "reserve"}, message{id: "other", key: "a", kind: "release", ends: reused})
		b.judge()
	})
}

func TestSuspects_RunOneAtATime(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		var running atomic.Int32
		alone := func(context.Context, *process) error {
			defer running.Add(-1)
			if running.Add(1) > 1 {
				b.wrong("two suspects run at once")
			}
			time.Sleep(time.Second)
			return nil
		}
		for _, id := range []string{"a", "b"} {
			for range 2 {
				_ = b.try(message{id: id, dies: always, again: true})
				b.wait(lease)
			}
			b.publish(message{id: id, again: true, first: alone})
		}
		p := b.process()
		var deliveries sync.WaitGroup
		for _, one := range b.queue {
			deliveries.Go(func() { p.pass(p.input(one, nil)) })
		}
		deliveries.Wait()
		b.judge()
	}, allows(10))
}
