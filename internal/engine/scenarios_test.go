package engine_test

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
)

const (
	exhausted = dedup.ClassExhausted
	permanent = dedup.ClassPermanent
	reused    = dedup.ClassKeyReused
	invalid   = dedup.ClassInvalidKey
	expired   = dedup.ClassExpired
	unknown   = dedup.ClassIndeterminate
)

func scenarios() []scenario {
	return slices.Concat(ofClaims(), ofFailures(), ofDeferral(), ofLeases(), ofAges(), ofRedrives(), ofOthers())
}

func having(all ...message) func(*bed) { return func(b *bed) { b.send(all...) } }

func ofClaims() []scenario {
	return []scenario{
		{name: "a message and its duplicate", ways: anyWay, send: []message{{id: "a"}, {id: "copy", key: "a"}}},
		{name: "the duplicate of an earlier message", ways: batches, given: having(message{id: "a"}), send: []message{{id: "copy", key: "a"}}},
		{
			name: "a reused key", ways: anyWay, given: having(message{id: "a"}),
			send: []message{{id: "other", key: "a", content: "other", ends: reused}},
		},
		{name: "a key that its neighbour has", ways: batches | ahead, send: []message{{id: "a"}, {id: "other", key: "a", content: "other", ends: reused}}},
		{name: "a missing key", ways: anyWay &^ serviceLoop, send: []message{{id: "a", unread: errNoKey, ends: invalid}}},
		{name: "a key function that panics", ways: subscribed, send: []message{{id: "a", unread: errPanics, ends: invalid}}},
		{name: "an unwanted message", ways: subscribed | shortcuts | ownLoop | leasedLoop, send: []message{{id: "a", unread: engine.ErrUnwanted, ends: skipped}}},
		{
			name: "an unwanted message behind one that fails", ways: batches,
			send: []message{{id: "a", fails: 1}, {id: "b", unread: engine.ErrUnwanted, ends: skipped}},
		},
		{
			name: "an older version", ways: subscribed | wholeBatch | ownLoop, given: having(message{id: "new", version: 2}),
			send: []message{{id: "old", version: 1, ends: skipped}, {id: "newer", version: 3}},
		},
		{
			name: "a reused key with an older version", ways: subscribed, given: having(message{id: "a", version: 2}),
			send: []message{{id: "other", key: "a", content: "other", version: 1, ends: reused}},
		},
		{name: "two types of a group with one key", ways: single | leased, send: []message{{id: "a", kind: "placed"}, {id: "b", key: "a", kind: "paid"}}},
		{
			name: "an event whose bare key an earlier release has claimed", ways: single | leased, given: having(message{id: "a"}),
			send: []message{{id: "copy", key: "a", kind: "placed", ends: skipped}},
		},
	}
}

func ofFailures() []scenario {
	return []scenario{
		{name: "success at the last attempt", ways: anyWay &^ (ahead | serviceLoop), send: []message{{id: "a", fails: maxAttempts - 1}}},
		{name: "failure at each attempt", ways: subscribed | loops, send: []message{{id: "a", fails: always, ends: exhausted}}},
		{
			name: "a permanent failure and its duplicate", ways: anyWay &^ (shortcuts | serviceLoop),
			send: []message{{id: "a", fails: always, err: errDeclined, ends: permanent}, {id: "copy", key: "a", fails: always, err: errDeclined, ends: permanent}},
		},
		{name: "a handler that keeps panicking", ways: transactional, send: []message{{id: "a", fails: always, err: errPanics, ends: exhausted}}},
		{name: "a panic under a lease", ways: leasing | endpoint, send: []message{{id: "a", fails: 1, err: errPanics}}},
		{name: "a refused command", ways: subscribed, send: []message{{id: "a", fails: always, err: refusing("a"), ends: refused}}},
		{
			name: "a failure just before the broker deletes the message", ways: subscribed,
			send: []message{{id: "a", fails: always, last: true, ends: exhausted}},
		},
		{name: "a message that kills one process", ways: subscribed | ownLoop | endpoint, send: []message{{id: "a", dies: 1}}, parks: true},
		{name: "a message that kills every process", ways: single, send: []message{{id: "a", dies: always, ends: exhausted}}, parks: true, marks: true},
		{
			name: "a failure to read a message that the broker is about to delete", ways: single | leased,
			send: []message{{id: "a", unread: dedup.NotNow(errFlaky), last: true, ends: invalid}},
		},
		{name: "a redelivery", ways: transactional, send: []message{{id: "a", again: true}}, marks: true},
	}
}

