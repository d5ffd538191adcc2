package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// messageDoc is what outbox, delayed and parked messages have in common.
type messageDoc struct {
	MessageID string  `bson:"message_id"`
	Topic     string  `bson:"topic"`
	Key       string  `bson:"key,omitempty"`
	At        instant `bson:"at"`
	Content   content `bson:"content"`
}

func (d messageDoc) row() seal.Row { return seal.Outbox(d.MessageID, d.Topic, d.Key) }

// head returns the message without headers and payload.
func (d messageDoc) head() store.Message {
	return store.Message{ID: d.MessageID, Topic: d.Topic, Key: d.Key}
}

func (s *Store) outgoing(d messageDoc, number int64) store.Outgoing {
	out := store.Outgoing{Message: d.head(), Number: number, At: d.At.time(), Age: d.At.age(s.clock.Now())}
	if out.Headers, out.Payload, out.Unreadable = s.reveal(d.row(), d.Content); d.Content.Sealed {
		out.Ciphertext = d.Content.Payload
	}
	return out
}

// outboxDoc is a message that waits for a relay.
type outboxDoc struct {
	ID     bson.ObjectID `bson:"_id"`
	Scope  text          `bson:"scope"`
	Bucket int           `bson:"bucket"`
	// Stamp is inserted empty, and the server fills in its cluster time. That is later than the commit of all that the
	// transaction has seen. See "Timestamps" in the manual's "BSON Types".
	Stamp   bson.Timestamp `bson:"stamp"`
	Message messageDoc     `bson:",inline"`
}

type delayedDoc struct {
	ID      bson.ObjectID `bson:"_id"`
	Scope   text          `bson:"scope"`
	Due     instant       `bson:"due"`
	Message messageDoc    `bson:",inline"`
}

// pending is a message that is stored when its transaction commits.
type pending struct {
	messageDoc
	delay   time.Duration
	lockKey bool
	// ordered means that its key is locked even without lockKey, where that is possible; see keysToLock.
	ordered bool
}

func (s *Store) isOrdered(one store.Message) bool {
	return one.Key != "" && one.Delay <= 0 && s.locksAll()
}

// Append stores messages in the transaction of ctx: a handler's, or one of your own on the store's client, as in
// WithTransaction; see [store.Appender]. With [LockAll], a message with a key and no delay behaves as with LockKey, except
// under [Outside]. So a transaction of your own can fail with an error that WithTransaction retries.
func (s *Store) Append(ctx context.Context, messages ...store.Message) error {
	h, borrowed, err := s.joined(ctx)
	if err != nil {
		return err
	}
	if err := rules.CheckMessages(messages, s.config.MaxMessageBytes); err != nil || rebuild.Mutes(ctx) {
		return err
	}
	if borrowed {
		messages = slices.Clone(messages)
		for i := range messages {
			messages[i].ID = cmp.Or(messages[i].ID, dedup.RandomMessageID())
		}
	}
	h.mu.Lock()
	messages = rebuild.Assign(ctx, &h.ids, messages)
	for _, one := range messages {
		if one.LockKey || s.isOrdered(one) {
			h.keys = append(h.keys, one.Key)
		}
	}
	h.mu.Unlock()
	for _, one := range messages {
		if err := h.send(one, false); err != nil {
			return h.doom(fmt.Errorf("append: %w: %w", store.ErrUnavailable, err))
		}
	}
	if borrowed {
		return failed("append", h.storeMessages(ctx))
	}
	return nil
}

// send keeps a message, which has its ID, for the commit.
func (w *work) send(one store.Message, wasSealed bool) (err error) {
	doc := messageDoc{MessageID: one.ID, Topic: one.Topic, Key: one.Key}
	if doc.Content, err = w.s.contentOf(doc.row(), one.Headers, one.Payload, wasSealed); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent = append(w.sent, pending{doc, one.Delay, one.LockKey, w.s.isOrdered(one)})
	return nil
}

// storeMessages inserts the messages of a transaction, after it has locked their keys.
func (w *work) storeMessages(ctx context.Context) error {
	if len(w.sent) == 0 {
		return nil
	}
	s, scope, now := w.s, w.scope, w.s.clock.Now()
	var waiting []outboxDoc
	var delayed []delayedDoc
	for _, one := range w.sent {
		if one.At = instantOf(now); one.delay > 0 {
			delayed = append(delayed, delayedDoc{bson.NewObjectID(), text(scope), instantOf(now.Add(one.delay)), one.messageDoc})
		} else {
			waiting = append(waiting, outboxDoc{ID: bson.NewObjectID(), Scope: text(scope), Bucket: one.head().Bucket(), Message: one.messageDoc})
		}
	}
	err := w.lockKeys(ctx, w.keysToLock(ctx))
	if isConflict(err) {
		s.contests.remember(w)
		err = w.withWayOut(err)
	}
	if err == nil && len(waiting) > 0 {
		_, err = s.c.outbox.InsertMany(ctx, waiting)
	}
	if err == nil && len(delayed) > 0 {
		_, err = s.c.delayed.InsertMany(ctx, delayed)
	}
	return err
}

