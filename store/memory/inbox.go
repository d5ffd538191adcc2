package memory

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Begin opens a unit of work and takes the claim in it; see [store.Inbox].
func (s *Store) Begin(ctx context.Context, asked store.Claim) (store.Unit, *store.Held, error) {
	if err := s.check(asked); err != nil {
		return nil, nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, nil, fmt.Errorf("begin: %w", err)
	}
	unit, held := s.take(asked)
	if held != nil && held.Record.Status == dedup.Processing && asked.Wait > 0 {
		s.waitFor(ctx, asked)
		unit, held = s.take(asked)
	}
	if held != nil && !asked.Consumer.Shadow {
		return nil, held, nil
	}
	if err := unit.askForTurn(ctx, asked); err != nil {
		return nil, nil, errors.Join(err, unit.Rollback(ctx))
	}
	return unit, held, nil
}

// take opens a unit, with the claim in it if that is free.
func (s *Store) take(asked store.Claim) (*unit, *store.Held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken, held := s.hold(asked, false)
	return &unit{tx: s.newTx(asked.ID), id: asked.ID, claim: taken}, held
}

// hold takes the claim if it is free. The store is locked.
func (s *Store) hold(asked store.Claim, failed bool) (*claim, *store.Held) {
	if found, taken := s.claims[asked.ID]; taken {
		held := &store.Held{Record: found.record, Now: s.clock.now()}
		if held.Record.Status == dedup.Processing { // as in a database: its unit may roll back, so its fingerprint proves no reuse
			held.Record.Fingerprint = dedup.Fingerprint{}
		}
		return nil, held
	}
	record := dedup.InFlight()
	record.Fingerprint = asked.Fingerprint
	if failed {
		record = settled(record, dedup.Failed, s.clock.now())
	}
	s.claims[asked.ID] = &claim{record: record, consumer: asked.Consumer, timed: !asked.At.IsZero(), done: make(chan struct{})}
	return s.claims[asked.ID], nil
}

func settled(record dedup.Record, status dedup.Status, now time.Time) dedup.Record {
	record.Status, record.LockedUntil, record.CompletedAt = status, time.Time{}, now
	if status == dedup.Failed {
		record.Failure = dedup.ClassPermanent
	}
	return record
}

// waitFor waits until the claim is no longer in flight, or its time is over.
func (s *Store) waitFor(ctx context.Context, asked store.Claim) {
	s.mu.Lock()
	found, taken := s.claims[asked.ID]
	s.mu.Unlock()
	if !taken {
		return
	}
	timer := time.NewTimer(asked.Wait)
	defer timer.Stop()
	select {
	case <-found.done:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// Fail counts a failed run, and dead-letters the message after the last one; see [store.Inbox].
func (s *Store) Fail(_ context.Context, failure store.Failure) (store.Settlement, error) {
	if err := rules.CheckFailure(failure); err != nil {
		return store.Settlement{}, err
	}
	if err := s.check(failure.Claim); err != nil {
		return store.Settlement{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result := store.Settlement{Attempts: s.attempts[failure.Claim.ID].runs + 1}
	s.attempts[failure.Claim.ID] = failures{result.Attempts, failure.Claim.Consumer, s.clock.now()}

	letter, final := rules.LetterAfter(failure, result.Attempts)
	if !final {
		return result, nil
	}
	taken, held := s.hold(failure.Claim, true)
	if held != nil {
		result.Held = held
		return result, nil
	}
	close(taken.done)
	s.keep(letter)
	result.Buried = true
	return result, nil
}

// Classify returns the class of err; see [store.Inbox].
func (s *Store) Classify(err error) dedup.Class {
	class := dedup.ClassOf(err)
	if class != dedup.ClassPermanent && (errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrUnknownOutcome)) {
		return dedup.ClassInfrastructure
	}
	return class
}

func (s *Store) check(asked store.Claim) error {
	if err := rules.CheckClaim(asked, s.clock.now()); err != nil {
		return err
	}
	s.watched.meet(asked.Consumer, s.clock.now())
	return nil
}

// ClaimAlso takes a further claim in the transaction that ctx carries; see [store.Inbox].
func (s *Store) ClaimAlso(ctx context.Context, asked store.Claim) (*store.Held, error) {
	tx, err := TxFrom(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.check(asked); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	own, closed := tx.claim()
	switch {
	case closed:
		return nil, store.ErrTxClosed
	case own == asked.ID:
		return nil, store.ErrOwnClaim
	}
	taken, held := s.hold(asked, false)
	if held == nil {
		if tx.also == nil {
			tx.also = make(map[dedup.ClaimID]*claim)
		}
		tx.also[asked.ID] = taken
		return nil, nil
	}
	switch found := s.claims[asked.ID]; {
	case tx.also[asked.ID] == found:
		return nil, nil
	case tx.done[asked.ID] == found:
		held.Record = settled(held.Record, dedup.Completed, held.Now)
	case held.Record.Status == dedup.Failed:
		found.relying++
		tx.relied = append(tx.relied, found)
	}
	return held, nil
}

// claim returns the claim that the transaction began with, if any.
func (t *Tx) claim() (own dedup.ClaimID, closed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ids.Claim, t.closed || t.ended
}

// endAlso ends the further claims of a transaction with it. The store is locked.
func (s *Store) endAlso(w *work, committed bool) {
	for id, one := range w.also {
		if committed {
			one.record = settled(one.record, dedup.Completed, s.clock.now())
		} else {
			delete(s.claims, id)
		}
		close(one.done)
	}
	for _, one := range w.relied {
		one.relying--
		one.undone = one.undone || committed
	}
	w.also, w.relied = nil, nil
}
