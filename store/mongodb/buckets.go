package mongodb

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// bucketDoc is a bucket's lease and cursor.
type bucketDoc struct {
	Bucket  int     `bson:"_id"`
	Relay   id      `bson:"relay"`
	Epoch   int64   `bson:"epoch"`
	Until   instant `bson:"until"`
	Prev    string  `bson:"prev"`
	Cur     string  `bson:"cur"`
	Last    int64   `bson:"last"`
	High    int64   `bson:"high"`
	Mark    text    `bson:"mark"`
	Ahead   int     `bson:"ahead"`
	SavedAt instant `bson:"saved_at"`
	// Passed are the messages of the last page. They are published or parked, and perhaps not deleted yet.
	Passed []rowKey `bson:"passed"`
	// Places counts the messages that were ever parked.
	Places int64 `bson:"places"`
}

func (d bucketDoc) isFree(now time.Time) bool { return d.Relay.IsZero() || d.Until.time().Before(now) }

func (d bucketDoc) leased(now time.Time) store.LeasedBucket {
	cursor := store.Cursor{
		Bucket: d.Bucket, Relay: store.RelayID(d.Relay), Epoch: d.Epoch,
		Prev: d.Prev, Cur: d.Cur, Last: d.Last, High: d.High, Mark: string(d.Mark), Ahead: d.Ahead,
	}
	if !cursor.Between() { // late messages may have come in front of the published ones
		cursor.Ahead = store.UnknownAhead
	}
	return store.LeasedBucket{Cursor: cursor, SavedAgo: d.SavedAt.age(now)}
}

type relayDoc struct {
	ID    id      `bson:"_id"`
	Until instant `bson:"until"`
}

func fenceOf(cursor store.Cursor) m {
	return m{"_id": cursor.Bucket, "relay": id(cursor.Relay), "epoch": cursor.Epoch}
}

func (s *Store) fieldsOf(cursor store.Cursor) m {
	fields := m{"prev": cursor.Prev, "cur": cursor.Cur, "last": cursor.Last, "high": cursor.High, "mark": text(cursor.Mark), "ahead": cursor.Ahead}
	if cursor.Ahead >= 0 {
		fields["saved_at"] = instantOf(s.clock.Now())
	}
	return fields
}

// saving returns the update that stores a cursor with the messages that it has passed.
func (s *Store) saving(cursor store.Cursor, passed []rowKey) m {
	fields := s.fieldsOf(cursor)
	if len(passed) > 0 {
		fields["passed"] = passed
	}
	return m{"$set": fields, "$inc": m{"saves": 1}}
}

// forRelays keeps the field of the store unexported.
type forRelays = rules.Rounds

// saveRound is Save for cursors of different buckets, with one request for them and one for their messages. It returns the buckets whose lease is lost.
func (s *Store) saveRound(ctx context.Context, cursors []store.Cursor) (lost []int, err error) {
	passed, writes := make([][]rowKey, len(cursors)), make([]mongo.WriteModel, len(cursors))
	for i, cursor := range cursors {
		passed[i] = s.pages.PassedBy(cursor)
		writes[i] = updateOf(fenceOf(cursor), s.saving(cursor, passed[i]))
	}
	allHeld := false
	err = s.do(ctx, "save cursor", func(ctx context.Context) error {
		held, err := writeAll(ctx, s.c.buckets, writes)
		if allHeld = held == int64(len(cursors)); !allHeld {
			return err
		}
		return s.deleteRows(ctx, slices.Concat(passed...))
	})
	for i, cursor := range cursors {
		if err == nil && !allHeld { // only a single write says whose lease is lost
			if err = s.Save(ctx, cursor); errors.Is(err, store.ErrLeaseLost) {
				lost, err = append(lost, cursor.Bucket), nil
			}
		} else if len(passed[i]) > 0 {
			s.pages.Saved(cursor, err)
		}
	}
	return lost, err
}

// Save stores a cursor, and deletes the messages that it has passed; see [store.Outbox]. It uses no transaction, which a
// relay that died would leave on the bucket.
func (s *Store) Save(ctx context.Context, cursor store.Cursor) error {
	return s.save(ctx, "save cursor", cursor, nil)
}

