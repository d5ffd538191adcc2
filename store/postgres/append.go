package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
)

// appendMessage stores a message in the slot of its ID.
//
// Invariant: the nesting ensures that the transaction ID is assigned before the message's ID is drawn.
const appendMessage = `
INSERT INTO oncebox.outbox (xid, id, slot, bucket, message_id, topic, ordering_key, headers, payload)
SELECT drawn.xid, drawn.id, (drawn.id >> 20) & 63, $1, $2, $3, $4, $5, $6
FROM (
  SELECT own.xid, nextval('oncebox.outbox_id') AS id
  FROM (SELECT pg_current_xact_id() AS xid WHERE ` + db.Durable + ` OFFSET 0) AS own
  OFFSET 0
) AS drawn`

// appendMany stores several messages, which takes a fraction of the time that appendMessage does for each. They
// get their ids in their order.
const appendMany = `
INSERT INTO oncebox.outbox (xid, id, slot, bucket, message_id, topic, ordering_key, headers, payload)
SELECT drawn.xid, drawn.id, (drawn.id >> 20) & 63, drawn.bucket, drawn.message_id, drawn.topic, nullif(drawn.ordering_key, ''), drawn.headers::jsonb, drawn.payload
FROM (
  SELECT own.xid, nextval('oncebox.outbox_id') AS id, sent.*
  FROM (SELECT pg_current_xact_id() AS xid WHERE ` + db.Durable + ` OFFSET 0) AS own
  CROSS JOIN unnest($1::smallint[], $2::text[], $3::text[], $4::text[], $5::text[], $6::bytea[])
    AS sent (bucket, message_id, topic, ordering_key, headers, payload)
  OFFSET 0
) AS drawn`

// Limits of appendMany: the server has all of its messages in memory.
const (
	manyMessages = 500
	manyBytes    = 1 << 20
)

// appendDelayed also passes the delay to the trigger of migration 11, which restarts it at COMMIT.
const appendDelayed = `
INSERT INTO oncebox.outbox_delayed (bucket, message_id, topic, ordering_key, headers, payload, due_at)
SELECT $1, $2, $3, $4, $5, $6, oncebox.clock() + make_interval(secs => delay.seconds)
FROM (SELECT set_config('oncebox_outbox.delay', $7::float8::text, true)::float8 AS seconds WHERE ` + db.Durable + ` OFFSET 0) AS delay`

// appendStaged stores a message that the trigger of migration 14 moves into the outbox at COMMIT. Its place is then after those of all
// transactions that this one has waited for.
const appendStaged = `
INSERT INTO oncebox.outbox_staged (bucket, message_id, topic, ordering_key, headers, payload)
VALUES ($1, $2, $3, $4, $5, $6)`

// enterStaged moves the staged messages into the outbox now. That precedes what may end writing.
const enterStaged = `SET CONSTRAINTS oncebox.outbox_staged_enters_at_commit IMMEDIATE`

// lockOrderingKey serializes transactions that append under the same key.
const lockOrderingKey = `SELECT pg_advisory_xact_lock($1)`

// appendSteps store messages ahead of their COMMIT, in their order. enter is for a transaction that may become read-only.
func (l *ledger) appendSteps(messages []store.Message, enter bool) []step {
	steps := l.lockSteps(messages)
	for _, message := range messages {
		steps = append(steps, l.stageStep(message))
	}
	if enter {
		steps = append(steps, step{sql: l.sql.enterStaged})
	}
	return steps
}

// stageStep stores a message ahead of its COMMIT.
func (l *ledger) stageStep(message store.Message) step {
	next := l.appendStep(message)
	if message.Delay <= 0 {
		next.sql = l.sql.appendStaged
	}
	return next
}

// lockSteps come before all messages.
func (l *ledger) lockSteps(messages []store.Message) (steps []step) {
	var locks []int64
	for _, one := range messages {
		if one.LockKey {
			locks = append(locks, db.OrderingLock(l.db.Schema, one.Key))
		}
	}
	slices.Sort(locks) // a common lock order prevents deadlocks
	for _, lock := range slices.Compact(locks) {
		steps = append(steps, step{lockOrderingKey, []any{lock}})
	}
	return steps
}

