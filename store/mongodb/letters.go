package mongodb

import (
	"cmp"
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

type letterDoc struct {
	ID        id            `bson:"_id"`
	Consumer  string        `bson:"consumer"`
	Shadow    bool          `bson:"shadow,omitempty"`
	Retention time.Duration `bson:"retention"`
	Claim     id            `bson:"claim,omitempty"`
	Scope     text          `bson:"scope,omitempty"`
	Class     dedup.Class   `bson:"class"`
	Reason    text          `bson:"reason"`
	Attempts  int           `bson:"attempts"`
	Topic     text          `bson:"topic"`
	MessageID text          `bson:"message_id"`
	Content   content       `bson:"content"`
	Seen      int           `bson:"seen"`
	FirstAt   instant       `bson:"first_at"`
	LastAt    instant       `bson:"last_at"`
}

// head returns the letter without metadata and payload, and with only the start of a long ID or topic.
func (d letterDoc) head() store.StoredLetter {
	return store.StoredLetter{ID: d.ID, Seen: d.Seen, FirstAt: d.FirstAt.time(), LastAt: d.LastAt.time(), DeadLetter: store.DeadLetter{
		Consumer: store.Consumer{Name: d.Consumer, Retention: d.Retention, Shadow: d.Shadow}, ClaimID: dedup.ClaimID(d.Claim),
		Class: d.Class, Reason: string(d.Reason), Attempts: d.Attempts, Topic: string(d.Topic), MessageID: string(d.MessageID),
	}}
}

func (s *Store) wholeLetter(ctx context.Context, d letterDoc) (store.StoredLetter, error) {
	letter := d.head()
	whole, err := s.join(ctx, d.ID, d.Content)
	letter.MessageID, letter.Topic = string(cmp.Or(whole.MessageID, d.MessageID)), string(cmp.Or(whole.Topic, d.Topic))
	letter.Metadata, letter.Payload, letter.Unreadable = s.reveal(seal.Letter(d.ID), whole)
	return letter, err
}

// Quarantine stores a dead letter without a claim; see [store.Base].
func (s *Store) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	if err := rules.CheckQuarantine(letter); err != nil {
		return err
	}
	if err := s.register(ctx, letter.Consumer); err != nil {
		return err
	}
	return s.transact(ctx, "quarantine", func(ctx context.Context, w *work) error { return w.storeLetter(ctx, letter) })
}

// storeLetter stores a letter once and counts it after that.
func (w *work) storeLetter(ctx context.Context, letter store.DeadLetter) error {
	s, now := w.s, instantOf(w.s.clock.Now())
	doc := letterDoc{
		ID: letter.ID(), Consumer: letter.Consumer.Name, Shadow: letter.Consumer.Shadow, Retention: letter.Consumer.Retention, Claim: id(letter.ClaimID),
		Scope: text(letter.Scope), Class: letter.Class, Reason: text(rules.Cut(letter.Reason)), Attempts: letter.Attempts,
		Seen: 1, FirstAt: now, LastAt: now,
	}
	if letter.Holds != nil {
		if err := w.hold(ctx, *letter.Holds, doc.ID); err != nil {
			return err
		}
	}
	again, err := s.c.letters.UpdateOne(ctx, m{"_id": doc.ID}, m{"$inc": m{"seen": 1}, "$set": m{"last_at": now}})
	if err != nil || again.MatchedCount > 0 {
		return err
	}
	if doc.Content, err = s.contentOf(seal.Letter(doc.ID), letter.Metadata, letter.Payload, false); err != nil {
		return err
	}
	doc.MessageID, doc.Content.MessageID = brief(letter.MessageID)
	doc.Topic, doc.Content.Topic = brief(letter.Topic)
	if doc.Content, err = s.split(ctx, doc.ID, doc.Content); err != nil {
		return err
	}
	return only(s.c.letters.InsertOne(ctx, doc))
}

// Letters returns dead letters, newest first; see [store.DeadLetters].
func (s *Store) Letters(ctx context.Context, consumer string, limit int) (letters []store.StoredLetter, err error) {
	if err := rules.CheckLimit("list dead letters", limit); err != nil {
		return nil, err
	}
	err = s.do(ctx, "list dead letters", func(ctx context.Context) error {
		docs, err := findAll[letterDoc](ctx, s.c.letters, m{"consumer": consumer}, sorted("-last_at", "_id").SetLimit(int64(limit)))
		letters = make([]store.StoredLetter, len(docs))
		for i := 0; i < len(docs) && err == nil; i++ {
			letters[i], err = s.wholeLetter(ctx, docs[i])
		}
		return err
	})
	return letters, err
}

