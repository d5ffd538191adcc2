package memory

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// SettleRecord makes a record terminal, together with what write does; see [store.Records].
func (s *Store) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if err := ending.Validate(lease.Consumer); err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	err := s.changeWith(ctx, lease.ClaimID, lease.Generation, write, func(r *record, now time.Time) (err error) {
		if ending.Class == "" {
			r.Record, err = r.Complete(lease.LockVersion, now, lease.Consumer.Retention)
		} else {
			r.Record, err = r.Fail(lease.LockVersion, ending.Class, now, lease.Consumer.Retention)
		}
		r.reason, r.answer, r.answerEnd = cut(ending.Reason), copyAnswer(ending.Answer), time.Time{}
		if ending.AnswerKept > 0 {
			r.answerEnd = now.Add(ending.AnswerKept)
		}
		return err
	}, func() {
		if ending.Letter != nil {
			s.keep(*ending.Letter)
		}
		if ending.Who != "" {
			s.note(s.clock.now(), lease.ClaimID, ending.Verb(), ending.Who, ending.Why)
		}
	})
	if errors.Is(err, dedup.ErrLeaseLost) {
		return fmt.Errorf("settle: %w", err)
	}
	return err
}

// changeWith changes a record in one transaction with what write does. committed runs inside
// it, at the end.
func (s *Store) changeWith(ctx context.Context, id dedup.ClaimID, generation int, write func(ctx context.Context) error, change func(r *record, now time.Time) error, committed func()) error {
	next, err := s.beginSettling(ctx, id, change)
	if err != nil {
		return err
	}
	defer s.endSettling(id) // also when write panics

	tx := s.newTx(dedup.GenerationID(id, generation))
	defer tx.rollback()
	if write != nil {
		if err := write(context.WithValue(ctx, txKey{}, tx)); err != nil {
			return err
		}
	}
	return tx.commit(func() {
		s.records[id] = next
		committed()
	})
}

// beginSettling returns the changed record and blocks other changes until endSettling, like a row lock.
func (s *Store) beginSettling(ctx context.Context, id dedup.ClaimID, change func(r *record, now time.Time) error) (*record, error) {
	if err := s.lockRecord(ctx, id); err != nil {
		return nil, err
	}
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil {
		return nil, dedup.ErrLeaseLost
	}
	next := *found
	if err := change(&next, s.clock.now()); err != nil {
		return nil, err
	}
	s.settling[id] = make(chan struct{})
	return &next, nil
}

func (s *Store) endSettling(id dedup.ClaimID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.settling[id])
	delete(s.settling, id)
}

// lockRecord waits until the record is not being settled, and locks the store.
func (s *Store) lockRecord(ctx context.Context, id dedup.ClaimID) error {
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		s.mu.Lock()
		settling := s.settling[id]
		if settling == nil {
			return nil
		}
		s.mu.Unlock()
		select {
		case <-settling:
		case <-ctx.Done():
		}
	}
}
