package mongodb

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Overview returns a summary of the store; see [store.Watched]. It says nothing of connections and open transactions.
func (s *Store) Overview(ctx context.Context) (view store.Overview, err error) {
	err = s.do(ctx, "look at store", func(ctx context.Context) (err error) {
		view.Now = s.clock.Now()
		c := s.c
		if view.Tables, err = s.tables(ctx, c.attempts, c.claims, c.letters, c.outbox, c.records, c.sagaLog, c.sagas); err != nil {
			return err
		}
		if view.Sweeps, err = s.sweeps(ctx); err != nil {
			return err
		}
		view.Consumers, err = s.consumerStates(ctx)
		return err
	})
	return view, err
}

// tables returns the server's estimates, summed over the shards.
func (s *Store) tables(ctx context.Context, all ...*mongo.Collection) (tables []store.TableState, err error) {
	type sizes struct {
		Rows  int64 `bson:"rows"`
		Bytes int64 `bson:"bytes"`
	}
	for _, c := range all {
		// $collStats takes no read concern but "local".
		shards, err := aggregate[sizes](apart(ctx), c.Clone(options.Collection().SetReadConcern(readconcern.Local())),
			m{"$collStats": m{"storageStats": m{}}}, m{"$project": m{"rows": "$storageStats.count", "bytes": "$storageStats.totalSize"}})
		if err != nil {
			return nil, err
		}
		table := store.TableState{Name: strings.TrimPrefix(c.Name(), prefix)}
		for _, one := range shards {
			table.Rows, table.Bytes = table.Rows+one.Rows, table.Bytes+one.Bytes
		}
		tables = append(tables, table)
	}
	return tables, nil
}

func (s *Store) consumerStates(ctx context.Context) ([]store.ConsumerState, error) {
	consumers, err := s.consumers(ctx)
	if err != nil {
		return nil, err
	}
	reports, err := s.reports(ctx, m{})
	if err != nil {
		return nil, err
	}
	states := rules.Mapped(consumers, func(one rules.Consumer) store.ConsumerState { return one.State(reports) })
	rules.SortConsumers(states)
	named := make(map[rules.Name]*store.ConsumerState)
	for i := range states {
		named[rules.NameOf(states[i].Consumer)] = &states[i]
		if err := s.countWaiting(ctx, &states[i]); err != nil {
			return nil, err
		}
	}
	now := s.clock.Now()
	open := options.Find().SetLimit(store.MaxCount).SetProjection(without("answer", "calls", "reason"))
	return states, findEach(ctx, s.c.records, m{"open": true, "released": flag(false)}, open, func(doc recordDoc) bool {
		if r := doc.record(); named[rules.NameOf(r.Consumer)] != nil {
			r.CountIn(named[rules.NameOf(r.Consumer)], now)
		}
		return true
	})
}

// countWaiting counts a consumer's letters and sagas.
func (s *Store) countWaiting(ctx context.Context, state *store.ConsumerState) (err error) {
	// first counts what matches, and returns the value of a field in the document that comes first by it.
	first := func(c *mongo.Collection, filter m, order string) (count int64, at time.Time) {
		var found []struct {
			Count int64   `bson:"count"`
			At    instant `bson:"at"`
		}
		if err != nil {
			return 0, at
		}
		cursor, asked := c.Aggregate(ctx, []m{{"$match": filter}, {"$sort": by(order)}, {"$limit": store.MaxCount},
			{"$group": m{"_id": nil, "count": m{"$sum": 1}, "at": m{"$first": "$" + strings.TrimPrefix(order, "-")}}}})
		if err = asked; err == nil {
			err = cursor.All(ctx, &found)
		}
		if len(found) == 0 {
			return 0, at
		}
		return found[0].Count, found[0].At.time()
	}
	state.Letters, state.LetterAt = first(s.c.letters, m{"consumer": state.Name, "shadow": flag(state.Shadow)}, "-last_at")
	if state.Shadow {
		return err
	}
	if state.Sagas, _ = first(s.c.sagas, m{"name": state.Name, "due": m{"$gt": 0}}, "due"); state.Sagas > 0 {
		state.Due, state.DueAt = first(s.c.sagas, m{"name": state.Name, "due": m{"$lte": instantOf(s.clock.Now())}}, "due")
	}
	state.Parked, state.ParkedAt = first(s.c.sagas, m{"name": state.Name, "parked": true}, "changed_at")
	return err
}