// save runs more, unless it is nil, in one transaction with the cursor. It is given the bucket as it was.
func (s *Store) save(ctx context.Context, doing string, cursor store.Cursor, more func(ctx context.Context, was bucketDoc, passes bool) error) (err error) {
	passed := s.pages.PassedBy(cursor)
	write := func(ctx context.Context, _ *work) error {
		was, err := decoded[bucketDoc](s.c.buckets.FindOneAndUpdate(ctx, fenceOf(cursor), s.saving(cursor, passed),
			options.FindOneAndUpdate().SetProjection(m{"places": 1})))
		switch {
		case err == nil && was == nil:
			return store.ErrLeaseLost
		case err != nil || more == nil:
			return err
		}
		return more(ctx, *was, len(passed) > 0)
	}
	if more == nil {
		err = s.do(ctx, doing, func(ctx context.Context) error { return write(ctx, nil) })
	} else {
		err = s.transact(ctx, doing, write)
	}
	if len(passed) == 0 {
		return err
	}
	if err == nil {
		err = s.do(ctx, doing, func(ctx context.Context) error { return s.deleteRows(ctx, passed) })
	}
	s.pages.Saved(cursor, err)
	return err
}

// Lease renews what a relay holds and takes its share; see [store.Outbox]. Each bucket changes atomically, but not all
// of them together.
func (s *Store) Lease(ctx context.Context, request store.LeaseRequest) (lease store.Lease, err error) {
	if err := rules.CheckLease(request); err != nil {
		return lease, err
	}
	err = s.do(ctx, "lease buckets", func(ctx context.Context) (err error) {
		s.wake()
		until := instantOf(s.clock.Now().Add(request.For))
		lease.Origin = s.server.Load().origin
		if lease.Share, err = s.enlist(ctx, request.Relay, until); err != nil {
			return err
		}
		if lease.Buckets, err = s.holdShare(ctx, request, lease.Share, until); err != nil || len(request.Unparked) == 0 {
			return err
		}
		var parked []int
		err = distinct(ctx, s.c.parked, "bucket", m{"bucket": in(request.Unparked), "released": flag(false)}, &parked)
		lease.Unparked = slices.DeleteFunc(slices.Clone(request.Unparked), func(bucket int) bool { return slices.Contains(parked, bucket) })
		return err
	})
	return lease, err
}

// enlist registers a relay, forgets those that have been silent for long, and returns its share.
func (s *Store) enlist(ctx context.Context, relay store.RelayID, until instant) (share int, err error) {
	now := s.clock.Now()
	_, err = writeAll(ctx, s.c.relays, []mongo.WriteModel{updateOf(m{"_id": id(relay)}, m{"$set": m{"until": until}}).SetUpsert(true)})
	if err != nil {
		return 0, err
	}
	var others []store.RelayID
	var gone []m
	err = findEach(ctx, s.c.relays, m{"_id": m{"$ne": id(relay)}}, options.Find(), func(one relayDoc) bool {
		if one.Until.time().After(now) {
			others = append(others, store.RelayID(one.ID))
		} else if one.Until.age(now) > time.Hour {
			gone = append(gone, m{"_id": one.ID, "until": one.Until})
		}
		return true
	})
	if err == nil {
		_, err = deleteEach(ctx, s.c.relays, gone)
	}
	return rules.Share(relay, others), err
}

func (s *Store) holdShare(ctx context.Context, request store.LeaseRequest, share int, until instant) (held []store.LeasedBucket, err error) {
	relay, how := id(request.Relay), sorted("_id").SetProjection(without("passed"))
	all, err := findAll[bucketDoc](ctx, s.c.buckets, m{}, how)
	if err = cmp.Or(err, s.vetBuckets(len(all))); err != nil {
		return nil, err
	}
	writes := rules.Mapped(request.Idle, func(cursor store.Cursor) mongo.WriteModel {
		return updateOf(fenceOf(cursor), m{"$set": s.fieldsOf(cursor)})
	})
	renew, take := m{"$set": m{"until": until}}, m{"$set": m{"until": until, "relay": relay}, "$inc": m{"epoch": int64(1)}}
	if request.Fresh {
		renew = take
	}
	for _, one := range all {
		if one.Relay == relay {
			share, writes = share-1, append(writes, updateOf(m{"_id": one.Bucket, "relay": relay}, renew))
		}
	}
	now := s.clock.Now()
	for _, one := range all {
		if one.Relay != relay && share > 0 && one.isFree(now) {
			free := m{"_id": one.Bucket, "until": m{"$not": m{"$gte": instantOf(now)}}}
			share, writes = share-1, append(writes, updateOf(free, take))
		}
	}
	if _, err := writeAll(ctx, s.c.buckets, writes); err != nil {
		return nil, err
	}
	err = findEach(ctx, s.c.buckets, m{"relay": relay, "until": m{"$gte": until}}, how, func(one bucketDoc) bool {
		s.pages.Forget(request.Relay, one.Bucket, one.Epoch)
		held = append(held, one.leased(s.clock.Now()))
		return true
	})
	return held, err
}

