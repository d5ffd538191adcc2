package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var _ store.Answering = (*Store)(nil)

// BeginRecord opens a transaction that has written the claim's record; see [store.Answering]. [Store.Take] waits for its end.
func (s *Store) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	u := &recordUnit{claim: claim, isNew: over == nil}
	var held *store.HeldRecord
	if !rules.IsKeyless(claim) {
		if err := s.admitRecord(ctx, claim); err != nil {
			return nil, nil, err
		}
	}
	err := s.do(ctx, "take record", func(ctx context.Context) (err error) {
		if !rules.IsKeyless(claim) {
			u.record, held, err = s.nextRecord(ctx, claim, over)
		}
		return err
	})
	if held != nil || err != nil {
		return nil, held, err
	}
	var refusal error
	err = s.inTurn(ctx, func() (err error) {
		u.w, err = s.enter(ctx, claim.IdleTimeout, func(ctx context.Context, w *work) error {
			if err := w.lockEarly(ctx, claim.ID); err != nil {
				return err
			}
			if claim.Looks { // only a write finds the holder, so those who look take turns
				if _, err := s.lock(ctx, digest("look", string(claim.ID[:]))); err != nil {
					return err
				}
			}
			refusal = u.hold(ctx, s)
			return refusal
		})
		if refusal != nil {
			return nil //nolint:nilerr // only a conflict on a lock is waited for
		}
		return err
	})
	if hasCode(refusal, codeWriteConflict, codeDuplicateKey) { // the latter until a majority has the record
		return nil, rules.InFlight(), nil
	}
	if err = cmp.Or(refusal, err); err != nil {
		return nil, nil, failed("take record", err)
	}
	messages := claim.ID
	if u.record != nil {
		messages, u.w.scope = dedup.GenerationID(claim.ID, u.record.Generation), u.record.Key.Scope
	}
	u.w.lend(messages).claim.Consumer = claim.Consumer
	return u, nil, nil
}

// nextRecord returns the record that a claim is to write, or else the one that holds its key.
func (s *Store) nextRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (*record, *store.HeldRecord, error) {
	switch found, err := s.loadRecord(ctx, claim.ID); {
	case err != nil:
		return nil, nil, err
	case found != nil && over == nil:
		return nil, s.heldOf(found), nil
	case found != nil:
		return found, nil, found.Replace(claim, *over, s.clock.Now())
	case over != nil:
		return nil, nil, store.ErrConflict
	}
	if flooded, err := s.isFlooded(ctx, claim); flooded || err != nil {
		return nil, nil, cmp.Or(err, store.ErrFlooded)
	}
	begun, err := rules.NewRecord(claim, s.clock.Now())
	return &record{Record: begun}, nil, err
}

type recordUnit struct {
	w      *work
	claim  store.RecordClaim
	record *record // nil if it holds no key
	isNew  bool
}

// hold writes the record before the handler runs, so that another transaction conflicts with it.
func (u *recordUnit) hold(ctx context.Context, s *Store) error {
	switch {
	case u.record == nil:
		return nil
	case u.isNew:
		return only(s.c.records.InsertOne(ctx, u.record.doc(rand.Int64())))
	}
	return s.replaceRecord(ctx, u.record)
}

func (u *recordUnit) Context(parent context.Context) context.Context { return u.w.Context(parent, 0) }

func (u *recordUnit) Aside() (seen, remedy string) { return u.w.Aside() }

func (u *recordUnit) Settle(ctx context.Context, ending store.Ending) error {
	w, s := u.w, u.w.s
	if u.record == nil {
		return w.Commit(ctx)
	}
	defer w.Rollback(ctx) //nolint:errcheck // it never fails
	var err error
	now := s.clock.Now()
	ending.Answer, err = rules.Encrypted(s.keys, u.claim.ID, ending.Answer)
	if err = cmp.Or(ending.Validate(u.claim.Consumer), err, u.record.Settle(u.record.Lease(u.claim, now), ending, now)); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	w.members[0].done = ending.Class == ""
	err = w.commitAfter(ctx, func(ctx context.Context) error {
		return only(s.c.records.ReplaceOne(ctx, m{"_id": id(u.claim.ID)}, u.record.doc(rand.Int64())))
	})
	if err == nil && u.isNew {
		counting, cancel := context.WithTimeout(apart(context.WithoutCancel(ctx)), abortTimeout)
		defer cancel()
		s.countKey(counting, u.claim, now)
	}
	return err
}

func (u *recordUnit) Rollback(ctx context.Context) error {
	if u.w.over.Load() {
		return nil
	}
	u.w.closeMembers()
	fault := u.w.Fault(ctx, errUntold)
	return cmp.Or(fault, u.w.Rollback(ctx))
}

// errUntold stands for the error of a handler that answers with a status.
var errUntold = errors.New("the handler has not succeeded")
