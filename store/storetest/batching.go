package storetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// asked returns billing's claims on keys.
func asked(t testing.TB, keys ...string) (claims []store.Claim) {
	for _, key := range keys {
		claims = append(claims, claimOf(t, key))
	}
	return claims
}

// ask begins a batch and expects it not to block.
func (b bench) ask(claims ...store.Claim) (store.Batch, []*store.Held) {
	b.t.Helper()
	ctx, stop := context.WithTimeout(b.t.Context(), patience)
	defer stop()
	batch, held, err := b.Inbox.(store.Batches).BeginBatch(ctx, claims)
	require.NoError(b.t, err)
	if batch != nil {
		b.t.Cleanup(func() { _ = batch.Rollback(context.WithoutCancel(b.t.Context())) }) // for a fact that fails
	}
	require.Len(b.t, held, len(claims))
	return batch, held
}

// takeAll asks for claims at once and expects to get all.
func (b bench) takeAll(claims ...store.Claim) store.Batch {
	b.t.Helper()
	batch, held := b.ask(claims...)
	require.Equal(b.t, make([]*store.Held, len(claims)), held)
	require.NotNil(b.t, batch)
	return batch
}

// writeFor is the handler of a claim, which writes value.
func (b bench) writeFor(batch store.Batch, claim int, value string) {
	b.t.Helper()
	require.NoError(b.t, b.Write(batch.Context(b.t.Context(), claim), value))
	_, err := batch.Done(claim)
	require.NoError(b.t, err)
}

// statuses are those of what is held, empty for what was taken.
func statuses(held []*store.Held) []dedup.Status {
	all := make([]dedup.Status, len(held))
	for i, one := range held {
		if one != nil {
			all[i] = one.Record.Status
		}
	}
	return all
}

