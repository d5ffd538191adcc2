package memory

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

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
