package mongodb

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Erase erases a piece, or drops an undelivered message; see [store.Erasing].
func (s *Store) Erase(ctx context.Context, order store.ErasureOrder) (erased bool, err error) {
	if err := rules.CheckAuthor("erase", order.Who, order.Why); err != nil {
		return false, err
	}
	p, docID, err := s.locate(order.Place, order.Key)
	if err != nil || p.erase == nil || len(order.Key) == 0 {
		return false, fmt.Errorf("erase: %w", errNoPlace)
	}
	err = s.transact(ctx, "erase "+p.kind, func(ctx context.Context, w *work) (err error) {
		erased, err = p.erase(ctx, w, m{"_id": docID}, order)
		return err
	})
	return erased && err == nil, err
}

// NoteErasure records an erasure in the audit trail; see [store.Erasing].
func (s *Store) NoteErasure(ctx context.Context, who, why, summary string) error {
	return s.record(ctx, "note erasure", trailDoc{About: store.AboutErasure, Verb: store.VerbErase, Who: who, Why: why, Detail: text(rules.Cut(summary))})
}

func deleting(c *mongo.Collection) func(context.Context, *work, m, store.ErasureOrder) (bool, error) {
	return func(ctx context.Context, _ *work, own m, _ store.ErasureOrder) (bool, error) {
		result, err := c.DeleteMany(ctx, own) // in a transaction, it needs no shard key
		return err == nil && result.DeletedCount > 0, err
	}
}

// eraseFields replaces those of the texts in which the person is.
func eraseFields(c *mongo.Collection, names ...string) func(context.Context, *work, m, store.ErasureOrder) (bool, error) {
	return func(ctx context.Context, _ *work, own m, order store.ErasureOrder) (bool, error) {
		set := m{}
		for _, name := range names {
			if _, found := order.Fields[name]; found {
				set[name] = rules.Erased
			}
		}
		result, err := c.UpdateOne(ctx, own, m{"$set": set})
		return err == nil && len(set) > 0 && result.MatchedCount > 0, err
	}
}

func dropParked(ctx context.Context, w *work, own m, order store.ErasureOrder) (bool, error) {
	doc, err := decoded[parkedDoc](w.s.c.parked.FindOneAndDelete(ctx, own))
	if doc == nil {
		return false, err
	}
	// The trail is searched last, so it loses the ID and the topic too if the person is in them.
	return true, w.s.note(ctx, trailDoc{
		About: store.AboutOutbox, Verb: store.VerbDrop, Who: order.Who, Why: order.Why, Number: doc.Number, MessageID: doc.Message.MessageID, Topic: doc.Message.Topic,
	})
}

func dropLetter(ctx context.Context, w *work, own m, order store.ErasureOrder) (bool, error) {
	doc, err := findOne[letterDoc](ctx, w.s.c.letters, own, options.FindOne().SetProjection(withoutContent))
	if doc == nil {
		return false, err
	}
	mark := parked.ErasedMark(doc.ID, doc.head().ClaimID, doc.Class)
	if err := w.s.note(ctx, trailDoc{About: store.AboutLetter, Consumer: doc.Consumer, Letter: mark, Verb: store.VerbDrop, Who: order.Who, Why: order.Why}); err != nil {
		return false, err
	}
	return true, w.dropLetter(ctx, *doc, store.LetterOrder{Who: order.Who, Why: order.Why}, store.VerbDrop)
}

// dropDeferred leaves a mark in a lane named after the claim, where turnsOf finds it with the query that it makes anyway.
// Otherwise a partition that is read again would run the message, and out of its order.
func dropDeferred(ctx context.Context, w *work, own m, order store.ErasureOrder) (bool, error) {
	removed, err := w.removeDeferred(ctx, own)
	if err != nil || len(removed) == 0 {
		return false, err
	}
	s, one := w.s, removed[0]
	if !one.Claim.IsZero() {
		mark := m{"lane": one.Claim, "dropped_of": one.Consumer, "at": instantOf(s.clock.Now())}
		if _, err := s.c.deferred.UpdateOne(ctx, m{"_id": one.Claim}, m{"$set": mark}, upsert()); err != nil {
			return false, err
		}
	}
	return true, s.note(ctx, trailDoc{About: store.AboutClaim, Consumer: one.Consumer, Claim: one.Claim, Verb: store.VerbDrop, Who: order.Who, Why: order.Why})
}

func eraseSaga(ctx context.Context, w *work, own m, _ store.ErasureOrder) (bool, error) {
	own["ended_at"] = exists
	result, err := w.s.c.sagas.UpdateOne(ctx, own, m{
		"$set": m{"data": "null", "scope": rules.Erased, "key": rules.Erased}, "$unset": m{"reason": "", "headers": ""},
	})
	return err == nil && result.MatchedCount > 0, err
}

// changeErasable changes a record, unless it is gone or has to stay by now.
func changeErasable(ctx context.Context, s *Store, own m, calls bool, change func(*record) error) (bool, error) {
	doc, err := findOne[recordDoc](ctx, s.c.records, own)
	if doc == nil {
		return false, err
	}
	r := doc.record()
	if stays, err := s.stayOf(ctx, r, calls); err != nil || stays != "" {
		return false, err
	}
	if err := change(r); err != nil {
		return false, err
	}
	return true, s.replaceRecord(ctx, r)
}

func eraseRecord(ctx context.Context, w *work, own m, order store.ErasureOrder) (bool, error) {
	_, inScope := order.Fields["scope"]
	_, inKey := order.Fields["idempotency_key"]
	return changeErasable(ctx, w.s, own, false, func(r *record) error {
		r.Erase(inScope || inKey)
		return nil
	})
}

func eraseCall(ctx context.Context, w *work, own m, order store.ErasureOrder) (bool, error) {
	return changeErasable(ctx, w.s, own, true, func(r *record) error {
		number, err := strconv.Atoi(order.Key[len(order.Key)-1])
		if err != nil || number < 0 || number >= len(r.calls) {
			return errNoPlace
		}
		call := &r.calls[number]
		call.Step, call.Operation = cmp.Or(order.Fields["step"], call.Step), cmp.Or(order.Fields["operation"], call.Operation)
		return nil
	})
}
