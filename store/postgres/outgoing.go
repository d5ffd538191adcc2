package postgres

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// outgoing holds the messages that a unit of work has appended. They are buffered and sent with COMMIT,
// unless a savepoint could roll them back.
type outgoing struct {
	ids     store.MessageIDs
	waiting []store.Message
	ledger  *ledger // which stores them
	direct  bool    // send at once
	sent    bool    // a message was sent
	due     bool    // an instance of a saga was made due
	closed  bool
}

// append adds messages that have already been validated.
func (t *managedTx) append(ctx context.Context, l *ledger, messages []store.Message) error {
	root := t.root()
	must := t.must
	if root.observed.waits() {
		root.observed.watch.Published()
		must = root.mustUnopened
	}
	return must(func() error {
		added := rebuild.Assign(ctx, &root.outgoing.ids, messages)
		if err := l.encrypt(added); err != nil {
			return err
		}
		if !root.outgoing.direct {
			if !l.db.Encrypts() {
				detachMessages(added)
			}
			root.outgoing.waiting = append(root.outgoing.waiting, added...)
			root.outgoing.ledger, root.buffered = l, true
			if len(root.handlers) > 1 {
				root.turns = append(root.turns, turn{root.number, len(added)})
			}
			return nil
		}
		root.outgoing.sent = root.outgoing.sent || len(added) > 0
		if err := root.sendQueued(ctx); err != nil {
			return err
		}
		if len(added) == 0 {
			return nil
		}
		root.staged = l
		return l.explain(root.asStore(ctx, func() error { return sendSteps(ctx, root.inner, l.appendSteps(added, root.careful())) }))
	})
}

// mustUnopened is must for a call that only buffers unless the transaction has begun meanwhile.
func (t *managedTx) mustUnopened(call func() error) error {
	t.used.Store(true)
	t.mu.Lock()
	if t.open == nil || t.closed {
		t.mu.Unlock()
		return t.must(call)
	}
	defer t.mu.Unlock()
	return call()
}

// detachMessages copies what the handler may reuse.
func detachMessages(messages []store.Message) {
	for i, one := range messages {
		messages[i].Payload, messages[i].Headers = bytes.Clone(one.Payload), maps.Clone(one.Headers)
	}
}

// turn records one append, since a handler may append on behalf of any claim in a batch.
type turn struct{ by, messages int }

// outboxMessages holds messages for one ledger, with the claim index of each.
type outboxMessages struct {
	ledger   *ledger
	messages []store.Message
	by       []int
}

// takeMessages removes and returns the buffered messages in append order, except those of handler but.
func (s *shared) takeMessages(but *managedTx) (all []outboxMessages) {
	take := func(by, most int) {
		from := &s.handlers[by].outgoing
		if most = min(most, len(from.waiting)); most == 0 || &s.handlers[by] == but {
			return
		}
		if len(all) == 0 || all[len(all)-1].ledger != from.ledger {
			all = append(all, outboxMessages{ledger: from.ledger})
		}
		into := &all[len(all)-1]
		for _, one := range from.waiting[:most] {
			into.messages, into.by = append(into.messages, one), append(into.by, by)
		}
		from.waiting, from.sent = from.waiting[most:], true
	}
	for _, one := range s.turns {
		take(one.by, one.messages)
	}
	s.turns = nil
	for by := range s.handlers { // a single handler has no turns, and a rollback may have restored messages
		take(by, len(s.handlers[by].outgoing.waiting))
	}
	return all
}

// sendAll sends everything buffered and stops buffering messages, because a savepoint may follow. It
// covers all claims of a batch, since one handler may serve them all. Its caller holds the mutex.
func (t *managedTx) sendAll(ctx context.Context) error {
	if err := ctx.Err(); err != nil && !t.given {
		return err // everything goes on waiting
	}
	t.outgoing.direct, t.outgoing.ids.Repeats = true, true
	for i := range t.handlers {
		t.handlers[i].outgoing.direct, t.handlers[i].outgoing.ids.Repeats = true, true
	}
	return t.sendBut(ctx, nil)
}

// sendBut sends everything buffered, except the messages of handler but. Its caller holds the mutex.
func (t *managedTx) sendBut(ctx context.Context, but *managedTx) error {
	if t.given {
		return nil // nothing is buffered
	}
	if err := ctx.Err(); err != nil {
		return err // everything goes on waiting
	}
	if t.roles.changed {
		if err := t.sendQueued(ctx); err != nil {
			return err
		}
	}
	var now trip
	now.take(t.shared)
	for _, one := range t.takeMessages(but) {
		now.send(one, true)
		t.staged = one.ledger
	}
	if now.stores > 0 && t.careful() {
		now.put(ofStore, step{sql: t.staged.sql.enterStaged})
		now.stores++
	}
	if now.Len() == 0 {
		return nil
	}
	return t.failed(&now, t.asStore(ctx, func() error {
		_, err := now.read(t.inner.SendBatch(ctx, &now.Batch), t.shared)
		return err
	}))
}

