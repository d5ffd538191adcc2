package mongodb

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// deferredDoc is a message in its lane. Whatever adds or removes one locks the lane.
type deferredDoc struct {
	ID        id      `bson:"_id"`
	Lane      id      `bson:"lane"`
	N         int64   `bson:"n"`
	Consumer  string  `bson:"consumer"`
	Claim     id      `bson:"claim,omitempty"`
	Topic     text    `bson:"topic"`
	MessageID text    `bson:"message_id"`
	Content   content `bson:"content"`
	Broker    string  `bson:"broker,omitempty"`
	Place     []byte  `bson:"place,omitempty"`
	Stamp     instant `bson:"stamp,omitempty"`
	At        instant `bson:"at"`
	// Due is there only in the first of a lane, unless that holds the lane for Letter.
	Due      instant `bson:"due,omitempty"`
	Letter   id      `bson:"letter,omitempty"`
	Lease    id      `bson:"lease,omitempty"`
	Redriven bool    `bson:"redriven,omitempty"`
}

// lockLane returns the first message of the lane, or nil.
func (w *work) lockLane(ctx context.Context, lane id) (*deferredDoc, error) {
	w.movesLanes = true
	if _, err := w.s.lock(ctx, lane); err != nil {
		return nil, err
	}
	return w.s.endOfLane(ctx, lane, "n")
}

func (s *Store) endOfLane(ctx context.Context, lane id, order string) (*deferredDoc, error) {
	return findOne[deferredDoc](ctx, s.c.deferred, m{"lane": lane}, options.FindOne().SetSort(by(order)).SetProjection(withoutContent))
}

// put appends a message to its lane unless it is there, and returns the lane's first.
func (w *work) put(ctx context.Context, message store.Deferred, delay time.Duration, wasSealed bool) (first deferredDoc, err error) {
	s, now := w.s, w.s.clock.Now()
	doc := deferredDoc{
		ID: message.ID, Lane: message.Lane, Consumer: message.Consumer.Name, Claim: id(message.ClaimID), Topic: text(message.Topic),
		Broker: message.Broker, Place: message.Place, Stamp: instantOf(message.Stamp), At: instantOf(now),
	}
	head, err := w.lockLane(ctx, doc.Lane)
	if err != nil {
		return first, err
	}
	if head == nil {
		doc.Due, head = instantOf(now.Add(delay)), &doc
	} else {
		last, err := s.endOfLane(ctx, doc.Lane, "-n")
		if err != nil {
			return first, err
		}
		doc.N = last.N + 1
	}
	if there, err := countUpTo(ctx, s.c.deferred, m{"_id": doc.ID}, 1); err != nil || there > 0 {
		return *head, err
	}
	if doc.Content, err = s.contentOf(seal.Deferred(doc.ID), message.Metadata, message.Payload, wasSealed); err != nil {
		return first, err
	}
	doc.MessageID, doc.Content.MessageID = brief(message.MessageID)
	if doc.Content, err = s.split(ctx, doc.ID, doc.Content); err != nil {
		return first, err
	}
	return *head, only(s.c.deferred.InsertOne(ctx, doc))
}

// Defer stores a message at the end of its lane; see [store.Deferring].
func (s *Store) Defer(ctx context.Context, message store.Deferred, delay time.Duration) (first bool, err error) {
	return s.deferAll(ctx, []store.Deferred{message}, delay)
}

// DeferAll stores messages in one transaction; see [store.BatchDeferring].
func (s *Store) DeferAll(ctx context.Context, messages []store.Deferred) (due bool, err error) {
	return s.deferAll(ctx, messages, 0)
}

func (s *Store) deferAll(ctx context.Context, messages []store.Deferred, delay time.Duration) (due bool, err error) {
	for _, message := range messages {
		if err := message.Validate(); err != nil {
			return false, fmt.Errorf("defer message: %w", err)
		}
		if err := s.register(ctx, message.Consumer); err != nil {
			return false, err
		}
	}
	err = s.transact(ctx, "defer message", func(ctx context.Context, w *work) error {
		due = false
		for _, message := range messages {
			head, err := w.put(ctx, message, delay, false)
			if err != nil {
				return err
			}
			due = due || head.ID == message.ID && head.Letter.IsZero()
		}
		return nil
	})
	return due && err == nil, err
}

// hold makes the message of a letter hold its lane.
func (w *work) hold(ctx context.Context, message store.Deferred, letter id) error {
	if _, err := w.put(ctx, message, 0, false); err != nil {
		return err
	}
	return only(w.s.c.deferred.UpdateOne(ctx, m{"_id": id(message.ID)}, m{"$set": m{"letter": letter}, "$unset": m{"due": "", "lease": ""}}))
}

// removeDeferred deletes the messages that match, and makes the next of their lanes due.
func (w *work) removeDeferred(ctx context.Context, filter m) (removed []deferredDoc, err error) {
	s := w.s
	removed, err = findAll[deferredDoc](ctx, s.c.deferred, filter, options.Find().SetProjection(withoutContent))
	for i := 0; i < len(removed) && err == nil; i++ {
		one := removed[i]
		if _, err = s.c.deferred.DeleteOne(ctx, m{"_id": one.ID}); err == nil {
			err = s.deleteParts(ctx, one.ID, one.Content)
		}
		if err == nil {
			err = w.moveLaneOn(ctx, one.Lane)
		}
	}
	return removed, err
}