// Deferrals summarizes what each consumer has deferred; see [store.DeferralReader].
func (s *Store) Deferrals(ctx context.Context) (all []store.Deferrals, err error) {
	err = s.do(ctx, "count deferred messages", func(ctx context.Context) error {
		var names []string
		if err := distinct(ctx, s.c.deferred, "consumer", m{"consumer": m{"$gt": ""}}, &names); err != nil {
			return err
		}
		retriers, err := findAll[retrierDoc](ctx, s.c.retriers, m{}, options.Find())
		names = append(names, rules.Mapped(retriers, func(one retrierDoc) string { return one.Consumer })...)
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if all = append(all, store.Deferrals{Consumer: name}); err == nil {
				err = s.countDeferred(ctx, &all[len(all)-1], retriers)
			}
		}
		return err
	})
	return all, err
}

func (s *Store) countDeferred(ctx context.Context, of *store.Deferrals, retriers []retrierDoc) (err error) {
	own, now := m{"consumer": of.Consumer}, s.clock.Now()
	if of.Messages, err = countUpTo(ctx, s.c.deferred, own, store.MaxCount); err != nil || of.Messages == 0 {
		return err
	}
	oldest, err := findOne[deferredDoc](ctx, s.c.deferred, own, options.FindOne().SetSort(by("at")).SetProjection(m{"at": 1}))
	if oldest == nil {
		return err
	}
	of.Oldest = oldest.At.age(now)
	heads := options.Find().SetLimit(store.MaxCount).SetProjection(m{"lane": 1, "topic": 1, "claim": 1, "at": 1, "due": 1})
	err = findEach(ctx, s.c.deferred, m{"consumer": of.Consumer, "due": m{"$gt": 0}}, heads, func(one deferredDoc) bool {
		if of.Keys++; one.At.age(now) > of.Retrying {
			of.Retrying, of.RetryingClaim = one.At.age(now), dedup.ClaimID(one.Claim)
		}
		unretried := one.Due
		if at := slices.IndexFunc(retriers, func(by retrierDoc) bool { return by.Consumer == of.Consumer && by.Topic == one.Topic }); at >= 0 {
			unretried = max(unretried, retriers[at].At)
		}
		of.Overdue, of.Unretried = max(of.Overdue, one.Due.age(now)), max(of.Unretried, unretried.age(now))
		return true
	})
	if err != nil {
		return err
	}
	held := make(map[id]bool)
	err = findEach(ctx, s.c.deferred, m{"consumer": of.Consumer, "letter": exists}, heads.SetHint(by("letter")), func(one deferredDoc) bool {
		held[one.Lane] = true
		return true
	})
	if of.Held, of.Keys = int64(len(held)), min(of.Keys+int64(len(held)), store.MaxCount); err != nil || len(held) == 0 {
		return err
	}
	of.Behind, err = countUpTo(ctx, s.c.deferred, m{"lane": in(slices.Collect(maps.Keys(held))), "letter": nil}, store.MaxCount)
	return err
}

func (s *Store) countBehind(ctx context.Context, one deferredDoc) (int64, error) {
	return countUpTo(ctx, s.c.deferred, m{"lane": one.Lane, "n": m{"$gt": one.N}}, store.MaxCount)
}

// FindDeferred returns the deferred messages of a claim; see [store.DeferralReader].
func (s *Store) FindDeferred(ctx context.Context, claim dedup.ClaimID) (all []store.DeferredState, err error) {
	const most = 100
	err = s.do(ctx, "find deferred messages", func(ctx context.Context) error {
		docs, err := findAll[deferredDoc](ctx, s.c.deferred, m{"claim": id(claim)}, sorted("at").SetLimit(most).SetProjection(withoutContent))
		all = make([]store.DeferredState, len(docs))
		for i := 0; i < len(docs) && err == nil; i++ {
			all[i], err = s.deferredState(ctx, docs[i])
		}
		return err
	})
	return all, err
}

