package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// errNotSent means that a statement before COMMIT failed.
var errNotSent = errors.New("before COMMIT")

// commit sends all pending statements and COMMIT in one round trip.
func (u *unit) commit(ctx context.Context) error {
	var last trip
	if last.load(u); last.Len() == 0 && u.next == nil {
		return u.inner.Commit(ctx)
	}
	u.next.end(&last)
	conn := u.conn.Conn()
	results := conn.SendBatch(ctx, &last.Batch)
	if late, is := u.inner.(*lateTx); is && late.Tx == nil {
		late.Tx = results.Tx()
	}
	tag, err := last.read(results, &u.shared)
	_, unsent := errors.AsType[pgx.ErrPreprocessingBatch](err)
	switch {
	case err != nil && (unsent || !conn.IsClosed() && conn.PgConn().TxStatus() != 'I'):
		return fmt.Errorf("%w: %w", errNotSent, err) // COMMIT was not reached
	case err != nil:
		return err
	case tag.String() != "COMMIT":
		return pgx.ErrTxCommitRollback
	}
	return nil
}

// ofStore is in place of a claim's number, for statements of the store's own.
const ofStore = -1

// trip is the statements of one round trip: those that begin the transaction, those that handlers have
// queued, and others.
type trip struct {
	pgx.Batch
	by            []int // for each statement, the index of its claim
	begun, queued int   // how many are of the first kinds
	after         int   // how many come after COMMIT
}

// put adds statements.
func (t *trip) put(by int, steps ...step) {
	for _, one := range steps {
		t.Queue(one.sql, one.args...)
		t.by = append(t.by, by)
	}
}

// load adds all pending statements, in order.
func (t *trip) load(u *unit) {
	if late, is := u.inner.(*lateTx); is {
		late.queue(&t.Batch)
		t.by = make([]int, t.Len())
	}
	t.begun = t.Len()
	t.take(&u.shared)
	if u.shared.roles.changed {
		t.put(ofStore, step{sql: ownRole})
		defer func() {
			call{sql: leaveRole, each: func(scan func(...any) error) error { return scan(&u.shared.roles.taken) }}.queue(&t.Batch)
			t.by = append(t.by, ofStore)
		}()
	}
	t.put(ofStore, u.before...)
	if u.last != nil {
		u.last.queue(&t.Batch)
		t.by = append(t.by, ofStore)
	}
	for _, one := range u.shared.takeLetters(nil) {
		t.send(one)
	}
}

// take adds what handlers have queued.
func (t *trip) take(from *shared) {
	for _, one := range from.queued {
		t.put(one.by, one.step)
	}
	t.queued, from.queued = len(from.queued), nil
}

// send adds messages, whose locks come first.
func (t *trip) send(all letters) {
	t.put(ofStore, all.ledger.lockSteps(all.messages)...)
	for len(all.messages) > 0 {
		count := together(all.messages)
		by := all.by[0]
		if all.by[count-1] != by { // it is unknown whose fault an error is
			by = ofStore
		}
		t.put(by, all.ledger.appendTogether(all.messages[:count]))
		all.messages, all.by = all.messages[count:], all.by[count:]
	}
}

// read reads all results, and returns the tag of the last statement.
func (t *trip) read(results pgx.BatchResults, from *shared) (last pgconn.CommandTag, err error) {
	if err := t.readQueued(results, from); err != nil {
		return last, err
	}
	for at := t.begun + t.queued; at < t.Len()-t.after; at++ {
		if answer := t.QueuedQueries[at].Fn; answer != nil {
			err = answer(results)
		} else {
			last, err = results.Exec()
		}
		if err != nil {
			return last, t.fail(results, from, at, err)
		}
	}
	return last, t.end(results)
}

// readQueued reads the results through the last statement that a handler queued.
func (t *trip) readQueued(results pgx.BatchResults, from *shared) (err error) {
	for at := range t.begun + t.queued {
		if at < t.begun {
			_, err = results.Exec()
		} else {
			err = execQueued(results)
		}
		if err != nil {
			return t.fail(results, from, at, err)
		}
	}
	return nil
}

// fail closes the results, and attributes a statement's error to its claim.
func (t *trip) fail(results pgx.BatchResults, from *shared, at int, err error) error {
	_ = results.Close()                                                         // returns the same error
	if early, unsent := errors.AsType[pgx.ErrPreprocessingBatch](err); unsent { // it comes as the first answer
		at = slices.IndexFunc(t.QueuedQueries, func(one *pgx.QueuedQuery) bool { return one.SQL == early.SQL() })
	}
	if t.begun <= at && at < t.begun+t.queued && !lostEarly(err) {
		err = fmt.Errorf("%w: %w", errQueued, err)
	}
	return from.blame(t.whose(at, err), err)
}

// whose returns the index of the claim that caused a statement's error, or ofStore.
func (t *trip) whose(at int, err error) int {
	early, unsent := errors.AsType[pgx.ErrPreprocessingBatch](err)
	switch {
	case errors.Is(err, store.ErrManagedTx):
		return t.by[at]
	case classify(err) == dedup.ClassInfrastructure, lostEarly(err): // a deadlock, a server that stops
		return ofStore
	case sqlState(err) != "" && !unsent:
		return t.by[at]
	case !unsent: // not a server error
		return ofStore
	}
	// Several statements may share the text, and an error in the text applies to them all.
	whose := ofStore
	for at, one := range t.QueuedQueries {
		switch {
		case one.SQL != early.SQL():
		case whose == ofStore:
			whose = t.by[at]
		case whose != t.by[at] && sqlState(err) == "":
			return ofStore // one has arguments that don't fit
		}
	}
	return whose
}
