package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// The store has no TTL index, which would delete what a backlog, a dead letter or a saga still needs.

const (
	// sweepLease is how long a part waits for a sweeper that has died. Two that overlap do no harm.
	sweepLease = time.Minute
	// sweptAtOnce is how many documents are checked and deleted together.
	sweptAtOnce = 1000
)

// sweepDoc is the state of a part.
type sweepDoc struct {
	Part    store.SweepPart `bson:"part"`
	DoneAt  instant         `bson:"done_at"`
	Removed int64           `bson:"removed"`
}

func (s *Store) sweeps(ctx context.Context) ([]store.SweepState, error) {
	docs, err := findAll[sweepDoc](ctx, s.c.meta, m{"part": exists}, options.Find())
	return rules.Mapped(store.SweepParts(), func(part store.SweepPart) store.SweepState {
		if at := slices.IndexFunc(docs, func(doc sweepDoc) bool { return doc.Part == part }); at >= 0 {
			return store.SweepState{Part: part, DoneAt: docs[at].DoneAt.time(), Removed: docs[at].Removed}
		}
		return store.SweepState{Part: part}
	}), err
}

// sweep is one chunk of a part. It ends when it has removed order.Rows documents.
type sweep struct {
	*Store
	order store.SweepOrder
	// now is the earlier of the server's time and the sweeper's.
	now     time.Time
	removed int64
}

func (w *sweep) isFull() bool { return !w.order.Dry && w.removed >= int64(w.order.Rows) }

// Sweep deletes the next chunk of what has expired in a part; see [store.Sweeping].
func (s *Store) Sweep(ctx context.Context, order store.SweepOrder) (done store.Swept, err error) {
	if err := order.Validate(); err != nil {
		return done, fmt.Errorf("sweep: %w", err)
	}
	err = s.do(ctx, "sweep", func(ctx context.Context) error {
		s.wake()
		now, part := s.clock.Now(), m{"_id": "sweep " + order.Part}
		if !order.Dry {
			free := m{"_id": part["_id"], "until": m{"$not": m{"$gt": instantOf(now), "$lte": instantOf(now.Add(2 * sweepLease))}}}
			_, err := s.c.meta.UpdateOne(ctx, free, m{"$set": m{"part": order.Part, "until": instantOf(now.Add(sweepLease))}}, upsert())
			if done.Busy = hasCode(err, codeDuplicateKey); done.Busy {
				return nil
			} else if err != nil {
				return err
			}
		}
		w := &sweep{Store: s, order: order, now: rules.Earliest(order.Clock, now)}
		err := w.run(ctx)
		if done.Removed, done.Done = w.removed, err == nil && !w.isFull(); order.Dry {
			return err
		}
		state := m{"until": 0}
		if done.Done {
			state["done_at"] = instantOf(s.clock.Now())
		}
		return cmp.Or(err, only(s.c.meta.UpdateOne(ctx, part, m{"$set": state, "$inc": m{"removed": w.removed}})))
	})
	return done, err
}

func (w *sweep) run(ctx context.Context) error {
	consumers, reports, err := w.forget(ctx)
	if err != nil {
		return err
	}
	if w.order.Part == store.SweepAnswers {
		return w.answers(ctx)
	}
	for _, one := range consumers {
		switch w.order.Part {
		case store.SweepClaims, store.SweepDays:
			err = w.claims(ctx, one)
		case store.SweepRecords:
			err = w.records(ctx, one)
		case store.SweepSagas:
			err = w.sagas(ctx, one)
		default:
			err = w.remainsOf(ctx, one)
		}
		if err != nil {
			return err
		}
	}
	if w.order.Part == store.SweepRemains {
		return w.remains(ctx, reports)
	}
	return nil
}