var unowned = m{"$unset": m{"relay": "", "until": ""}}

// Release saves a cursor and gives its bucket back; see [store.Outbox].
func (s *Store) Release(ctx context.Context, cursor store.Cursor) error {
	if err := s.Save(ctx, cursor); err != nil {
		return err
	}
	s.pages.Forget(cursor.Relay, cursor.Bucket, 0)
	return s.do(ctx, "release bucket", func(ctx context.Context) error { return only(s.c.buckets.UpdateOne(ctx, fenceOf(cursor), unowned)) })
}

// Leave releases a relay's buckets and unregisters it; see [store.Outbox].
func (s *Store) Leave(ctx context.Context, relay store.RelayID) error {
	var writes []mongo.WriteModel
	for bucket := range store.Buckets {
		s.pages.Forget(relay, bucket, 0)
		writes = append(writes, updateOf(m{"_id": bucket, "relay": id(relay)}, unowned))
	}
	return s.do(ctx, "leave", func(ctx context.Context) error {
		if _, err := writeAll(ctx, s.c.buckets, writes); err != nil {
			return err
		}
		return only(s.c.relays.DeleteOne(ctx, m{"_id": id(relay)}))
	})
}

// State returns a summary of the outbox; see [store.Operator].
//
// Invariant: the reads follow the way of a message: delayed, in a bucket, parked. One that moves meanwhile may count twice, but is not missed.
func (s *Store) State(ctx context.Context) (state store.OutboxState, err error) {
	err = s.do(ctx, "look at outbox", func(ctx context.Context) (err error) {
		if state.Delayed, err = countUpTo(ctx, s.c.delayed, m{}, countedExactly); err != nil {
			return err
		}
		all, err := findAll[bucketDoc](ctx, s.c.buckets, m{}, sorted("_id"))
		if err != nil {
			return err
		}
		for _, one := range all {
			waiting := m{"bucket": one.Bucket, "_id": m{"$not": in(rules.Mapped(one.Passed, rowKey.id))}}
			first, err := findOne[outboxDoc](ctx, s.c.outbox, waiting, options.FindOne().SetSort(by("stamp")).SetProjection(m{"at": 1}))
			if err != nil {
				return err
			}
			now := s.clock.Now()
			bucket := store.BucketState{Bucket: one.Bucket, Owned: !one.isFree(now), Epoch: one.Epoch, SavedAgo: one.SavedAt.age(now)}
			if first != nil {
				bucket.Oldest = max(first.Message.At.age(now), time.Microsecond)
			}
			state.Buckets = append(state.Buckets, bucket)
		}
		return s.countMessages(ctx, &state)
	})
	return state, err
}

// countedExactly bounds the messages of a collection that State reads. Beyond that it takes the server's estimate, which may be wrong
// during a transaction and after a crash.
const countedExactly = 1000

// countMessages completes a state that has its buckets and its first delayed messages.
func (s *Store) countMessages(ctx context.Context, state *store.OutboxState) error {
	relays, err := s.c.relays.CountDocuments(ctx, m{"until": m{"$gt": instantOf(s.clock.Now())}})
	if err != nil {
		return err
	}
	state.Relays = int(relays)
	tables, err := s.tables(ctx, s.c.outbox, s.c.parked, s.c.delayed)
	if err != nil {
		return err
	}
	for _, one := range tables {
		state.Bytes += one.Bytes
	}
	if state.Delayed == countedExactly {
		state.Delayed = max(state.Delayed, tables[2].Rows)
	}
	return s.countParked(ctx, state, tables[1].Rows)
}

// countParked counts the parked and the dead in one pass, since a message may change from either to the other.
func (s *Store) countParked(ctx context.Context, state *store.OutboxState, estimate int64) error {
	type counts struct {
		All  int64 `bson:"all"`
		Dead int64 `bson:"dead"`
	}
	found, err := aggregate[counts](ctx, s.c.parked, m{"$limit": countedExactly},
		m{"$group": m{"_id": nil, "all": m{"$sum": 1}, "dead": m{"$sum": m{"$cond": []any{"$dead", 1, 0}}}}})
	if err != nil || len(found) == 0 {
		return err
	}
	state.Parked, state.Dead = found[0].All-found[0].Dead, found[0].Dead
	if found[0].All == countedExactly {
		state.Dead, err = s.c.parked.CountDocuments(ctx, m{"dead": true})
		state.Parked = max(state.Parked, estimate-state.Dead)
	}
	return err
}