// moveLaneOn makes the first of a lane due, unless it is already or holds the lane.
func (w *work) moveLaneOn(ctx context.Context, lane id) error {
	first, err := w.lockLane(ctx, lane)
	if first == nil || first.Due != 0 || !first.Letter.IsZero() {
		return err
	}
	return only(w.s.c.deferred.UpdateOne(ctx, m{"_id": first.ID}, m{"$set": m{"due": instantOf(w.s.clock.Now())}}))
}

// redriveDeferred gives a letter to its own consumer: by the messages that hold lanes for it, if there are any.
func (w *work) redriveDeferred(ctx context.Context, letter store.StoredLetter, holds []deferredDoc, wasSealed bool) error {
	if len(holds) == 0 {
		message := letter.AsDeferred()
		if _, err := w.put(ctx, message, 0, wasSealed); err != nil {
			return err
		}
		holds = []deferredDoc{{ID: message.ID, Lane: message.Lane}}
	}
	again := m{"$set": m{"redriven": true, "at": instantOf(w.s.clock.Now())}, "$unset": m{"letter": "", "lease": "", "stamp": "", "due": ""}}
	for _, one := range holds {
		if _, err := w.s.c.deferred.UpdateOne(ctx, m{"_id": one.ID}, again); err != nil {
			return err
		}
		if err := w.moveLaneOn(ctx, one.Lane); err != nil {
			return err
		}
	}
	return nil
}

// TakeDeferred takes messages that are due; see [store.Deferring].
func (s *Store) TakeDeferred(ctx context.Context, of store.Retrier, limit int, lease time.Duration) (taken []store.Due, next time.Duration, err error) {
	if limit < 1 || lease <= 0 {
		return nil, 0, fmt.Errorf("take deferred messages: limit, lease: %d, %v: one is not positive", limit, lease)
	}
	next = lease
	err = s.do(ctx, "take deferred messages", func(ctx context.Context) error {
		own := m{"consumer": of.Consumer.Name, "topic": text(of.Topic), "due": m{"$gt": 0}}
		var due []id
		now := s.clock.Now()
		err := findEach(ctx, s.c.deferred, own, sorted("due").SetLimit(int64(limit)+1).SetProjection(m{"due": 1}), func(one deferredDoc) bool {
			if wait := one.Due.time().Sub(now); wait > 0 || len(due) == limit {
				next = min(max(wait, 0), lease)
				return false
			}
			due = append(due, one.ID)
			return true
		})
		if err != nil || len(due) == 0 {
			return err
		}
		taken, err = s.leaseDeferred(ctx, of.Consumer, due, lease)
		return err
	})
	return taken, next, err
}

func (s *Store) leaseDeferred(ctx context.Context, consumer store.Consumer, due []id, lease time.Duration) ([]store.Due, error) {
	distrusted, err := s.Distrusted(ctx, consumer)
	if err != nil {
		return nil, err
	}
	return exceptLocked(ctx, s, due, func(ctx context.Context, _ *work, some []id) (taken []store.Due, err error) {
		now := s.clock.Now()
		docs, err := findAll[deferredDoc](ctx, s.c.deferred, m{"_id": in(some), "due": m{"$lte": instantOf(now)}}, sorted("due"))
		var leases []mongo.WriteModel
		for i := 0; i < len(docs) && err == nil; i++ {
			var one store.Due
			one, err = s.dueOf(ctx, docs[i], consumer)
			if one.Stamp.IsZero() && distrusted.After(one.At) {
				one.Stamp = one.At
			}
			_, _ = rand.Read(one.Lease[:]) // never fails
			taken = append(taken, one)
			leases = append(leases, updateOf(m{"_id": docs[i].ID}, m{"$set": m{"lease": id(one.Lease), "due": instantOf(now.Add(lease))}}))
		}
		if err != nil {
			return nil, err
		}
		return taken, only(writeAll(ctx, s.c.deferred, leases))
	})
}

func (s *Store) dueOf(ctx context.Context, d deferredDoc, consumer store.Consumer) (store.Due, error) {
	one := store.Due{At: d.At.time(), Again: !d.Lease.IsZero(), Redriven: d.Redriven, Deferred: store.Deferred{
		ID: d.ID, Lane: d.Lane, Consumer: consumer, ClaimID: dedup.ClaimID(d.Claim), Topic: string(d.Topic),
		Broker: d.Broker, Place: d.Place, Stamp: d.Stamp.time(),
	}}
	whole, err := s.join(ctx, d.ID, d.Content)
	one.MessageID = string(cmp.Or(whole.MessageID, d.MessageID))
	one.Metadata, one.Payload, one.Unreadable = s.reveal(seal.Deferred(d.ID), whole)
	return one, err
}

func leasedAs(message store.Due) m { return m{"_id": id(message.ID), "lease": id(message.Lease)} }

