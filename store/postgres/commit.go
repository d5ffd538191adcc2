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
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// errNotSent means that a statement before COMMIT failed.
var errNotSent = errors.New("before COMMIT")

// handlersTime bounds the handler's work that is left for the end. It ignores the cancellation of ctx.
func (u *unit) handlersTime(ctx context.Context) (context.Context, context.CancelFunc) {
	if u.patience <= 0 {
		return u.end.Within(ctx), func() {}
	}
	return context.WithTimeout(context.WithoutCancel(ctx), u.patience)
}

// runDeferred runs now what would run at COMMIT.
const runDeferred = `SET CONSTRAINTS ALL IMMEDIATE`

// beforeCommit sends what can't share the round trip of COMMIT. Usually that is nothing.
func (u *unit) beforeCommit(ctx context.Context) error {
	var steps []step
	if u.shared.careful() {
		steps = append(steps, step{sql: runDeferred})
	}
	if u.shared.roles.changed { // the store's statements can't even be prepared with a tenant's rights
		steps = append(steps, step{sql: ownRole})
	}
	if len(steps) == 0 {
		return nil
	}
	ctx, done := u.handlersTime(ctx)
	defer done()
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	err := u.tx.sendQueued(ctx)
	if err == nil {
		err = sendSteps(ctx, u.inner, steps)
	}
	if err != nil {
		u.shared.cause = err
		return fmt.Errorf("commit: queued statements and deferred triggers: %w", err)
	}
	return nil
}

// commit sends all pending statements and COMMIT in one round trip. Cancelling the caller does not reach it: an
// interrupted COMMIT has an unknown outcome.
func (u *unit) commit(ctx context.Context) error {
	var last trip
	last.load(u)
	if last.queued > 0 {
		var done context.CancelFunc
		ctx, done = u.handlersTime(ctx)
		defer done()
	} else if ctx = u.end.Within(ctx); last.Len() == 0 && u.next == nil {
		return u.inner.Commit(ctx)
	}
	u.next.end(&last)
	conn := u.conn.Conn()
	results := conn.SendBatch(ctx, &last.Batch)
	if late, is := u.inner.(*lateTx); is && late.Tx == nil {
		late.Tx = results.Tx()
	}
	tag, err := last.read(results, &u.shared)
	_, early := errors.AsType[pgx.ErrPreprocessingBatch](err)
	switch {
	case early && last.queued > 1 && db.SQLState(err) != "" && u.shared.beCareful() && last.mayRedefine():
		return fmt.Errorf("%w: %w: %w", errNotSent, db.ErrTogether, err)
	case err != nil && (early || !conn.IsClosed() && conn.PgConn().TxStatus() != 'I'):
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
	stores        int   // how many store messages
	after         int   // how many come after COMMIT
}

// usualTrip is room for the statements of most round trips.
const usualTrip = 4

// put adds statements.
func (t *trip) put(by int, steps ...step) {
	if t.Len() == 0 && len(steps) > 0 {
		t.QueuedQueries, t.by = make([]*pgx.QueuedQuery, 0, usualTrip), make([]int, 0, usualTrip)
	}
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
		defer func() {
			db.Call{SQL: leaveRole, Each: func(scan func(...any) error) error { return scan(&u.shared.roles.taken) }}.Queue(&t.Batch)
			t.by = append(t.by, ofStore)
		}()
	}
	t.put(ofStore, u.before...)
	if u.last != nil {
		u.last.Queue(&t.Batch)
		for len(t.by) < t.Len() {
			t.by = append(t.by, ofStore)
		}
	}
	for _, one := range u.shared.takeMessages(nil) {
		t.send(one, u.shared.staged != nil)
	}
	t.put(ofStore, u.record...)
}

// take adds what handlers have queued.
func (t *trip) take(from *shared) {
	for _, one := range from.queued {
		t.put(one.by, one.step)
	}
	t.queued, from.queued = len(from.queued), nil
}

// mayRedefine reports whether a queued statement is of a kind that can change what the following ones mean.
func (t *trip) mayRedefine() bool {
	return slices.ContainsFunc(t.QueuedQueries[t.begun:t.begun+t.queued-1], func(one *pgx.QueuedQuery) bool {
		return slices.Contains([]string{"SELECT", "CALL", "DO", "WITH", "CREATE", "ALTER"}, sqltext.FirstWord(one.SQL))
	})
}

// ofHandlers returns the number of statements that are not the store's.
func (t *trip) ofHandlers() int { return t.Len() - t.begun - t.stores }

// send adds messages, whose locks come first. Staged ones get their places at COMMIT.
func (t *trip) send(all outboxMessages, staged bool) {
	defer func(before int) { t.stores += t.Len() - before }(t.Len())
	t.put(ofStore, all.ledger.lockSteps(all.messages)...)
	if staged {
		for i, message := range all.messages {
			t.put(all.by[i], all.ledger.stageStep(message))
		}
		return
	}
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
		from.stale = from.stale || db.SQLState(err) == ""
	}
	if t.begun <= at && at < t.begun+t.queued && !db.LostEarly(err) {
		err = fmt.Errorf("%w: %w", db.ErrQueued, err)
	}
	return from.blame(t.whose(at, err), err)
}

// whose returns the index of the claim that caused a statement's error, or ofStore.
func (t *trip) whose(at int, err error) int {
	early, unsent := errors.AsType[pgx.ErrPreprocessingBatch](err)
	switch {
	case errors.Is(err, store.ErrManagedTx):
		return t.by[at]
	case db.Classify(err) == dedup.ClassInfrastructure, db.LostEarly(err): // a deadlock, a server that stops
		return ofStore
	case db.SQLState(err) != "" && !unsent:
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
		case whose != t.by[at] && db.SQLState(err) == "":
			return ofStore // one has arguments that don't fit
		}
	}
	return whose
}