// waiting leaves a failed message of the ordering key k deferred, so that it does not break up the batch of those behind it.
func waiting(m message) func(*bed) {
	return func(b *bed) {
		m.lane, m.fails, m.err = "k", 1, dedup.RetryAfter(errFlaky, 3*time.Second)
		require.NoError(b.t, b.try(m))
	}
}

func ofDeferral() []scenario {
	return []scenario{
		{
			name: "a failure and the next of its key", ways: subscribed | serviceLoop, with: []option{defers},
			send: []message{{id: "a", lane: "k", fails: 2}, {id: "b", lane: "k"}},
		},
		{
			name: "a key behind a failure", ways: subscribed | shortcuts, with: []option{defers}, given: waiting(message{id: "a"}),
			send: []message{{id: "b", lane: "k"}, {id: "other", lane: "l"}, {id: "c", lane: "k"}},
		},
		{
			name: "a duplicate and a reused key behind a failure", ways: subscribed, with: []option{defers}, given: waiting(message{id: "a"}),
			send: []message{{id: "b", lane: "k"}, {id: "copy", key: "b", lane: "k"}, {id: "other", key: "b", content: "other", lane: "k", ends: reused}},
		},
		{
			name: "a key that passes its letter", ways: single | leased, with: []option{defers},
			send: []message{{id: "a", lane: "k", fails: always, ends: exhausted}, {id: "b", lane: "k"}},
		},
		{
			name: "a key that its letter holds", ways: subscribed, with: []option{holdsKeys},
			send: []message{{id: "a", lane: "k", fails: always, err: errDeclined, ends: permanent}, {id: "b", lane: "k", ends: held}},
		},
		{
			name: "a key that an unreadable message holds", ways: subscribed, with: []option{holdsKeys},
			send: []message{{id: "a", lane: "k", unread: errNoKey, ends: invalid}, {id: "b", lane: "k", ends: held}},
		},
		{
			name: "a held key that is redriven", ways: single | batch | leased, with: []option{holdsKeys},
			given: func(b *bed) {
				b.send(message{id: "a", lane: "k", fails: always, ends: exhausted}, message{id: "b", lane: "k"})
				b.mend("a")
				b.redrive()
			},
			send: []message{{id: "c", lane: "k"}},
		},
		{
			name: "an older version behind a failure", ways: subscribed, with: []option{defers},
			given: func(b *bed) { b.send(message{id: "new", version: 2}); waiting(message{id: "a"})(b) },
			send:  []message{{id: "old", lane: "k", version: 1, ends: skipped}, {id: "b", lane: "k"}},
		},
		{
			name: "an older version with the key of a deferred message", ways: transactional, with: []option{defers},
			given: func(b *bed) { b.send(message{id: "new", version: 2}); waiting(message{id: "a", version: 3})(b) },
			send:  []message{{id: "old", key: "a", lane: "k", version: 1}},
		},
		{
			name: "a deferral that is full", ways: subscribed, with: []option{defers, func(b *bed) { b.deferral.Limit = 2 }},
			given: waiting(message{id: "a"}), send: []message{{id: "b", lane: "k"}, {id: "c", lane: "k"}, {id: "d", lane: "k"}},
		},
		{
			name: "a type without a handler", ways: subscribed, with: []option{defers},
			send: []message{{id: "a", unread: errUnhandled, ends: invalid}, {id: "b", unread: errUnhandled, ends: held}},
		},
		{
			name: "a type that has got its handler, and moves behind its key", ways: single | leased, with: []option{holdsKeys},
			given: func(b *bed) {
				b.send(message{id: "a", lane: "k", unread: errUnhandled}, message{id: "b", lane: "l", unread: errUnhandled})
				b.mend("a")
				b.mend("b")
				b.redrive()
				b.messages["a"].fails = 1
			},
		},
		{
			name: "a message that waits", ways: single | leased, with: []option{defers},
			send: []message{{id: "a", lane: "k", fails: maxAttempts + 1, err: engine.Waits(errFlaky, time.Second)}, {id: "b", lane: "k"}},
		},
		{
			name: "a retry that kills every process", ways: single, with: []option{defers},
			send: []message{{id: "a", lane: "k", fails: 1, err: engine.Waits(errFlaky, time.Second)}, {id: "b", lane: "k", dies: always, ends: exhausted}},
		},
	}
}