// Appended returns a channel that is signalled when a handler's messages are committed; see [store.Outbox].
func (s *Store) Appended() (rung <-chan struct{}, stop func()) { return s.appended.Listen() }

// Cancel removes delayed messages in the transaction of ctx; see [store.Canceler]. Instead of waiting for another
// transaction, it fails with [store.ErrConflict].
func (s *Store) Cancel(ctx context.Context, which store.Delayed) (canceled int, err error) {
	h, _, err := s.joined(ctx)
	if err != nil {
		return 0, err
	}
	if err := which.Validate(); err != nil {
		return 0, fmt.Errorf("cancel delayed messages: %w", err)
	}
	if canceled, err = h.cancelStored(h.in(ctx), which); err != nil {
		return 0, h.doom(h.blamed("cancel delayed messages", err))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	before := len(h.sent)
	h.sent = slices.DeleteFunc(h.sent, func(one pending) bool {
		head := one.head()
		head.Delay = one.delay
		return which.Selects(head)
	})
	canceled += before - len(h.sent)
	h.ids.Repeats = h.ids.Repeats || canceled > 0
	return canceled, nil
}

func (w *work) cancelStored(ctx context.Context, which store.Delayed) (int, error) {
	selected := m{"topic": which.Topic}
	if which.Key != "" {
		selected["key"] = which.Key
	}
	if which.ID != "" {
		selected["message_id"] = in([]string{which.ID, dedup.CopyMessageID(which.ID, which.Topic)})
	}
	heads := options.Find().SetProjection(m{"scope": 1})
	var committed []delayedDoc
	err := w.s.outside(ctx, func(ctx context.Context) (err error) {
		committed, err = findAll[delayedDoc](ctx, w.s.c.delayed, selected, heads)
		return err
	})
	if err != nil {
		return 0, err
	}
	seen, err := findAll[delayedDoc](ctx, w.s.c.delayed, selected, heads)
	if err != nil {
		return 0, err
	}
	if w.canceled == nil {
		w.canceled = make(map[bson.ObjectID]bool)
	}
	for _, one := range seen {
		w.canceled[one.ID] = true
	}
	// A transaction of the program's own may have canceled them in an earlier call, of which the store knows nothing.
	if len(w.members) > 0 && slices.ContainsFunc(committed, func(one delayedDoc) bool { return !w.canceled[one.ID] }) {
		return 0, fmt.Errorf("%w: a delayed message was stored after this transaction began", store.ErrConflict)
	}
	return len(seen), only(deleteEach(ctx, w.s.c.delayed, rules.Mapped(seen, delayedDoc.key)))
}

func (d delayedDoc) key() m { return m{"_id": d.ID, "scope": d.Scope} }

// moveBytes bounds the payloads that one transaction moves.
const moveBytes = 8 << 20

// MoveDue moves delayed messages that are due into the outbox; see [store.Outbox].
func (s *Store) MoveDue(ctx context.Context, limit int) (moved int, err error) {
	if limit < 1 {
		return 0, fmt.Errorf("move delayed messages: limit: %d is less than 1", limit)
	}
	err = s.do(ctx, "move delayed messages", func(ctx context.Context) error {
		var due []delayedDoc
		size := 0
		err := findEach(ctx, s.c.delayed, m{"due": m{"$lte": instantOf(s.clock.Now())}}, sorted("due", "_id").SetLimit(int64(limit)), func(one delayedDoc) bool {
			due, size = append(due, one), size+len(one.Message.Content.Payload)
			return size < moveBytes
		})
		if err != nil {
			return err
		}
		done, err := exceptLocked(ctx, s, due, s.move)
		if moved = len(done); errors.Is(err, errOtherMover) {
			return nil
		}
		return err
	})
	return moved, err
}

var errOtherMover = errors.New("another relay moves them")

// move leaves all to another relay that is moving, which would otherwise be overtaken.
func (s *Store) move(ctx context.Context, w *work, due []delayedDoc) ([]delayedDoc, error) {
	if _, err := s.lock(ctx, digest("mover")); isConflict(err) {
		return nil, errOtherMover
	} else if err != nil {
		return nil, err
	}
	deleted, err := deleteEach(ctx, s.c.delayed, rules.Mapped(due, delayedDoc.key))
	if err == nil && deleted < int64(len(due)) { // some were moved or canceled since they were read
		err = store.ErrConflict
	}
	w.scope, w.sent = string(due[0].Scope), rules.Mapped(due, func(one delayedDoc) pending { return pending{messageDoc: one.Message} })
	return due, err
}
