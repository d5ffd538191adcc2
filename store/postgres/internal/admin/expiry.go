package admin

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// expiredBefore goes by the earlier of the server's clock and the caller's, $2, so that one wrong clock does no harm.
const expiredBefore = `(SELECT least(oncebox.clock(), $2::timestamptz) - make_interval(secs => $1))`

// oldLetters spares the message of an unknown outcome, which may have to run when that is resolved.
const oldLetters = `
FROM oncebox.consumer
CROSS JOIN LATERAL (
  SELECT id
  FROM oncebox.dead_letter AS letter
  WHERE letter.consumer = consumer.id AND last_at < ` + expiredBefore + `
    AND (SELECT failure_class FROM oncebox.idempotency_store WHERE claim_id = letter.claim_id) IS DISTINCT FROM 'indeterminate'
  ORDER BY last_at
) AS aged`

// lockOldLetters takes few, since each may lock a lane.
const lockOldLetters = `SELECT aged.id` + oldLetters + `
LIMIT 200
FOR UPDATE OF aged SKIP LOCKED`

// oldEntries are the old rows of each table of the trail. A saga's entries go with it.
var oldEntries = []struct{ table, rows string }{
	{"claim_audit", `
FROM oncebox.claim_audit AS old
WHERE at < ` + expiredBefore + ` AND (verb <> 'drop' OR at < (SELECT forgotten FROM oncebox.consumer WHERE id = old.consumer))`},
	{"idempotency_audit", ` FROM oncebox.idempotency_audit WHERE at < ` + expiredBefore},
	{"outbox_audit", ` FROM oncebox.outbox_audit WHERE at < ` + expiredBefore},
}

const deleteEntries = `DELETE FROM oncebox.$table WHERE id = ANY (ARRAY(SELECT id $rows LIMIT 10000))`

// noteExpiry tells the doctor that the part has a time limit.
const noteExpiry = `
INSERT INTO oncebox.sweep AS sweep (part, done_at, removed)
VALUES ($1, oncebox.clock(), $2)
ON CONFLICT (part) DO UPDATE SET done_at = excluded.done_at, removed = sweep.removed + excluded.removed`

// expirySettings are like a sweeper's: it yields to locks, and holds none for long if it freezes.
const expirySettings = `SELECT set_config('lock_timeout', '1s', true), set_config('idle_in_transaction_session_timeout', '10s', true)`

// Expire deletes the next chunk of old letters, or of old entries of the trail.
func Expire(ctx context.Context, s *Store, order store.ExpiryOrder) (done store.Swept, err error) {
	args := []any{db.Seconds(order.After), nil}
	if !order.Clock.IsZero() {
		args[1] = order.Clock
	}
	err = s.db.Transaction(ctx, func(on db.Session) (err error) {
		if err = db.Run(ctx, on, db.Unhurried, db.InOrder, db.Call{SQL: expirySettings, Each: db.SkipRow}); err != nil {
			return err
		}
		switch {
		case order.Dry:
			done.Removed, err = s.countOld(ctx, on, order.Part, args)
			return err
		case order.Part == store.SweepLetters:
			done.Removed, err = s.dropOldLetters(ctx, on, order.Drop(), args)
		default:
			done.Removed, err = s.deleteOldEntries(ctx, on, args)
		}
		if err == nil {
			_, err = on.Exec(ctx, s.db.In(noteExpiry), []any{string(order.Part), done.Removed})
		}
		return err
	})
	if state := db.SQLState(err); state == db.LockNotAvailable || state == db.DeadlockDetected {
		return store.Swept{Busy: true}, nil
	}
	done.Done = order.Dry || done.Removed == 0
	return done, err
}

func (s *Store) countOld(ctx context.Context, on db.Session, part store.SweepPart, args []any) (all int64, err error) {
	if part == store.SweepLetters {
		err = on.Row(ctx, s.db.In(`SELECT count(*)`+oldLetters), args, &all)
		return all, err
	}
	for _, one := range oldEntries {
		var count int64
		if err := on.Row(ctx, s.db.In(`SELECT count(*)`+one.rows), args, &count); err != nil {
			return 0, err
		}
		all += count
	}
	return all, nil
}

func (s *Store) dropOldLetters(ctx context.Context, on db.Session, order store.LetterOrder, args []any) (int64, error) {
	var letters [][16]byte
	err := on.Rows(ctx, s.db.In(lockOldLetters), args, func(scan func(...any) error) error {
		var id pgtype.UUID
		err := scan(&id)
		letters = append(letters, id.Bytes)
		return err
	})
	for _, order.Letter = range letters {
		if err == nil {
			err = s.dropLetter(ctx, on, order, store.VerbDrop)
		}
	}
	return int64(len(letters)), err
}

func (s *Store) deleteOldEntries(ctx context.Context, on db.Session, args []any) (all int64, err error) {
	for _, one := range oldEntries {
		count, err := on.Exec(ctx, s.db.In(strings.NewReplacer("$table", one.table, "$rows", one.rows).Replace(deleteEntries)), args)
		if err != nil {
			return 0, err
		}
		all += count
	}
	return all, nil
}
