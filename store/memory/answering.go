package memory

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var _ store.Answering = (*Store)(nil)

// BeginRecord opens a unit of work that holds a key; see [store.Answering]. To [Store.Take], that key is in flight.
func (s *Store) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	if rules.IsKeyless(claim) {
		return &recordUnit{tx: s.newTx(claim.ID)}, nil, nil
	}
	if err := errors.Join(s.checkRecord(claim), ctx.Err()); err != nil {
		return nil, nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now, found := s.clock.now(), s.records[claim.ID]
	next, err := rules.NewRecord(claim, now)
	switch {
	case found != nil && over == nil:
		return nil, found.Held(now), nil
	case s.settling[claim.ID] != nil:
		return nil, rules.InFlight(), nil
	case claim.Looks:
		return nil, nil, nil
	case found != nil:
		next = *found
		err = next.Replace(claim, *over, now)
	case over != nil:
		err = store.ErrConflict
	case !s.mayTake(scopeName{claim.Consumer.Name, claim.Consumer.Shadow, next.Key.Scope}, claim.NewKeys, now):
		err = store.ErrFlooded
	}
	if err != nil {
		return nil, nil, err
	}
	s.settling[claim.ID] = make(chan struct{})
	return &recordUnit{tx: s.newTx(dedup.GenerationID(claim.ID, next.Generation)), record: &next, lease: next.Lease(claim, now)}, nil, nil
}

type recordUnit struct {
	tx     *Tx
	record *record // nil if it holds no key
	lease  store.RecordLease
}

func (u *recordUnit) Context(parent context.Context) context.Context {
	return context.WithValue(parent, txKey{}, u.tx)
}

func (u *recordUnit) Settle(ctx context.Context, ending store.Ending) error {
	if u.tx.isClosed() {
		return store.ErrTxClosed
	}
	defer u.Rollback(ctx) //nolint:errcheck // it never fails
	if u.record == nil {
		return u.tx.commit(func() {})
	}
	s := u.tx.store
	if err := errors.Join(ending.Validate(u.lease.Consumer), u.record.Settle(u.lease, ending, s.clock.now())); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return u.tx.commit(func() { s.records[u.record.ID] = u.record })
}

func (u *recordUnit) Rollback(context.Context) error {
	if u.tx.rollback(); u.record != nil {
		u.tx.store.endSettling(u.record.ID)
		u.record = nil
	}
	return nil
}

// Bounds accepts every isolation level, so that a consumer can be tested as it is configured. No level isolates the values of a
// [Tx]. See [store.Bounded].
func (*Store) Bounds() store.Bounds { return store.Bounds{Isolation: sql.LevelSerializable} }