func ofLeases() []scenario {
	const own = leased | leasedCall
	manual, reconciles := recoversBy(dedup.Manual), recoversBy(dedup.Reconcile)
	return []scenario{
		{name: "a call that outlasts its first lease", ways: leasing, send: []message{{id: "a", takes: lease + time.Second}}},
		{name: "a charge without an answer", ways: leasing, send: []message{{id: "a", doubts: 1}}},
		{name: "a bank that never answers", ways: leased | leasedLoop, send: []message{{id: "a", doubts: always, ends: unknown}}},
		{name: "a charge that kills every process", ways: leased, send: []message{{id: "a", dies: always, ends: unknown}}},
		{name: "a charge that a reconciler finds", ways: own, with: []option{reconciles}, send: []message{{id: "a", doubts: 1}}},
		{name: "a charge that has not arrived", ways: own, with: []option{reconciles}, send: []message{{id: "a", doubts: 1, unheard: true}}},
		{name: "a charge without a recovery", ways: own, with: []option{manual}, send: []message{{id: "a", fails: 1}}, parks: true},
		{
			name: "an unknown outcome and its duplicate", ways: own, with: []option{manual, retriesFailure},
			send: []message{{id: "a", doubts: always, ends: unknown}, {id: "copy", key: "a", ends: unknown}},
		},
		{
			name: "an outcome that is abandoned", ways: leased, with: []option{recoversBy(dedup.Abandon)}, parks: true,
			send: []message{{id: "a", doubts: always, ends: abandoned}, {id: "copy", key: "a", ends: abandoned}},
		},
		{
			name: "a new generation after a failure", ways: own, with: []option{retriesFailure},
			given: having(message{id: "a", fails: always, err: errDeclined, ends: permanent}), send: []message{{id: "again", key: "a"}},
		},
		{
			name: "a failure of a handler that was renamed", ways: leased, send: []message{{id: "a"}}, parks: true,
			given: func(b *bed) {
				b.config.HasFingerprint, b.recipient = false, engine.Recipient{Name: "old", Handlers: handlers{"new"}}
				require.Error(b.t, b.try(message{id: "a", fails: 1}))
				b.recipient.Name = "new"
			},
		},
		{
			name: "a charge of a handler that was renamed", ways: leased, send: []message{{id: "copy", key: "a", ends: unknown}},
			given: func(b *bed) {
				b.config.HasFingerprint, b.recipient = false, engine.Recipient{Name: "old", Handlers: handlers{"new"}}
				require.Error(b.t, b.try(message{id: "a", first: charging(true, dedup.NoEffect(errFlaky)), ends: abandoned}))
				b.failures.Add(1)
				b.recipient.Name = "new"
			},
		},
		{
			name: "a failure that a later version has overtaken", ways: leased,
			given: overtaken(message{id: "old", version: 1, fails: 1, ends: skipped}),
		},
		{
			name: "the reread of a failure", ways: leased, with: []option{retriesFailure},
			given: having(message{id: "a", place: 7, fails: always, err: errDeclined, ends: permanent}), send: []message{{id: "a", place: 7, ends: permanent}},
		},
		{
			name: "an unknown outcome that an operator repeats", ways: leased, with: []option{manual}, parks: true,
			given: func(b *bed) {
				b.send(message{id: "a", doubts: 1})
				b.resolve(store.ResolveRepeated)
				b.redrive()
			},
		},
		{
			name: "a charge that a later version has overtaken", ways: leased, with: []option{reconciles},
			given: overtaken(message{id: "old", version: 1, doubts: 1, ends: unknown}),
		},
		{
			name: "a lost charge that a later version has overtaken", ways: leased, with: []option{reconciles}, parks: true,
			given: overtaken(message{id: "old", version: 1, doubts: 1, unheard: true, ends: skipped}),
		},
		{
			name: "the duplicate of a version that an operator has completed", ways: leased,
			given: func(b *bed) {
				b.publish(message{id: "new", version: 2, doubts: 1, ends: abandoned})
				b.deliver()
				b.resolve(store.ResolveCompleted)
			},
			send: []message{{id: "old", version: 1, ends: skipped}},
		},
	}
}

