package engine_test

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// What an operator, a sweeper or an accident does to a bed. No fault befalls it.

const who, why = "ann", "a test"

// redrive sends all letters again, the oldest first.
func (b *bed) redrive() {
	b.stop()
	all := b.letters()
	slices.SortFunc(all, func(a, b store.StoredLetter) int { return a.FirstAt.Compare(b.FirstAt) })
	for _, one := range all {
		_, err := b.store.Redrive(b.t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: one.ID, Who: who, Why: why}})
		require.NoError(b.t, err)
	}
	for _, one := range b.published(topic)[b.redriven:] {
		b.queue = append(b.queue, &sent{Envelope: feedback.Envelope{ID: one.ID, Metadata: one.Headers, Payload: one.Payload}, stamp: time.Now()})
		b.redriven++
	}
}

// mend lets the next runs of a message succeed, and expects that.
func (b *bed) mend(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m := b.messages[id]
	m.fails, m.doubts, m.dies, m.unread, m.ends = 0, 0, 0, nil, done
}

func (b *bed) drop() {
	b.stop()
	for _, one := range b.letters() {
		require.NoError(b.t, b.store.DropLetter(b.t.Context(), store.LetterOrder{Letter: one.ID, Who: who, Why: why}))
	}
}

// resolve decides on all unknown outcomes.
func (b *bed) resolve(verb store.Verb) {
	for _, one := range b.unresolved() {
		require.NoError(b.t, b.store.Resolve(b.t.Context(), store.Resolution{
			ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Verb: verb, Retention: retention, Who: who, Why: why,
		}, nil))
	}
}

func (b *bed) unresolved() []store.Unresolved {
	all, err := b.store.Unresolved(b.t.Context(), b.config.Name, 0, 0, 1000)
	require.NoError(b.t, err)
	return all
}

// wait lets time pass without a process.
func (b *bed) wait(span time.Duration) {
	b.stop()
	time.Sleep(span)
}

// sweepAll waits until all claims and records are past their retention, and deletes them.
func (b *bed) sweepAll() {
	b.wait(retention + time.Hour)
	for _, part := range []store.SweepPart{store.SweepClaims, store.SweepRecords} {
		_, err := b.store.Sweep(b.t.Context(), store.SweepOrder{Part: part, Rows: 1000})
		require.NoError(b.t, err)
	}
}

// distrust says that the consumer's claims up to now may be missing.
func (b *bed) distrust() {
	b.stop()
	require.NoError(b.t, b.store.Distrust(b.t.Context(), store.DistrustOrder{Consumer: b.config.Name, Lost: true, Who: who, Why: why}))
}

// restore declares a restore that may have lost the last hour, and leaves it open.
func (b *bed) restore() {
	b.stop()
	require.NoError(b.t, servicestate.BeginRestore(b.t.Context(), roles.Of(b.store), time.Now().Add(-time.Hour), time.Now()))
}

func (b *bed) endRestore() {
	require.NoError(b.t, servicestate.EndRestore(b.t.Context(), roles.Of(b.store), time.Now()))
}

// holdClaim opens the transaction of another delivery.
func (b *bed) holdClaim(key string) store.Unit {
	unit, _, err := b.store.Begin(b.t.Context(), store.Claim{
		ID: b.claimOf(key), Consumer: store.Consumer{Name: b.config.Name, Retention: retention}, Fingerprint: fingerprintOf(""),
	})
	require.NoError(b.t, err)
	return unit
}

// leaveLeased lets a process die while it has the lease of a message.
func (b *bed) leaveLeased(m message) {
	b.publish(m)
	b.queue = b.queue[:len(b.queue)-1]
	claim := store.Claim{ID: b.claimOf(m.id), Consumer: store.Consumer{Name: b.config.Name, Retention: retention}}
	_, _, err := b.store.Take(b.t.Context(), store.RecordClaim{Claim: claim, Key: keyOf(m.id), Lease: lease, Holder: [16]byte{2}})
	require.NoError(b.t, err)
}

// report lets another consumer show that it runs.
func (b *bed) report(consumer string) {
	require.NoError(b.t, b.store.ReportConsumer(b.t.Context(), store.Report{
		Process: [16]byte{1}, Consumer: store.Consumer{Name: consumer, Retention: retention}, Clock: time.Now(),
	}))
}

func keyOf(id string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: id} }

func (b *bed) claimOf(key string) dedup.ClaimID {
	id, err := dedup.NewClaimID(b.config.Name, keyOf(key))
	require.NoError(b.t, err)
	return id
}