// ReturnDeferred makes a message due again later; see [store.Deferring].
func (s *Store) ReturnDeferred(ctx context.Context, message store.Due, delay time.Duration) error {
	return s.do(ctx, "return deferred message", func(ctx context.Context) error {
		if err := s.amend(ctx, message); err != nil {
			return err
		}
		return only(s.c.deferred.UpdateOne(ctx, leasedAs(message), m{"$set": m{"due": instantOf(s.clock.Now().Add(delay))}, "$unset": m{"lease": ""}}))
	})
}

// amend stores new metadata, unless the message is in parts, or its encryption would change.
func (s *Store) amend(ctx context.Context, message store.Due) error {
	if !message.Amended {
		return nil
	}
	amended, err := s.contentOf(seal.Deferred(message.ID), message.Metadata, message.Payload, false)
	if err != nil {
		return err
	}
	filter := leasedAs(message)
	filter["content.in_parts"], filter["content.sealed"] = m{"$exists": false}, m{"$exists": amended.Sealed}
	_, amended.MessageID = brief(message.MessageID)
	return only(s.c.deferred.UpdateOne(ctx, filter, m{"$set": m{"content": amended}}))
}

// FinishDeferred deletes a message; see [store.Deferring].
func (s *Store) FinishDeferred(ctx context.Context, message store.Due) error {
	return s.transact(ctx, "finish deferred message", func(ctx context.Context, w *work) error {
		return only(w.removeDeferred(ctx, leasedAs(message)))
	})
}

// retrierDoc says when a process has last tended the deferred messages of a topic.
type retrierDoc struct {
	Consumer string  `bson:"consumer"`
	Topic    text    `bson:"topic"`
	At       instant `bson:"at"`
}

func retrierID(consumer, topic string) m { return m{"_id": digest(consumer, topic)} }

// TendDeferred notes a retrier, frees lanes and counts; see [store.Deferring].
func (s *Store) TendDeferred(ctx context.Context, of store.Retrier, every time.Duration, most int) (count int, err error) {
	if err := s.register(ctx, of.Consumer); err != nil {
		return 0, err
	}
	err = s.do(ctx, "tend deferred messages", func(ctx context.Context) error {
		now, own := s.clock.Now(), retrierID(of.Consumer.Name, of.Topic)
		last, err := findOne[retrierDoc](ctx, s.c.retriers, own)
		if err == nil && (last == nil || now.Sub(last.At.time()).Abs() >= every) {
			if _, err = s.c.retriers.UpdateOne(ctx, own, m{"$set": retrierDoc{of.Consumer.Name, text(of.Topic), instantOf(now)}}, upsert()); err == nil {
				err = s.freeLanes(ctx, of)
			}
		}
		if err != nil || most < 1 {
			return err
		}
		counted, err := countUpTo(ctx, s.c.deferred, m{"consumer": of.Consumer.Name}, 1)
		if counted > 0 { // the index of the consumer also has the messages without a claim
			counted, err = s.c.deferred.CountDocuments(ctx, m{"consumer": of.Consumer.Name, "claim": exists},
				options.Count().SetLimit(int64(most)).SetHint(by("claim")))
		}
		count = int(counted)
		return err
	})
	return count, err
}

// freeLanes deletes the messages that hold a lane for an unknown outcome which has been resolved since.
func (s *Store) freeLanes(ctx context.Context, of store.Retrier) error {
	holding, err := findAll[deferredDoc](ctx, s.c.deferred, m{"letter": exists, "consumer": of.Consumer.Name, "topic": text(of.Topic)},
		options.Find().SetProjection(m{"letter": 1, "claim": 1}).SetHint(by("letter")))
	if err != nil {
		return err
	}
	for some := range slices.Chunk(holding, rules.MaxListed) {
		unknown, err := present(ctx, s.c.letters, "_id", rules.Mapped(some, func(one deferredDoc) id { return one.Letter }), m{"class": dedup.ClassIndeterminate})
		if err != nil {
			return err
		}
		resolved, err := present(ctx, s.c.records, "_id", rules.Mapped(some, func(one deferredDoc) id { return one.Claim }), m{"open": flag(false)})
		if err != nil {
			return err
		}
		freed := slices.DeleteFunc(some, func(one deferredDoc) bool { return !unknown[one.Letter] || !resolved[one.Claim] })
		_, err = exceptLocked(ctx, s, freed, func(ctx context.Context, w *work, freed []deferredDoc) ([]deferredDoc, error) {
			return w.removeDeferred(ctx, m{"$or": rules.Mapped(freed, func(one deferredDoc) m { return m{"_id": one.ID, "letter": one.Letter} })})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isTended reports whether a consumer still retries the deferred messages of a topic.
func (s *Store) isTended(ctx context.Context, consumer store.Consumer, topic string) (bool, error) {
	retrier, err := findOne[retrierDoc](ctx, s.c.retriers, retrierID(consumer.Name, topic))
	if retrier == nil {
		return false, err
	}
	var reported time.Time
	last, err := s.lastReport(ctx, consumer)
	if last != nil {
		reported = last.At
	}
	return rules.StillTended(retrier.At.time(), reported), err
}