func (l *ledger) appendStep(one store.Message) step {
	args := messageArgs(one)
	if one.Delay > 0 {
		return step{l.sql.appendDelayed, append(args, db.Seconds(one.Delay))}
	}
	return step{l.sql.appendMessage, args}
}

// together returns how many leading messages one statement can store.
func together(messages []store.Message) (count int) {
	size := 0
	for _, one := range messages[:min(len(messages), manyMessages)] {
		size += len(one.Payload)
		if count > 0 && (one.Delay > 0 || messages[0].Delay > 0 || size > manyBytes) {
			break
		}
		count++
	}
	return count
}

// appendTogether stores several messages by one statement, on pgx.
func (l *ledger) appendTogether(messages []store.Message) step {
	if len(messages) == 1 {
		return l.appendStep(messages[0])
	}
	var buckets []int16
	var ids, topics, keys, headers []string
	var payloads [][]byte
	for _, one := range messages {
		buckets, ids, topics = append(buckets, int16(one.Bucket())), append(ids, one.ID), append(topics, one.Topic)
		keys, headers, payloads = append(keys, one.Key), append(headers, db.EncodeHeaders(one.Headers)), append(payloads, db.PayloadOf(one))
	}
	return step{l.sql.appendMany, []any{buckets, ids, topics, keys, headers, payloads}}
}

// messageArgs are a message as columns: bucket, message_id, topic, ordering_key, headers,
// payload.
func messageArgs(one store.Message) []any {
	var key any
	if one.Key != "" {
		key = one.Key
	}
	return []any{int16(one.Bucket()), one.ID, one.Topic, key, db.EncodeHeaders(one.Headers), db.PayloadOf(one)}
}

// checkMessages names the first message that can't be sent. Every append passes it.
func (l *ledger) checkMessages(messages []store.Message) error {
	for i, one := range messages {
		if err := one.Validate(l.db.Largest); err != nil {
			return fmt.Errorf("append message %d of %d: %w", i+1, len(messages), err)
		}
	}
	if len(messages) > 0 {
		l.expectRelay()
	}
	return nil
}

// encrypt replaces messages, which have their IDs, with their encrypted form, if the store encrypts.
func (l *ledger) encrypt(messages []store.Message) (err error) {
	for i := 0; i < len(messages) && l.db.Encrypts(); i++ {
		if messages[i], err = l.db.Seal(messages[i]); err != nil {
			return fmt.Errorf("append to outbox: %w", err)
		}
	}
	return nil
}

// Append stores messages in the handler's transaction in ctx; see [store.Appender]. They are sent to
// the database with the COMMIT.
func (s *Store) Append(ctx context.Context, messages ...store.Message) error {
	tx, ok := ctx.Value(txKey{}).(*managedTx)
	if !ok {
		return store.ErrNoTx
	}
	return s.Tx(tx).Append(ctx, messages...)
}

// Tx returns an Appender for tx, which may be your own transaction or a handler's. In your own, messages are inserted
// immediately. Relays find them at their next poll, or when you call [Store.Wake] after COMMIT.
func (s *Store) Tx(tx pgx.Tx) store.Appender { return txAppender{&s.ledger, tx} }

// Wake makes relays poll for new messages now. Call it after committing a transaction that was passed to [Store.Tx].
//
// It does not wait. Relays in other processes are told in the background, at most 50 times a second, and only while the
// pool has two free connections. One that is not told finds the messages at its next poll.
func (l *ledger) Wake() {
	l.bell.Ring()
	relay.Sender(&l.relayPart).Ring()
}

// WakeNow is [Store.Wake] for a process that is about to exit, or whose pool has one connection. It tells the relays of
// other processes in one round trip, for which it waits at most 2 s. After an error they find the messages at their
// next poll.
func (l *ledger) WakeNow(ctx context.Context) error {
	l.bell.Ring()
	return db.Unavailable("wake relays", relay.Sender(&l.relayPart).Now(ctx))
}

