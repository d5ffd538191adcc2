package memory

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// maxBatch matches the limit of a database backend.
const maxBatch = 1000

var _ store.Batches = (*Store)(nil)

// MaxBatch is how many claims a unit takes; see [store.Batches].
func (s *Store) MaxBatch() int { return maxBatch }

// BeginBatch opens one unit of work and takes the claims that are free; see [store.Batches].
func (s *Store) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	if err := rules.CheckBatch(claims, s.clock.now()); err != nil {
		return nil, nil, err
	}
	for _, asked := range claims {
		s.watched.meet(asked.Consumer, s.clock.now())
	}
	if err := ctx.Err(); err != nil {
		return nil, nil, fmt.Errorf("begin: %w", err)
	}
	shared := &work{store: s, done: make(map[dedup.ClaimID]*claim)}
	b := &batch{work: shared, members: make([]member, len(claims))}
	held := make([]*store.Held, len(claims))
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.lockEntities(ctx, shared, claims...); err != nil {
		return nil, nil, err
	}
	before := make(map[[16]byte]int64) // the versions of the earlier claims
	for number, asked := range claims {
		one := &b.members[number]
		one.id, one.tx, one.asked = asked.ID, shared.newTx(asked.ID), asked
		if one.claim, held[number] = s.hold(asked, false); one.claim != nil {
			version, has := before[asked.Entity]
			one.turn = s.turnOf(asked)
			one.turn.Stale = one.turn.Stale || has && version > asked.Version
			if !one.turn.Stale {
				raise(before, asked.Entity, asked.Version)
			}
		}
	}
	if !slices.Contains(held, nil) {
		s.unlockEntities(shared)
		return nil, held, nil
	}
	return b, held, nil
}

// batch is a unit of work with several claims.
type batch struct {
	work    *work
	members []member
	over    bool
}

// member is a claim of a batch, with its handler's view of the transaction.
type member struct {
	id      dedup.ClaimID
	claim   *claim // nil when the batch has not got it
	tx      *Tx
	dropped bool
	asked   store.Claim
	turn    store.Turn
}

// Turn returns what was found with a claim; see [store.Turns].
func (b *batch) Turn(claim int) store.Turn { return b.members[claim].turn }

// Context returns parent with the transaction in it; see [store.Batch].
func (b *batch) Context(parent context.Context, claim int) context.Context {
	return context.WithValue(parent, txKey{}, b.members[claim].tx)
}

// Done closes the transaction to a handler; see [store.Batch]. Others may always use it after that.
func (b *batch) Done(claim int) (last bool, err error) {
	one := b.members[claim]
	s := b.work.store
	s.mu.Lock()
	b.work.done[one.id] = one.claim
	s.mu.Unlock()

	b.work.mu.Lock()
	defer b.work.mu.Unlock()
	one.tx.closed = true
	if b.work.aborted != nil {
		return false, fmt.Errorf("commit: %w", store.ErrAborted)
	}
	return false, nil
}

// Drop gives a claim back; see [store.Batch].
func (b *batch) Drop(claim int) { b.members[claim].dropped = true }

// Commit commits all claims and writes atomically; see [store.Batch].
func (b *batch) Commit(context.Context) error {
	if b.over {
		return store.ErrTxClosed
	}
	b.over = true
	err := b.work.commit(func() { b.release(true) })
	if err == nil {
		return nil
	}
	b.undo()
	aborted := func(one member) bool { return one.tx == b.work.aborted }
	return &store.ClaimError{Claim: slices.IndexFunc(b.members, aborted), Err: err}
}

// Rollback discards the claims and writes; see [store.Batch].
func (b *batch) Rollback(context.Context) error {
	if !b.over {
		b.over = true
		b.work.rollback()
		b.undo()
	}
	return nil
}

func (b *batch) undo() {
	s := b.work.store
	s.mu.Lock()
	defer s.mu.Unlock()
	b.release(false)
}

// release ends the claims. The store is locked.
func (b *batch) release(committed bool) {
	s := b.work.store
	for _, one := range b.members {
		switch {
		case one.claim == nil:
			continue
		case committed && !one.dropped:
			one.claim.record = settled(one.claim.record, dedup.Completed, s.clock.now())
			if !s.wasDropped(one.id) {
				s.flow.apply(one.asked.Consumer, one.asked.Entity, one.asked.Version)
			}
		default:
			delete(s.claims, one.id)
		}
		close(one.claim.done)
	}
}