// overtaken lets a message have one delivery, and a later version pass it.
func overtaken(old message) func(*bed) {
	return func(b *bed) {
		b.publish(old)
		b.deliver()
		left := b.queue
		b.queue = nil
		b.send(message{id: "new", version: old.version + 1})
		b.queue = left
	}
}

func ofAges() []scenario {
	const old = retention + time.Hour
	swept := func(b *bed) { b.send(message{id: "a"}); b.sweepAll() }
	restored := func(b *bed) { b.restore(); b.wait(10 * time.Minute) }
	return []scenario{
		{name: "a replay after the sweep", ways: anyWay &^ leasing, given: swept, send: []message{{id: "copy", key: "a", age: old, ends: expired}}},
		{name: "a charge that is replayed after the sweep", ways: leasing, given: swept, send: []message{{id: "copy", key: "a", age: old, ends: unknown}}},
		{
			name: "a swept charge that a reconciler finds", ways: leased, with: []option{recoversBy(dedup.Reconcile)}, given: swept,
			send: []message{{id: "copy", key: "a", age: old, ends: unknown}},
		},
		{
			name: "a swept charge whose reconciler fails at first", ways: leased, given: swept,
			with: []option{defers, recoversBy(dedup.Reconcile), reconcilerFails(2)}, send: []message{{id: "copy", key: "a", age: old, ends: unknown}},
		},
		{
			name: "a swept message behind a failure", ways: transactional, with: []option{defers},
			given: func(b *bed) { swept(b); waiting(message{id: "b"})(b) }, send: []message{{id: "copy", key: "a", lane: "k", age: old, ends: expired}},
		},
		{
			name: "a swept charge behind a failure", ways: leased, with: []option{defers}, given: swept,
			send: []message{{id: "b", lane: "k", fails: 1}, {id: "copy", key: "a", lane: "k", age: old, ends: unknown}},
		},
		{
			name: "a record past its retention", ways: leased | leasedCall | endpoint, given: func(b *bed) { b.send(message{id: "a"}); b.wait(old) },
			send: []message{{id: "copy", key: "a", ends: expired}},
		},
		{
			name: "a failure past its retention", ways: leased | leasedCall | endpoint, with: []option{renewsExpired},
			given: func(b *bed) { b.send(message{id: "a", fails: always, err: errDeclined, ends: permanent}); b.wait(old) },
			send:  []message{{id: "again", key: "a"}},
		},
		{
			name: "a distrusted claim", ways: transactional | direct | endpoint, with: []option{renewsExpired},
			given: func(b *bed) { b.distrust(); b.wait(10 * time.Minute) }, send: []message{{id: "a", age: time.Hour, ends: expired}},
		},
		{name: "a charge that a restore may have lost", ways: leasing, given: restored, send: []message{{id: "a", age: time.Hour, ends: unknown}}},
		{
			name: "a charge behind a failure, which a restore may have lost", ways: leased, with: []option{defers},
			given: func(b *bed) { restored(b); b.endRestore(); b.wait(10 * time.Minute) },
			send:  []message{{id: "b", lane: "k", fails: 1}, {id: "a", lane: "k", age: time.Hour, ends: unknown}},
		},
		{
			name: "a lost charge that a reconciler does not find", ways: leased, with: []option{recoversBy(dedup.Reconcile)}, given: restored,
			send: []message{{id: "a", age: time.Hour, ends: unknown}},
		},
		{
			name: "a lost charge that is older than its retention", ways: leased, with: []option{recoversBy(dedup.Reconcile)},
			given: func(b *bed) { swept(b); restored(b) }, send: []message{{id: "copy", key: "a", age: old + time.Hour, ends: unknown}},
		},
		{
			name: "a lost charge that an operator repeats", ways: leased, parks: true,
			given: func(b *bed) {
				restored(b)
				b.send(message{id: "a", age: time.Hour})
				b.resolve(store.ResolveRepeated)
				b.redrive()
			},
		},
	}
}

// copyFor publishes what a redrive for another consumer sends, which has last been seen a time ago.
func copyFor(silence time.Duration, m message) func(*bed) {
	return func(b *bed) {
		b.send(message{id: "first"})
		b.wait(2 * time.Hour)
		b.report("shipping")
		first := time.Now()
		b.wait(silence)
		sent := headers.Copy{Consumer: "shipping", Topic: topic, ID: headers.Digest(m.id), At: time.Now(), First: first}
		m.headers = map[string]string{headers.Redrive: sent.String()}
		b.publish(m)
	}
}