// forget returns the consumers with their new cutoffs.
//
// Invariant: a cutoff is stored before any claim is deleted, and only if the retention is still the same. A consumer that has
// registered a longer one relies on it from then on.
func (w *sweep) forget(ctx context.Context) (consumers []rules.Consumer, reports rules.Reports, err error) {
	if reports, err = w.reports(ctx, m{"at": m{"$lte": instantOf(w.clock.Now().Add(time.Minute))}}); err != nil {
		return nil, nil, err
	}
	if consumers, err = w.consumers(ctx); err != nil {
		return nil, nil, err
	}
	for i, one := range consumers {
		unread, err := w.lastUnread(ctx, one.Consumer)
		if err != nil {
			return nil, nil, err
		}
		until := one.WithUnread(unread, w.now).ForgetUnder(w.order, reports, w.now)
		if !w.order.Dry && until.After(one.Forgotten) {
			same := consumerID(one.Consumer)
			same["retention"] = one.Retention
			raised, err := w.c.consumers.UpdateOne(ctx, same, m{"$max": m{"forgotten": instantOf(until)}})
			if err != nil {
				return nil, nil, err
			}
			if raised.MatchedCount == 0 {
				until = one.Forgotten
			}
		}
		// An earlier cutoff may be from a shorter retention, or from a clock that was ahead.
		if consumers[i].Forgotten = until; !until.IsZero() {
			consumers[i].Forgotten = rules.Earliest(until, w.now.Add(-one.Retention))
		}
	}
	return consumers, reports, nil
}

// lastUnread returns when a letter without a key was last stored within the retention, or zero.
func (w *sweep) lastUnread(ctx context.Context, of store.Consumer) (time.Time, error) {
	recent := m{"consumer": of.Name, "last_at": m{"$gt": instantOf(w.now.Add(-of.Retention))}, "class": dedup.ClassInvalidKey}
	found, err := findOne[letterDoc](ctx, w.c.letters, recent, options.FindOne().SetSort(by("-last_at")).SetProjection(m{"last_at": 1}))
	if found == nil {
		return time.Time{}, err
	}
	return found.LastAt.time(), err
}

// inChunks gives remove the documents that match, some at a time, until the chunk is full. It returns how many it has
// removed, or would remove.
func inChunks[T any](ctx context.Context, w *sweep, c *mongo.Collection, filter, fields m, remove func(some []T) (int64, error)) (err error) {
	var some []T
	flush := func() bool {
		var removed int64
		if len(some) > 0 {
			removed, err = remove(some)
		}
		w.removed, some = w.removed+removed, nil
		return err == nil && !w.isFull()
	}
	if w.isFull() {
		return nil
	}
	read := findEach(ctx, c, filter, options.Find().SetProjection(fields).SetBatchSize(sweptAtOnce), func(one T) bool {
		some = append(some, one)
		return len(some) < min(sweptAtOnce, w.order.Rows) || flush()
	})
	if read == nil && err == nil {
		flush()
	}
	return cmp.Or(read, err)
}

// delete deletes a document for each filter, which must also say what it was chosen for.
func (w *sweep) delete(ctx context.Context, c *mongo.Collection, filters []m) (int64, error) {
	if w.order.Dry {
		return int64(len(filters)), nil
	}
	return deleteEach(ctx, c, filters)
}

// needed returns those of the claims that have a deferred message, and those that have a dead letter.
func (w *sweep) needed(ctx context.Context, claims []id) (deferred, dead map[id]bool, err error) {
	if deferred, err = present(ctx, w.c.deferred, "claim", claims, m{}); err == nil {
		dead, err = present(ctx, w.c.letters, "claim", claims, m{})
	}
	return deferred, dead, err
}

func (w *sweep) claims(ctx context.Context, of rules.Consumer) error {
	old := m{"consumer": of.Name, "shadow": flag(of.Shadow), "at": m{"$lt": instantOf(of.Forgotten)}, "timed": flag(w.order.Part == store.SweepDays)}
	return inChunks(ctx, w, w.c.claims, old, m{"scope": 1, "at": 1, "failed": 1}, func(some []claimDoc) (int64, error) {
		deferred, dead, err := w.needed(ctx, rules.Mapped(some, func(one claimDoc) id { return one.ID }))
		if err != nil {
			return 0, err
		}
		some = slices.DeleteFunc(some, func(one claimDoc) bool { return deferred[one.ID] || one.Failed && dead[one.ID] })
		return w.delete(ctx, w.c.claims, rules.Mapped(some, func(one claimDoc) m { return m{"_id": one.ID, "scope": one.Scope, "at": one.At} }))
	})
}