// ListLetters returns dead letters without metadata and payload; see [store.Repairs].
func (s *Store) ListLetters(ctx context.Context, which store.LetterQuery, limit int) (letters []store.StoredLetter, err error) {
	if err := rules.CheckLimit("list dead letters", limit); err != nil {
		return nil, err
	}
	topic, _ := brief(which.Topic)
	filter := matching(m{"consumer": which.Consumer, "class": which.Class, "topic": topic, "claim": id(which.ClaimID)})
	if before := instantOf(which.Before); before != 0 {
		filter["last_at"], filter["$or"] = m{"$lte": before}, []m{{"last_at": m{"$lt": before}}, {"_id": m{"$gt": id(which.BeforeID)}}}
	}
	err = s.do(ctx, "list dead letters", func(ctx context.Context) error {
		docs, err := findAll[letterDoc](ctx, s.c.letters, filter, sorted("-last_at", "_id").SetLimit(int64(limit)).SetProjection(withoutContent))
		letters = rules.Mapped(docs, letterDoc.head)
		return err
	})
	return letters, err
}

// FindLetter returns a dead letter; see [store.Repairs].
func (s *Store) FindLetter(ctx context.Context, letterID [16]byte) (letter store.StoredLetter, err error) {
	err = s.do(ctx, "find dead letter", func(ctx context.Context) error {
		doc, err := s.loadLetter(ctx, letterID)
		if err == nil {
			letter, err = s.wholeLetter(ctx, doc)
		}
		return err
	})
	return letter, err
}

func (s *Store) loadLetter(ctx context.Context, letter id) (letterDoc, error) {
	doc, err := findOne[letterDoc](ctx, s.c.letters, m{"_id": letter})
	if doc == nil {
		return letterDoc{}, cmp.Or(err, store.ErrNoLetter)
	}
	return *doc, nil
}

// DropLetter removes a letter; see [store.Repairs].
func (s *Store) DropLetter(ctx context.Context, order store.LetterOrder) error {
	if err := rules.CheckAuthor("drop dead letter", order.Who, order.Why); err != nil {
		return err
	}
	return s.transact(ctx, "drop dead letter", func(ctx context.Context, w *work) error {
		doc, err := s.loadLetter(ctx, order.Letter)
		if err != nil {
			return err
		}
		known, err := s.intentOf(ctx, doc)
		if err != nil {
			return err
		}
		letter, inFlight := doc.head(), false
		if rules.Conditional(order) {
			inFlight, err = s.isInFlight(ctx, doc, known)
		}
		if err == nil && order.Expect != "" && letter.ClaimID.IsZero() { // its forecast needs the metadata
			letter, err = s.wholeLetter(ctx, doc)
		}
		if err != nil {
			return err
		}
		if err := rules.MayDrop(order, letter, known.Standing, inFlight); err != nil {
			return err
		}
		return w.dropLetter(ctx, doc, order, store.VerbDrop)
	})
}

// dropLetter removes a letter with the messages that hold lanes for it, and records that.
func (w *work) dropLetter(ctx context.Context, doc letterDoc, order store.LetterOrder, verb string) error {
	s := w.s
	if _, err := s.c.letters.DeleteOne(ctx, m{"_id": doc.ID}); err != nil {
		return err
	}
	if err := s.deleteParts(ctx, doc.ID, doc.Content); err != nil {
		return err
	}
	if _, err := w.removeDeferred(ctx, m{"letter": doc.ID}); err != nil {
		return err
	}
	return s.note(ctx, trailDoc{About: store.AboutLetter, Consumer: doc.Consumer, Claim: doc.Claim, Letter: doc.ID, Verb: verb, Who: order.Who, Why: order.Why})
}

// Dropped returns when a letter was last dropped; see [store.Drops].
func (s *Store) Dropped(ctx context.Context, letter [16]byte) (at time.Time, err error) {
	err = s.do(ctx, "look for drop", func(ctx context.Context) error {
		last, err := findOne[trailDoc](ctx, s.c.trail, m{"letter": id(letter), "verb": store.VerbDrop}, options.FindOne().SetSort(by("-at")))
		if last != nil {
			at = last.At.time()
		}
		return err
	})
	return at, err
}