type txAppender struct {
	ledger *ledger
	tx     pgx.Tx
}

func (a txAppender) Append(ctx context.Context, messages ...store.Message) error {
	if err := a.ledger.checkMessages(messages); err != nil || len(messages) == 0 || rebuild.Mutes(ctx) {
		return err
	}
	if handlers, ok := a.tx.(*managedTx); ok {
		return handlers.append(ctx, a.ledger, messages)
	}
	if own, ok := a.tx.(*joinedTx); ok && own.own != nil {
		return own.run(ctx, "INSERT", func(_ pgxQuerier, held *managedTx) error { return held.append(ctx, a.ledger, messages) })
	}
	messages = withIDs(messages)
	if err := a.ledger.encrypt(messages); err != nil {
		return err
	}
	if err := sendSteps(ctx, a.tx, a.ledger.appendSteps(messages, false)); err != nil {
		return fmt.Errorf("append to outbox: %w", a.ledger.explain(err))
	}
	return nil
}

// withIDs fills in random IDs, for messages that have no claim to derive one from. Repeated IDs are treated as in a unit.
func withIDs(messages []store.Message) []store.Message {
	messages = slices.Clone(messages)
	for i := range messages {
		messages[i].ID = cmp.Or(messages[i].ID, dedup.RandomMessageID())
		messages[i].Headers = headers.MarkNil(messages[i].Headers, messages[i].Key, messages[i].Payload)
	}
	if len(messages) < 2 {
		return messages
	}
	return new(store.MessageIDs).Assign(messages)
}

// explain translates the error of a statement in a transaction that may be the user's own.
func (l *ledger) explain(err error) error {
	if errors.Is(err, pgx.ErrTxClosed) || errors.Is(err, sql.ErrTxDone) {
		return fmt.Errorf("%w: %w", store.ErrTxClosed, err)
	}
	return l.db.Explain(err)
}

// Append stores messages in the handler's transaction, which ctx carries; see
// [store.Appender].
func (s *SQLStore) Append(ctx context.Context, messages ...store.Message) error {
	tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx)
	if !ok {
		return store.ErrNoTx
	}
	if err := s.checkMessages(messages); err != nil || rebuild.Mutes(ctx) {
		return err
	}
	tx.used.Store(true)
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.outgoing.closed {
		return store.ErrTxClosed
	}
	added := rebuild.Assign(ctx, &tx.outgoing.ids, messages)
	if tx.outgoing.sent = tx.outgoing.sent || len(added) > 0; tx.observed.waits() {
		if len(added) > 0 {
			tx.observed.watch.Published()
			detachMessages(added)
			tx.postponed = append(tx.postponed, func(ctx context.Context) error { return s.appendNow(ctx, tx.Tx, added, s.isCareful(tx)) })
		}
		return nil
	}
	if err := tx.stillOpen(ctx); err != nil {
		return err
	}
	return tx.mustHaveRun(tx.roles.asStore(ctx, tx, func() error { return s.appendNow(ctx, tx.Tx, added, s.isCareful(tx)) }))
}

// Tx returns an Appender for tx, which may be your own transaction or a handler's; see [Store.Tx].
func (s *SQLStore) Tx(tx *sql.Tx) store.Appender { return sqlTxAppender{s, tx} }

type sqlTxAppender struct {
	store *SQLStore
	tx    *sql.Tx
}

func (a sqlTxAppender) Append(ctx context.Context, messages ...store.Message) error {
	if ctx, is := handlersContext(ctx, a.tx); is {
		return a.store.Append(ctx, messages...)
	}
	if err := a.store.checkMessages(messages); err != nil || rebuild.Mutes(ctx) {
		return err
	}
	if handlers, is := ctx.Value(sqlTxKey{}).(*handlerTx); is && a.store.joins() { // a.tx may be a savepoint in it
		return a.store.appendNow(ctx, a.tx, handlers.assign(ctx, messages), a.store.isCareful(handlers))
	}
	return a.store.appendNow(ctx, a.tx, withIDs(messages), false)
}