func batching() []fact {
	return []fact{
		{"a batch has the claims that are free, and the others come with record and fingerprint", withBatches, func(t *testing.T, b bench) {
			fingerprint, err := dedup.FingerprintFrom(append([]byte{1}, make([]byte, 32)...))
			require.NoError(t, err)
			held := claimOf(t, "held")
			held.Fingerprint = fingerprint
			b.finish(held, "before")
			_, err = b.Inbox.Fail(t.Context(), failure(claimOf(t, "failed"), dedup.ClassPermanent))
			require.NoError(t, err)

			claims := asked(t, "1", "held", "failed", "2")
			claims[3].Fingerprint = fingerprint
			batch, found := b.ask(claims...)
			require.Equal(t, []dedup.Status{"", dedup.Completed, dedup.Failed, ""}, statuses(found))
			require.True(t, found[1].Record.Fingerprint.Equal(fingerprint))
			require.False(t, found[1].Now.IsZero())
			b.writeFor(batch, 0, "one")
			b.writeFor(batch, 3, "two")
			require.NoError(t, batch.Commit(t.Context()))
			b.written("before", "one", "two")
			require.True(t, b.meet(claimOf(t, "2")).Record.Fingerprint.Equal(fingerprint))
		}},
		{"a claim that another has at this moment is in flight at once, in a batch and beside one", withBatches, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "2"))
			claims := asked(t, "1", "2", "3")
			for i := range claims {
				claims[i].Wait = time.Hour
			}
			first, held := b.ask(claims...)
			require.Equal(t, []dedup.Status{"", dedup.Processing, ""}, statuses(held))
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "3")).Record.Status)
			second, held := b.ask(asked(t, "3", "4", "2", "1")...)
			require.Equal(t, []dedup.Status{dedup.Processing, "", dedup.Processing, dedup.Processing}, statuses(held))
			require.NoError(t, first.Commit(t.Context()))
			require.NoError(t, second.Commit(t.Context()))
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"batches that cross don't wait for one another, and each claim has one effect", withBatches, crossing},
		{"when none is free nothing is open", withBatches, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			unit := b.take(claimOf(t, "2"))
			batch, held := b.ask(asked(t, "1", "2")...)
			require.Nil(t, batch)
			require.Equal(t, []dedup.Status{dedup.Completed, dedup.Processing}, statuses(held))
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"a claim that is refused is named, and nothing is open", withBatches, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			shadow := billing
			shadow.Shadow = true
			for says, wrong := range map[string]store.Claim{
				"ID":                        {Consumer: billing},
				"Consumer":                  claimFor(t, shadow, dedup.Key{Scope: dedup.Global, ID: "1"}),
				store.ErrFutureTime.Error(): claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Add(2 * day)}),
			} {
				batch, held, err := b.Inbox.(store.Batches).BeginBatch(t.Context(), []store.Claim{claimOf(t, "1"), wrong, claimOf(t, "2")})
				require.ErrorContains(t, err, says)
				require.NotErrorIs(t, err, store.ErrUnavailable, "it is the message's fault")
				var fault *store.ClaimError
				require.ErrorAs(t, err, &fault)
				require.Equal(t, 1, fault.Claim)
				require.Nil(t, batch)
				require.Nil(t, held)
			}
			require.NoError(t, b.takeAll(asked(t, "1", "2")...).Rollback(t.Context()))
		}},
		{"an intent with a stable time is claimed once, whatever its age, in a batch or alone", withBatches, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			claims := asked(t, "timeless")
			for _, age := range []time.Duration{-23 * time.Hour, 0, time.Second, day, 30 * day, 31*day - time.Minute, 31*day + time.Minute, 64 * day, 20 * 365 * day} {
				claims = append(claims, claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Add(-age)}))
			}
			batch := b.takeAll(claims...)
			for _, one := range claims {
				require.Equal(t, dedup.Processing, b.meet(one).Record.Status, "from %v", one.At)
			}
			again, held := b.ask(claims...)
			require.Nil(t, again)
			for _, one := range held {
				require.Equal(t, dedup.Processing, one.Record.Status)
			}
			require.NoError(t, batch.Commit(t.Context()))
			for _, one := range claims {
				require.Equal(t, dedup.Completed, b.meet(one).Record.Status, "from %v", one.At)
			}
			again, held = b.ask(claims...)
			require.Nil(t, again)
			for i, one := range held {
				require.Equal(t, dedup.Completed, one.Record.Status, "from %v", claims[i].At)
			}
		}},
		{"it takes several claims once it has been used", withBatches, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			require.Greater(t, b.Inbox.(store.Batches).MaxBatch(), 1)
		}},

		{"its claims and all that was written are seen together, and not before", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1", "2")...)
			b.writeFor(batch, 0, "one")
			b.writeFor(batch, 1, "two")
			b.written()
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "1")).Record.Status)
			require.NoError(t, batch.Commit(t.Context()))
			b.written("one", "two")
			for _, one := range asked(t, "1", "2") {
				require.Equal(t, dedup.Completed, b.meet(one).Record.Status)
			}
		}},
		{"a batch that is rolled back leaves neither claims nor writes", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1", "2")...)
			b.writeFor(batch, 0, "one")
			require.NoError(t, b.Write(batch.Context(t.Context(), 1), "two"))
			require.NoError(t, batch.Rollback(t.Context()))
			b.written()
			b.finish(claimOf(t, "1"), "again")
			b.finish(claimOf(t, "2"), "and again")
			b.written("again", "and again")
		}},
		{"a claim that was dropped is free when its batch has ended", withBatches, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			claims := append(asked(t, "1", "2", "3"), claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "4", At: now}),
				claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "5", At: now.Add(-40 * day)}))
			for _, end := range []func(store.Batch) error{
				func(batch store.Batch) error { return batch.Rollback(t.Context()) },
				func(batch store.Batch) error { return batch.Commit(t.Context()) },
			} {
				batch := b.takeAll(claims...)
				b.writeFor(batch, 0, "one")
				for dropped := 1; dropped < len(claims); dropped++ {
					batch.Drop(dropped)
				}
				require.NoError(t, end(batch))
			}
			b.written("one")
			require.Equal(t, dedup.Completed, b.meet(claims[0]).Record.Status)
			require.NoError(t, b.takeAll(claims[1:]...).Commit(t.Context()))
		}},
		{"a handler that aborts the transaction is named, and nothing is left", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1", "2", "3")...)
			b.writeFor(batch, 0, "one")
			require.NoError(t, b.Abort(batch.Context(t.Context(), 1)))
			if _, err := batch.Done(1); err != nil {
				require.ErrorIs(t, err, store.ErrAborted)
				require.NoError(t, batch.Rollback(t.Context()))
			} else {
				err := batch.Commit(t.Context())
				require.ErrorIs(t, err, store.ErrAborted)
				if fault, named := errors.AsType[*store.ClaimError](err); named || !b.Conflicts {
					require.ErrorAs(t, err, &fault)
					require.Equal(t, 1, fault.Claim)
				}
			}
			b.written()
			require.NoError(t, b.takeAll(asked(t, "1", "2", "3")...).Rollback(t.Context()))
		}},
		{"one handler may do for all, and an aborted transaction is never a success", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1", "2")...)
			for claim, value := range []string{"one", "two"} {
				require.NoError(t, b.Write(batch.Context(t.Context(), claim), value))
			}
			require.NoError(t, b.Write(batch.Context(t.Context(), 0), "both"))
			require.NoError(t, batch.Commit(t.Context()))
			b.written("one", "two", "both")

			batch = b.takeAll(asked(t, "3", "4")...)
			require.NoError(t, b.Write(batch.Context(t.Context(), 0), "three"))
			require.NoError(t, b.Abort(batch.Context(t.Context(), 1)))
			require.ErrorIs(t, batch.Commit(t.Context()), store.ErrAborted)
			b.written("one", "two", "both")
			require.NoError(t, b.takeAll(asked(t, "3", "4")...).Rollback(t.Context()))
		}},
		{"the transaction is closed to a handler that is done, and not to the next", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1", "2")...)
			first, second := batch.Context(t.Context(), 0), batch.Context(t.Context(), 1)
			b.writeFor(batch, 0, "one")
			require.ErrorIs(t, b.Write(first, "late"), store.ErrTxClosed)
			_, err := b.Inbox.ClaimAlso(first, claimOf(t, "late"))
			require.ErrorIs(t, err, store.ErrTxClosed)
			require.NoError(t, b.Write(second, "two"))
			require.NoError(t, batch.Commit(t.Context()))
			require.Error(t, b.Write(second, "late"))
			b.written("one", "two")
		}},
		{"it ends once, also when the caller's context is cancelled", withBatches, func(t *testing.T, b bench) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			batch := b.takeAll(asked(t, "1", "2")...)
			require.NoError(t, batch.Rollback(ctx))
			require.Error(t, batch.Commit(t.Context()))
			batch = b.takeAll(asked(t, "1", "2")...)
			b.writeFor(batch, 0, "one")
			require.NoError(t, batch.Commit(ctx))
			require.Error(t, batch.Commit(t.Context()), "a second commit is an error")
			require.NoError(t, batch.Rollback(t.Context()), "a rollback after it does nothing")
			b.written("one")
		}},
		{"a handler finds the claims of its batch completed when they are done, and in flight before", withBatches, func(t *testing.T, b bench) {
			batch := b.takeAll(asked(t, "1", "2", "3")...)
			b.writeFor(batch, 0, "one")
			second := batch.Context(t.Context(), 1)
			for key, wanted := range map[string]dedup.Status{"1": dedup.Completed, "3": dedup.Processing} {
				held, err := b.Inbox.ClaimAlso(second, claimOf(t, key))
				require.NoError(t, err)
				require.Equal(t, wanted, held.Record.Status)
			}
			_, err := b.Inbox.ClaimAlso(second, claimOf(t, "2"))
			require.ErrorIs(t, err, store.ErrOwnClaim)
			held, err := b.Inbox.ClaimAlso(second, claimOf(t, "never"))
			require.NoError(t, err)
			require.Nil(t, held)
			b.writeFor(batch, 1, "two")
			batch.Drop(2)
			require.NoError(t, batch.Commit(t.Context()))
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "never")).Record.Status)
			b.finish(claimOf(t, "3"), "three")
		}},
	}
}