// withoutLiveSaga leaves out the records that a saga may still ask for.
func (w *sweep) withoutLiveSaga(ctx context.Context, some []recordDoc) ([]recordDoc, error) {
	live, err := present(ctx, w.c.sagas, "_id", rules.Mapped(some, func(one recordDoc) id { return one.Saga }), m{"ended_at": nil})
	return slices.DeleteFunc(some, func(one recordDoc) bool { return live[one.Saga] }), err
}

func (d recordDoc) unchanged() m { return m{"_id": d.ID, "revision": d.Revision} }

func (w *sweep) records(ctx context.Context, of rules.Consumer) error {
	before := m{"$lt": instantOf(of.Forgotten)}
	old := m{"shadow": flag(of.Shadow), "$or": []m{
		{"consumer": of.Name, "completed_at": before, "expires_at": m{"$lte": instantOf(w.now.Add(-w.order.Tombstones))}},
		{"consumer": of.Name, "open": true, "locked_until": before},
	}}
	return inChunks(ctx, w, w.c.records, old, without("answer", "calls"), func(some []recordDoc) (int64, error) {
		deferred, dead, err := w.needed(ctx, rules.Mapped(some, func(one recordDoc) id { return one.ID }))
		if err == nil {
			some, err = w.withoutLiveSaga(ctx, some)
		}
		if err != nil {
			return 0, err
		}
		some = slices.DeleteFunc(some, func(one recordDoc) bool {
			return deferred[one.ID] || dead[one.ID] || !one.record().IsOver(of.Forgotten, w.order.Tombstones, w.now)
		})
		return w.delete(ctx, w.c.records, rules.Mapped(some, recordDoc.unchanged))
	})
}

func (w *sweep) answers(ctx context.Context) error {
	old := m{"answer_until": m{"$lte": instantOf(w.now)}}
	return inChunks(ctx, w, w.c.records, old, m{"revision": 1, "saga": 1, "answer.code": 1}, func(some []recordDoc) (int64, error) {
		some, err := w.withoutLiveSaga(ctx, some)
		if err != nil || w.order.Dry {
			return int64(len(some)), err
		}
		return writeAll(ctx, w.c.records, rules.Mapped(some, func(one recordDoc) mongo.WriteModel {
			omitted := answerDoc{Code: one.Answer.Code, Omitted: store.OmittedAge}
			return updateOf(one.unchanged(), m{"$set": m{"answer": omitted, "revision": rand.Int64()}, "$unset": m{"answer_until": ""}})
		}))
	})
}

func (w *sweep) sagas(ctx context.Context, of rules.Consumer) error {
	if of.Shadow {
		return nil
	}
	before := m{"$lt": instantOf(w.now.Add(-of.Retention))}
	return inChunks(ctx, w, w.c.sagas, m{"name": of.Name, "ended_at": before}, m{"_id": 1}, func(some []sagaDoc) (int64, error) {
		if w.order.Dry {
			return int64(len(some)), nil
		}
		ids := rules.Mapped(some, func(one sagaDoc) id { return one.ID })
		deleted, err := exceptLocked(ctx, w.Store, ids, func(ctx context.Context, _ *work, some []id) ([]id, error) {
			still, err := present(ctx, w.c.sagas, "_id", some, m{"ended_at": before})
			some = slices.Collect(maps.Keys(still))
			for c, filter := range map[*mongo.Collection]m{
				w.c.sagas: {"_id": in(some)}, w.c.sagaLog: {"saga": in(some)}, w.c.trail: {"claim": in(some), "about": store.AboutSaga},
			} {
				if err == nil {
					_, err = c.DeleteMany(ctx, filter)
				}
			}
			return some, err
		})
		return int64(len(deleted)), err
	})
}

// datedDoc is any document that goes by its age.
type datedDoc struct {
	ID id      `bson:"_id"`
	At instant `bson:"at"`
}

// dated deletes the old documents of an unsharded collection. If their ids are claims, those of deferred messages stay.
func (w *sweep) dated(ctx context.Context, c *mongo.Collection, filter m, before time.Time, areClaims bool) error {
	filter["at"] = m{"$lt": instantOf(before)}
	return inChunks(ctx, w, c, filter, m{"at": 1}, func(some []datedDoc) (int64, error) {
		if areClaims {
			deferred, err := present(ctx, w.c.deferred, "claim", rules.Mapped(some, func(one datedDoc) id { return one.ID }), m{})
			if err != nil {
				return 0, err
			}
			some = slices.DeleteFunc(some, func(one datedDoc) bool { return deferred[one.ID] })
		}
		return w.delete(ctx, c, rules.Mapped(some, func(one datedDoc) m { return m{"_id": one.ID, "at": one.At} }))
	})
}