// before inspects a handler's statement, and sends whatever must precede it. Its caller holds the mutex.
func (t *managedTx) before(ctx context.Context, sql string) error {
	said := t.gists.Of(sql)
	if err := t.refuseEnding(said); err != nil {
		return err
	}
	if t.gaveWay() { // a handler that tries again would keep the locks of its batch
		t.holder.stopHandlers()
		return errGaveWay
	}
	t.leaves = t.leaves || said.Leaves
	if t.runs(sql); said.Saves && t.holder != nil && t.healthy() { // a rollback to it would undo a later one
		t.waitAsAlone()
	}
	t.keepLocks(said, sql)
	if said.Role || t.roles.watched {
		if err := t.noteRole(ctx); err != nil {
			return err
		}
	}
	t.roles.undone = t.roles.undone || said.Saves || said.Controls == "ROLLBACK"
	if !t.outgoing.direct && said.Saves {
		return t.sendAll(ctx)
	}
	return t.sendWhileWritable(ctx, said)
}

// keepLocks precedes a statement of a handler, so that a lock which that releases is held until COMMIT. Its caller holds the mutex.
func (t *managedTx) keepLocks(said *sqltext.Gist, sql string) {
	if said.Leaves && !t.given && t.healthy() && sqltext.ReadLocking(sql).Releases {
		t.queued = append(t.queued, queued{step{sql: joined.KeepLocks}, ofStore})
	}
}

// sendSteps sends steps in one round trip.
func sendSteps(ctx context.Context, tx pgx.Tx, steps []step) error {
	var batch pgx.Batch
	for _, one := range steps {
		batch.Queue(one.sql, one.args...)
	}
	return tx.SendBatch(ctx, &batch).Close()
}

var _, _, _, _ store.Canceler = (*Store)(nil), (*SQLStore)(nil), txAppender{}, sqlTxAppender{}

// Cancel removes delayed messages in the handler's transaction in ctx; see [store.Canceler]. It takes a round trip, and
// another if one of them is still buffered. The Appender of [Store.Tx] has this method too.
func (s *Store) Cancel(ctx context.Context, which store.Delayed) (canceled int, err error) {
	tx, ok := ctx.Value(txKey{}).(*managedTx)
	if !ok {
		return 0, store.ErrNoTx
	}
	return txAppender{&s.ledger, tx}.Cancel(ctx, which)
}

func (a txAppender) Cancel(ctx context.Context, which store.Delayed) (canceled int, err error) {
	handlers, is := a.tx.(*managedTx)
	if !is {
		return a.ledger.cancelOn(ctx, db.PgxSession{On: a.tx}, which)
	}
	if err := which.Validate(); err != nil {
		return 0, fmt.Errorf("cancel delayed messages: %w", err)
	}
	root := handlers.root()
	err = root.must(func() error {
		if err := root.sendSelected(ctx, which); err != nil {
			return err
		}
		return root.asStore(ctx, func() (err error) {
			canceled, err = a.ledger.cancelOn(ctx, db.PgxSession{On: root.inner}, which)
			root.outgoing.ids.Repeats = root.outgoing.ids.Repeats || canceled > 0
			return err
		})
	})
	return canceled, err
}

// sendSelected sends the queued statements, and all buffered messages if which selects one of them. Otherwise they go
// on waiting, and take their locks later. Its caller holds the mutex.
func (t *managedTx) sendSelected(ctx context.Context, which store.Delayed) error {
	for i := range t.handlers {
		if slices.ContainsFunc(t.handlers[i].outgoing.waiting, which.Selects) {
			return t.sendBut(ctx, nil)
		}
	}
	return t.sendQueued(ctx)
}

// Cancel removes delayed messages in the handler's transaction in ctx; see [store.Canceler]. The Appender of
// [SQLStore.Tx] has this method too.
func (s *SQLStore) Cancel(ctx context.Context, which store.Delayed) (canceled int, err error) {
	tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx)
	if !ok {
		return 0, store.ErrNoTx
	}
	if err := which.Validate(); err != nil {
		return 0, fmt.Errorf("cancel delayed messages: %w", err)
	}
	tx.used.Store(true)
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.outgoing.closed {
		return 0, store.ErrTxClosed
	}
	if err := tx.stillOpen(ctx); err != nil {
		return 0, err
	}
	err = tx.mustHaveRun(tx.roles.asStore(ctx, tx, func() (err error) {
		canceled, err = s.cancelOn(ctx, db.SQLSession{On: tx.Tx}, which)
		return err
	}))
	return canceled, err
}

func (a sqlTxAppender) Cancel(ctx context.Context, which store.Delayed) (canceled int, err error) {
	if ctx, is := handlersContext(ctx, a.tx); is {
		return a.store.Cancel(ctx, which)
	}
	return a.store.cancelOn(ctx, db.SQLSession{On: a.tx}, which)
}

func (l *ledger) cancelOn(ctx context.Context, on db.Session, which store.Delayed) (canceled int, err error) {
	if err = which.Validate(); err == nil {
		err = db.Run(ctx, on, relay.CancelCall(&l.relayPart, which, &canceled))
	}
	if err != nil {
		return 0, fmt.Errorf("cancel delayed messages: %w", l.explain(err))
	}
	return canceled, nil
}