// crossing runs batches that request the same claims in different orders, until each has taken effect.
func crossing(t *testing.T, b bench) {
	claims := asked(t, "1", "2", "3", "4", "5", "6")
	var team sync.WaitGroup
	seed := seedOf(t)
	for member := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, member))
		team.Go(func() {
			for {
				mine := make([]store.Claim, len(claims))
				for to, from := range random.Perm(len(claims)) {
					mine[to] = claims[from]
				}
				batch, held, err := b.Inbox.(store.Batches).BeginBatch(t.Context(), mine)
				if err != nil {
					t.Errorf("begin: %v", err)
					return
				}
				left := false
				for i, one := range held {
					left = left || one != nil && one.Record.Status == dedup.Processing
					if one != nil {
						continue
					}
					if err := b.Write(batch.Context(t.Context(), i), mine[i].ID.String()); err != nil {
						t.Errorf("write: %v", err)
					}
				}
				if batch != nil {
					if err := batch.Commit(t.Context()); err != nil {
						t.Errorf("commit: %v", err)
					}
				}
				if !left {
					return
				}
			}
		})
	}
	team.Wait()
	var written []string
	for _, one := range claims {
		written = append(written, one.ID.String())
	}
	b.written(written...)
}

func batchingMessages() []fact {
	return []fact{
		{"messages have the ids that they have singly, and come out in their order", withBatches | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			batch := b.takeAll(asked(t, "1", "2", "3")...)
			send := func(claim int, payloads ...string) {
				for _, payload := range payloads {
					require.NoError(t, b.Outbox.Append(batch.Context(t.Context(), claim), note("a", payload)))
				}
			}
			send(0, "1", "2")
			b.writeFor(batch, 0, "one")
			send(1, "3")
			b.writeFor(batch, 1, "two")
			require.ErrorIs(t, b.Outbox.Append(batch.Context(t.Context(), 0), note("a", "late")), store.ErrTxClosed)
			send(2, "4", "5")
			require.Empty(t, reader.payloads())
			require.NoError(t, batch.Commit(t.Context()))
			read := reader.read()
			var payloads, ids, wanted []string
			for _, one := range read {
				payloads, ids = append(payloads, string(one.Payload)), append(ids, one.ID)
			}
			for claim, count := range []int{2, 1, 2} {
				for ordinal := range count {
					wanted = append(wanted, b.messageID(asked(t, "1", "2", "3")[claim].ID, ordinal))
				}
			}
			require.Equal(t, []string{"1", "2", "3", "4", "5"}, payloads)
			require.Equal(t, wanted, ids)
		}},
		{"one handler may send for all, and each message has an id of its own claim", withBatches | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			batch := b.takeAll(asked(t, "1", "2")...)
			for _, claim := range []int{1, 0, 1} {
				require.NoError(t, b.Outbox.Append(batch.Context(t.Context(), claim), note("a", "x")))
			}
			require.NoError(t, batch.Commit(t.Context()))
			var ids []string
			for _, one := range reader.read() {
				ids = append(ids, one.ID)
			}
			first, second := claimOf(t, "1").ID, claimOf(t, "2").ID
			require.Equal(t, []string{b.messageID(second, 0), b.messageID(first, 0), b.messageID(second, 1)}, ids)
		}},
		{"a batch that does not commit leaves no message", withBatches | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			batch := b.takeAll(asked(t, "1", "2")...)
			require.NoError(t, b.Outbox.Append(batch.Context(t.Context(), 0), note("a", "x")))
			b.writeFor(batch, 0, "one")
			require.NoError(t, batch.Rollback(t.Context()))
			batch = b.takeAll(asked(t, "1", "2")...)
			require.NoError(t, b.Outbox.Append(batch.Context(t.Context(), 0), note("a", "x")))
			require.NoError(t, b.Abort(batch.Context(t.Context(), 1)))
			require.ErrorIs(t, batch.Commit(t.Context()), store.ErrAborted)
			require.Empty(t, reader.payloads())
		}},
	}
}