// assign gives messages the IDs that they have in each run of the handler.
func (t *handlerTx) assign(ctx context.Context, messages []store.Message) []store.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outgoing.sent = true
	return rebuild.Assign(ctx, &t.outgoing.ids, messages)
}

func (s *SQLStore) appendNow(ctx context.Context, tx *sql.Tx, messages []store.Message, enter bool) error {
	if err := s.encrypt(messages); err != nil {
		return err
	}
	for _, one := range s.appendSteps(messages, enter) {
		if _, err := tx.ExecContext(ctx, one.sql, one.args...); err != nil {
			return fmt.Errorf("append to outbox: %w", s.explain(err))
		}
	}
	return nil
}

// appendOn stores a message in a transaction of the store's own. One that was encrypted stays so.
func (l *ledger) appendOn(ctx context.Context, on db.Session, message store.Message, wasSealed bool) (err error) {
	messages := withIDs([]store.Message{message})
	if wasSealed || l.db.Encrypts() {
		if messages[0], err = l.db.Seal(messages[0]); err != nil {
			return fmt.Errorf("append to outbox: %w", err)
		}
	}
	for _, one := range append(l.lockSteps(messages), l.appendStep(messages[0])) {
		if _, err := on.Exec(ctx, one.sql, one.args); err != nil {
			return fmt.Errorf("append to outbox: %w", err)
		}
	}
	return nil
}

// Appended returns a channel that is signalled when this process commits messages; see [store.Outbox].
func (l *ledger) Appended() (rung <-chan struct{}, stop func()) { return l.bell.Listen() }

// SagasDue returns a channel that is signalled when a commit in this process makes an instance due; see [store.Sagas].
func (l *ledger) SagasDue() (rung <-chan struct{}, stop func()) { return l.sagaBell.Listen() }

// committed wakes the relays and saga runners for which a unit has committed work.
func (l *ledger) committed(left *outgoing) {
	if left.sent {
		l.Wake()
	}
	if left.due {
		l.sagaBell.Ring()
	}
}

const (
	// relayMayCome is how long after an append the store looks for a relay, which may be starting too.
	relayMayCome = 5 * time.Second
	// lookForRelayEvery is the least time between two looks.
	lookForRelayEvery = time.Minute
	// lookForRelayTimeout bounds a look.
	lookForRelayTimeout = 10 * time.Second
)

// unrelayed warns a process that appends messages while no relay is alive. Nothing else fails in that process, so
// it would look healthy.
type unrelayed struct {
	logger *slog.Logger // nil for slog.Default
	delay  time.Duration
	every  time.Duration

	resting atomic.Bool // a look is due, or was just taken
	warned  atomic.Bool // and no relay was seen since
}

func newUnrelayed(logger *slog.Logger) *unrelayed {
	return &unrelayed{logger: logger, delay: relayMayCome, every: lookForRelayEvery}
}

// expectRelay is called for each append. It looks later, on another goroutine, because its caller may hold the only
// connection.
func (l *ledger) expectRelay() {
	u := l.unrelayed
	if u.resting.Load() || u.resting.Swap(true) {
		return
	}
	time.AfterFunc(u.delay, func() {
		l.lookForRelay()
		time.AfterFunc(u.every, func() { u.resting.Store(false) })
	})
}

func (l *ledger) lookForRelay() {
	ctx, cancel := context.WithTimeout(context.Background(), lookForRelayTimeout)
	defer cancel()
	u, found := l.unrelayed, l.bell.Heard() // a relay of this process logs its own troubles
	if !found {
		var err error
		if found, err = relay.AnyAlive(ctx, &l.relayPart); err != nil {
			return // those who use the database report its failures
		}
	}
	if before := u.warned.Swap(!found); !found && !before {
		cmp.Or(u.logger, slog.Default()).WarnContext(ctx, "outbox: messages are appended, but no relay is alive to publish them",
			"schema", l.db.Schema, "next", "run outbox.NewRelay in one of your processes; the messages wait until then")
	}
}