func (w *sweep) remainsOf(ctx context.Context, of rules.Consumer) error {
	if of.Shadow || of.Forgotten.IsZero() {
		return nil
	}
	return errors.Join(
		w.dated(ctx, w.c.attempts, m{"consumer": of.Name}, of.Forgotten, true),
		w.dated(ctx, w.c.runs, m{"consumer": of.Name}, of.Forgotten, true),
		w.dated(ctx, w.c.deferred, m{"consumer": nil, "dropped_of": of.Name}, of.Forgotten, false),
	)
}

func (w *sweep) remains(ctx context.Context, reports rules.Reports) error {
	_, expired := reports.Split(w.now)
	return errors.Join(
		w.dated(ctx, w.c.reports, m{"_id": in(rules.Mapped(expired, func(one store.Reported) id { return reportID(one.Report) }))}, w.now.Add(-rules.ReportsKept), false),
		w.dated(ctx, w.c.scopes, m{}, w.now.Add(-time.Hour), false),
		w.dated(ctx, w.c.locks, m{}, w.now.Add(-time.Hour), false),
	)
}

// Expire deletes the next chunk of old letters or entries of the trail; see [store.Expiring]. Published messages are gone
// already.
func (s *Store) Expire(ctx context.Context, order store.ExpiryOrder) (done store.Expired, err error) {
	if err := order.Validate(); err != nil {
		return done, fmt.Errorf("expire: %w", err)
	}
	err = s.do(ctx, "expire", func(ctx context.Context) (err error) {
		w := &sweep{Store: s, order: store.SweepOrder{Rows: sweptAtOnce, Dry: order.Dry}, now: rules.Earliest(order.Clock, s.clock.Now())}
		switch before := (m{"$lt": instantOf(w.now.Add(-order.After))}); order.Part {
		case store.SweepLetters:
			err = w.letters(ctx, before, order.Drop())
		case store.SweepAudit:
			err = w.entries(ctx, before)
		}
		done = store.Expired{Swept: store.Swept{Removed: w.removed, Done: err == nil && !w.isFull()}, Next: max(order.After, time.Minute)}
		return err
	})
	return done, err
}

func (w *sweep) letters(ctx context.Context, before m, drop store.LetterOrder) error {
	return inChunks(ctx, w, w.c.letters, m{"last_at": before}, withoutContent, func(some []letterDoc) (dropped int64, err error) {
		unknown, err := present(ctx, w.c.records, "_id", rules.Mapped(some, func(one letterDoc) id { return one.Claim }), m{"failure": dedup.ClassIndeterminate})
		some = slices.DeleteFunc(some, func(one letterDoc) bool { return unknown[one.Claim] })
		if err != nil || w.order.Dry {
			return int64(len(some)), err
		}
		for _, one := range some {
			drop.Letter, drop.Until = one.ID, one.LastAt.time()
			switch err := w.DropLetter(ctx, drop); {
			case err == nil:
				dropped++
			case !errors.Is(err, store.ErrNoLetter) && !errors.Is(err, store.ErrChanged):
				return dropped, err
			}
		}
		return dropped, nil
	})
}

// entries keeps a drop as long as the claims of its time, and a saga's entries as long as the instance.
func (w *sweep) entries(ctx context.Context, before m) error {
	consumers, err := w.consumers(ctx)
	if err != nil {
		return err
	}
	kept := []m{{"about": store.AboutSaga}}
	for _, one := range consumers {
		if !one.Shadow {
			kept = append(kept, m{"about": store.AboutLetter, "verb": store.VerbDrop, "consumer": one.Name, "at": m{"$gte": instantOf(one.Forgotten)}})
		}
	}
	return inChunks(ctx, w, w.c.trail, m{"at": before, "$nor": kept}, m{"_id": 1}, func(some []trailDoc) (int64, error) {
		return w.delete(ctx, w.c.trail, rules.Mapped(some, func(one trailDoc) m { return m{"_id": one.ID} }))
	})
}