// ListLanes returns the first deferred message of up to limit (1 to 1000) ordering keys: of a consumer, or of all if its name is empty.
// Those that are due soonest come first, and those that a dead letter holds come last.
func (s *Store) ListLanes(ctx context.Context, consumer string, limit int) (all []store.DeferredLane, err error) {
	const doing = "list deferred messages"
	if err := rules.CheckLimit(doing, limit); err != nil {
		return nil, err
	}
	err = s.do(ctx, doing, func(ctx context.Context) error {
		retried, holding := m{"consumer": m{"$gt": ""}, "due": m{"$gt": 0}}, m{"letter": exists}
		if consumer != "" {
			retried["consumer"], holding["consumer"] = consumer, consumer
		}
		docs, err := findAll[deferredDoc](ctx, s.c.deferred, retried, sorted("due").SetLimit(int64(limit)).SetProjection(m{"_id": 1}))
		if left := limit - len(docs); left > 0 && err == nil {
			var held []deferredDoc
			held, err = findAll[deferredDoc](ctx, s.c.deferred, holding, options.Find().SetHint(by("letter")).SetLimit(int64(left)).SetProjection(m{"_id": 1}))
			docs = append(docs, held...)
		}
		all = nil
		for i := 0; i < len(docs) && err == nil; i++ {
			var whole *deferredDoc
			if whole, err = findOne[deferredDoc](ctx, s.c.deferred, m{"_id": docs[i].ID}, options.FindOne()); whole != nil { // it may have run since
				all = append(all, store.DeferredLane{})
				all[len(all)-1], err = s.laneOf(ctx, *whole)
			}
		}
		return err
	})
	return all, err
}

func (s *Store) laneOf(ctx context.Context, first deferredDoc) (lane store.DeferredLane, err error) {
	metadata, _, _ := s.reveal(seal.Deferred(first.ID), first.Content) // what can't be read, or is in parts, names no type
	lane.Topic, lane.Type = string(first.Topic), payload.TypeIn(metadata)
	lane.Tenant, lane.Cause = metadata[headers.Tenant], metadata[headers.Cause]
	if lane.DeferredState, err = s.deferredState(ctx, first); err != nil {
		return lane, err
	}
	for _, counts := range []*mongo.Collection{s.c.attempts, s.c.records} {
		found, err := findOne[attemptDoc](ctx, counts, m{"_id": first.Claim}, options.FindOne().SetProjection(m{"attempts": 1}))
		if err != nil {
			return lane, err
		} else if found != nil {
			lane.Attempts = found.Attempts
		}
	}
	return lane, nil
}

func (s *Store) deferredState(ctx context.Context, one deferredDoc) (state store.DeferredState, err error) {
	state = store.DeferredState{Consumer: one.Consumer, At: one.At.time(), Now: s.clock.Now(), Due: one.Due.time(), Taken: !one.Lease.IsZero(), Redriven: one.Redriven}
	if state.Ahead, err = countUpTo(ctx, s.c.deferred, m{"lane": one.Lane, "n": m{"$lt": one.N}}, store.MaxCount); err != nil {
		return state, err
	}
	if state.Behind, err = s.countBehind(ctx, one); err != nil {
		return state, err
	}
	first, err := s.endOfLane(ctx, one.Lane, "n")
	if first != nil {
		state.First, state.HeldBy = dedup.ClaimID(first.Claim), first.Letter
	}
	return state, err
}

// RetryDeferred makes deferred messages due now; see [store.DeferralOperator].
func (s *Store) RetryDeferred(ctx context.Context, order store.DeferralOrder) (count int64, err error) {
	const doing = "retry deferred messages"
	if err := rules.CheckAuthor(doing, order.Who, order.Why); err != nil && !order.Dry {
		return 0, err
	}
	err = s.transact(ctx, doing, func(ctx context.Context, _ *work) (err error) {
		now := instantOf(s.clock.Now())
		pausing := matching(m{"claim": id(order.ClaimID)})
		pausing["consumer"], pausing["due"], pausing["lease"] = order.Consumer, m{"$gt": now}, nil
		if order.Dry {
			count, err = s.c.deferred.CountDocuments(ctx, pausing)
			return err
		}
		changed, err := s.c.deferred.UpdateMany(ctx, pausing, m{"$set": m{"due": now}})
		if err != nil {
			return err
		}
		if count = changed.MatchedCount; count == 0 {
			return nil
		}
		return s.note(ctx, trailDoc{About: store.AboutClaim, Consumer: order.Consumer, Claim: id(order.ClaimID), Verb: store.VerbRetryDeferred, Who: order.Who, Why: order.Why})
	})
	return count, err
}
