package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Begin opens a unit of work and takes the claim in it, in one round trip; see [store.Inbox].
func (s *Store) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	consumer, err := s.claimant(ctx, claim)
	if err != nil {
		return nil, nil, err
	}
	if held := s.lookUp(ctx, claim, consumer); held != nil {
		return nil, held, nil
	}
	unit, held, tooOld, err := s.begin(ctx, claim, consumer, claim.Wait == 0)
	if tooOld {
		unit, held, _, err = s.begin(ctx, claim, consumer, false)
	}
	consumer.Met(held, err)
	return unit, held, err
}

// begin opens a unit and takes the claim, with oneStep or claimSteps. tooOld means that no claim was
// found and the intent is too old for oneStep.
func (s *Store) begin(ctx context.Context, claim store.Claim, consumer *db.Registered, inOneStep bool) (_ store.Unit, held *store.Held, tooOld bool, err error) {
	conn, err := s.from.Acquire(ctx)
	if err != nil {
		return nil, nil, false, db.Unavailable("acquire connection", err)
	}
	u := &unit{conn: conn, end: s.end, store: s, aside: aside{use: &consumer.Use}, patience: claim.IdleTimeout}
	taken, err := s.claim(ctx, u, claim, consumer.ID, inOneStep)
	switch u.met(err); {
	case err != nil && db.SQLState(err) == db.LockNotAvailable && claim.Wait > 0 && !claim.Consumer.Shadow:
		return nil, inFlight(), false, u.Rollback(ctx)
	case err != nil:
		return nil, nil, false, errors.Join(db.Unavailable("claim", s.db.Explain(err)), u.Rollback(ctx))
	case taken:
		return u, nil, false, nil
	case claim.Consumer.Shadow:
		held, err := s.readHeldClaim(ctx, db.PgxSession{On: u.inner}, claim)
		if err != nil {
			return nil, nil, false, errors.Join(db.Unavailable("read held claim", err), u.Rollback(ctx))
		}
		return u, held, false, nil
	}
	held, tooOld, err = s.heldInstead(ctx, u, claim)
	return nil, held, tooOld, err
}

// claim sends BEGIN and the claim's statements in one batch.
func (s *Store) claim(ctx context.Context, u *unit, claim store.Claim, consumer int16, inOneStep bool) (taken bool, err error) {
	conn := u.conn.Conn()
	var session db.Defaults
	if inOneStep {
		if session, err = s.from.DefaultsOf(ctx, conn); err != nil {
			return false, err
		}
	}
	var batch pgx.Batch
	batch.BeginTx(session.Begin(claim))
	var steps steps
	if inOneStep {
		steps = s.oneStep(claim, consumer, session)
	} else {
		steps = s.claimSteps(claim, consumer, false)
	}
	for _, one := range steps.before {
		batch.Queue(one.sql, one.args...)
	}
	for _, one := range steps.inserts {
		db.Call{SQL: one.sql, Args: one.args, Each: db.NoteRow(&taken)}.Queue(&batch)
	}
	for _, one := range steps.after {
		batch.Queue(one.sql, one.args...)
	}
	results := conn.SendBatch(ctx, &batch)
	u.begin(results.Tx(), claim.ID)
	return taken, results.Close()
}

// heldInstead reads the existing claim and ends the transaction, in one round trip. If there is no row,
// the claim is in flight, or its intent is too old for oneStep.
//
// Invariant: it ends with COMMIT, which waits for replicas; see awaitReplica.
func (s *Store) heldInstead(ctx context.Context, u *unit, claim store.Claim) (held *store.Held, tooOld bool, err error) {
	defer u.release()
	var batch pgx.Batch
	var row heldRow
	var future bool
	read := s.heldStep(claim)
	batch.Queue(read.sql, read.args...).Query(func(found pgx.Rows) error {
		err := db.OnlyRow(found, row.columns())
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err == nil {
			held, err = row.held()
		}
		return err
	})
	if !claim.At.IsZero() {
		batch.Queue(s.sql.ageOf, claim.At).QueryRow(func(answer pgx.Row) error { return answer.Scan(&future, &tooOld) })
	}
	batch.Queue(`COMMIT`)
	err = u.conn.Conn().SendBatch(ctx, &batch).Close()
	switch {
	case err != nil:
		return nil, false, db.Unavailable("read held claim", err)
	case future:
		return nil, false, fmt.Errorf("claim: %w", store.ErrFutureTime)
	case held != nil:
		return held, false, nil
	}
	return inFlight(), tooOld, nil
}

func (l *ledger) readHeldClaim(ctx context.Context, on db.Session, claim store.Claim) (*store.Held, error) {
	var row heldRow
	read := l.heldStep(claim)
	err := on.Row(ctx, read.sql, read.args, row.columns()...)
	if errors.Is(err, db.ErrNoRows) {
		return inFlight(), nil
	}
	if err != nil {
		return nil, err
	}
	return row.held()
}

// claimant checks the claim and returns its consumer.
func (l *ledger) claimant(ctx context.Context, claim store.Claim) (*db.Registered, error) {
	if err := checkClaim(claim); err != nil {
		return nil, err
	}
	return l.db.Register(ctx, claim.Consumer)
}

func checkClaim(claim store.Claim) error {
	if claim.Consumer.Shadow && !claim.At.IsZero() {
		return errors.New("claim: At: a shadow claim has no stable time")
	}
	if err := db.CheckClaim(claim); err != nil {
		return err
	}
	if !claim.At.IsZero() && claim.Consumer.Retention > RingRetention {
		return fmt.Errorf("claim: Consumer.Retention: %v is longer than %v, the limit for keys with a stable time",
			claim.Consumer.Retention, RingRetention)
	}
	return nil
}