func ofRedrives() []scenario {
	redriven := func(m message) func(*bed) {
		return func(b *bed) { b.send(m); b.mend(m.id); b.redrive() }
	}
	untaken := copyFor(time.Hour, message{id: "a", ends: permanent})
	return []scenario{
		{name: "a redriven failure", ways: subscribed | ownLoop | leasedLoop, given: redriven(message{id: "a", fails: always})},
		{name: "a redriven message that had no key", ways: subscribed, given: redriven(message{id: "a", unread: errNoKey})},
		{name: "a redrive through the deferral", ways: single | leased, with: []option{defers}, given: redriven(message{id: "a", lane: "k", fails: always})},
		{name: "the copy for a consumer that runs", ways: subscribed | loops, given: copyFor(time.Second, message{id: "a", ends: skipped})},
		{name: "the copy for a consumer that does not come", ways: single | leased, given: func(b *bed) { untaken(b); b.wait(30 * time.Second) }},
		{name: "such a copy that is deferred first", ways: single, with: []option{defers}, given: func(b *bed) { untaken(b); b.wait(29 * time.Second) }},
		{
			name: "the reread of a dropped letter", ways: subscribed, parks: true,
			given: func(b *bed) {
				b.send(message{id: "a", unread: errNoKey})
				b.wait(time.Minute)
				b.drop()
			},
			send: []message{{id: "a", age: time.Minute, unread: errNoKey, ends: skipped}},
		},
	}
}

// command is the key of a saga's command.
var command = address.Address{Instance: dedup.ClaimID{1}, Began: "1", Step: "charge", Generation: 1}

// undoes is the handler of a compensation, which fails unless its command has had no effect.
func undoes(key string) func(context.Context, *process) error {
	return func(ctx context.Context, p *process) error {
		found, err := p.transactional.Undo(ctx, keyOf(key))
		if err == nil && !found.Prevented {
			p.wrong("%s is not prevented", key)
		}
		return err
	}
}

func rebuilds(of rebuild.Lineage) option {
	return func(b *bed) {
		b.config.Name, b.service.Lineage = "rebuilt", new(atomic.Pointer[rebuild.Lineage])
		b.service.Lineage.Store(&of)
		b.service.WasDropped = func(rebuild.Unfinished) bool { return false }
	}
}

func ofOthers() []scenario {
	return []scenario{
		{
			name: "a compensation that overtakes", ways: transactional,
			send: []message{{id: "undo", first: undoes("a")}, {id: "a", ends: skipped}},
		},
		{
			name: "a charge whose compensation came first", ways: leased, with: []option{retriesFailure},
			given: func(b *bed) {
				prevented, err := b.process().leased.Forestall(b.t.Context(), keyOf("a"))
				require.True(b.t, prevented, err)
			},
			send: []message{{id: "a", ends: skipped}},
		},
		{
			name: "a command whose compensation came while it was open", ways: leased, with: []option{recoversBy(dedup.Reconcile)},
			given: func(b *bed) {
				id := command.Key().ID
				b.publish(message{id: id, headers: command.Onto(nil), doubts: 1, unheard: true, ends: skipped})
				b.deliver()
				prevented, err := b.process().leased.Forestall(b.t.Context(), keyOf(id))
				require.False(b.t, prevented, err)
			},
		},
		{
			name: "a pause", ways: subscribed, send: []message{{id: "a"}},
			given: func(b *bed) {
				gate := feedback.NewGate()
				b.service.Gate = gate
				gate.Set(true)
				b.wait(2 * time.Second)
				time.AfterFunc(1500*time.Millisecond, func() {
					if books := b.books(); len(books) > 0 {
						b.wrong("%v have run in a pause", books)
					}
					gate.Set(false)
				})
			},
		},
		{
			name: "a rebuild", ways: transactional | wholeBatch,
			given: func(b *bed) {
				b.publish(message{id: "sent", muted: true})
				require.NoError(b.t, b.holdClaim("sent").Commit(b.t.Context()))
				b.with(rebuilds(rebuild.Lineage{Root: "billing", Earlier: []string{"billing"}}))
			},
			send: []message{{id: "unsent"}},
		},
		{
			name: "the redelivery of what an observer has handled", ways: subscribed, with: []option{observes},
			given: func(b *bed) { b.send(message{id: "a"}); b.with(enforces) },
			send:  []message{{id: "a"}, {id: "b"}},
		},
	}
}
