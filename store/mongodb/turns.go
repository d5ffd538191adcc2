package mongodb

import (
	"context"
	"slices"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// versionDoc has the highest version applied to an entity. A transaction locks the entity by changing Locks.
type versionDoc struct {
	ID      id     `bson:"_id"`
	Version *int64 `bson:"version"`
	// Consumer is missing if an earlier release has stored the version.
	Consumer string `bson:"consumer"`
	Caller   string `bson:"caller"`
}

func raising(of store.Consumer, entity id, version int64) mongo.WriteModel {
	return updateOf(m{"_id": entity}, m{"$max": m{"version": version}, "$set": m{"consumer": of.Name}}).SetUpsert(true)
}

// raise locks the entity of an ending, raises its version, and returns that.
func (s *Store) raise(ctx context.Context, of store.Consumer, ending store.Ending) (applied int64, err error) {
	var doc versionDoc
	err = s.c.versions.FindOneAndUpdate(ctx, m{"_id": id(ending.Entity)},
		m{"$max": m{"version": ending.Version}, "$set": m{"consumer": of.Name}, "$inc": m{"locks": 1}},
		options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After)).Decode(&doc)
	if err != nil {
		return 0, err
	}
	return *doc.Version, nil
}

// Turn returns what was found with a claim; see [store.Turns].
func (w *work) Turn(claim int) store.Turn { return w.members[claim].turn }

// askTurns locks the entities of the claims that the transaction has taken, and answers their questions.
func (w *work) askTurns(ctx context.Context) error {
	taken := slices.DeleteFunc(slices.Clone(w.members), func(one *member) bool { return !one.taken })
	claims := rules.Mapped(taken, func(one *member) store.Claim { return one.claim })
	locks := rules.Mapped(entitiesOf(claims), func(entity id) mongo.WriteModel {
		return updateOf(m{"_id": entity}, m{"$inc": m{"locks": 1}}).SetUpsert(true)
	})
	if _, err := writeAll(ctx, w.s.c.versions, locks); err != nil {
		return err
	}
	turns, err := w.s.turnsOf(ctx, claims)
	for i, turn := range turns {
		taken[i].turn = turn
	}
	return err
}

func entitiesOf(claims []store.Claim) (entities []id) {
	for _, claim := range claims {
		if claim.Entity != [16]byte{} {
			entities = append(entities, claim.Entity)
		}
	}
	return entities
}

// turnsOf answers the questions of claims as if they came one after another. It reads the versions in the session of ctx, and
// the lanes outside, so that a transaction stays on its tenant's shard.
func (s *Store) turnsOf(ctx context.Context, claims []store.Claim) ([]store.Turn, error) {
	var asked []id
	for _, claim := range claims {
		if claim.Lane != [16]byte{} || claim.Entity != [16]byte{} {
			asked = append(asked, claim.Lane, id(claim.ID)) // see dropDeferred for the second
		}
	}
	turns := make([]store.Turn, len(claims))
	if len(asked) == 0 {
		return turns, nil
	}
	var lanes map[id]bool
	err := s.outside(ctx, func(ctx context.Context) (err error) {
		lanes, err = present(ctx, s.c.deferred, "lane", asked, m{})
		return err
	})
	if err != nil {
		return nil, err
	}
	applied, err := s.appliedVersions(ctx, claims)
	if err != nil {
		return nil, err
	}
	for i, claim := range claims {
		version, has := applied[claim.Entity]
		turns[i] = store.Turn{Behind: lanes[claim.Lane] && !lanes[id(claim.ID)], Stale: has && version > claim.Version || lanes[id(claim.ID)]}
		if claim.Entity != [16]byte{} && (!has || version < claim.Version) {
			applied[claim.Entity] = claim.Version
		}
	}
	return turns, nil
}

func (s *Store) appliedVersions(ctx context.Context, claims []store.Claim) (map[id]int64, error) {
	applied, entities := make(map[id]int64), entitiesOf(claims)
	if len(entities) == 0 {
		return applied, nil
	}
	docs, err := findAll[versionDoc](ctx, s.c.versions, m{"_id": in(entities), "version": exists}, options.Find())
	for i := 0; i < len(docs) && err == nil; i++ {
		one, forgotten := docs[i], false
		if one.Consumer == "" {
			if at := slices.IndexFunc(claims, func(claim store.Claim) bool { return claim.Entity == one.ID && claim.Version < *one.Version }); at >= 0 {
				forgotten, err = s.finishReset(ctx, claims[at])
			}
		}
		if !forgotten {
			applied[one.ID] = *one.Version
		}
	}
	return applied, err
}

// AppliedVersion returns the highest version applied to an entity; see [store.Versioned].
func (s *Store) AppliedVersion(ctx context.Context, entity [16]byte) (version int64, has bool, err error) {
	err = s.do(ctx, "read version", func(ctx context.Context) error {
		doc, err := findOne[versionDoc](ctx, s.c.versions, m{"_id": id(entity), "version": exists})
		if has = doc != nil; has {
			version = *doc.Version
		}
		return err
	})
	return version, has, err
}

// SwapCaller changes the caller of an entity; see [store.Versioned].
func (s *Store) SwapCaller(ctx context.Context, claim store.Claim, former, next string) (caller string, turn store.Turn, err error) {
	isFree := m{"$eq": []any{m{"$ifNull": []any{"$caller", former}}, former}}
	swap := []m{{"$set": m{"caller": m{"$cond": []any{isFree, next, "$caller"}}}}}
	var doc versionDoc
	err = s.do(ctx, "swap caller", func(ctx context.Context) error {
		return s.c.versions.FindOneAndUpdate(ctx, m{"_id": id(claim.Entity)}, swap, options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After)).Decode(&doc)
	})
	return doc.Caller, store.Turn{Stale: doc.Version != nil && *doc.Version > claim.Version}, err
}

// runDoc marks a claim whose handler runs.
type runDoc struct {
	ID     id  `bson:"_id"`
	Deaths int `bson:"deaths"`
}

// BeginRuns marks claims whose handlers are about to run; see [store.Marking].
func (s *Store) BeginRuns(ctx context.Context, consumer store.Consumer, claims []dedup.ClaimID, alone bool) (deaths []int, err error) {
	ids := rules.Mapped(claims, func(claim dedup.ClaimID) id { return id(claim) })
	deaths = make([]int, len(claims))
	err = s.do(ctx, "mark runs", func(ctx context.Context) error {
		mark := []m{{"$set": m{
			"consumer": m{"$literal": consumer.Name}, "at": instantOf(s.clock.Now()),
			"deaths":  m{"$add": []any{m{"$ifNull": []any{"$deaths", 0}}, m{"$cond": []any{"$running", 1, 0}}}},
			"running": m{"$or": []any{alone, m{"$eq": []any{m{"$type": "$running"}, "missing"}}}},
		}}}
		marks := rules.Mapped(ids, func(claim id) mongo.WriteModel { return updateOf(m{"_id": claim}, mark).SetUpsert(true) })
		if _, err := writeAll(ctx, s.c.runs, marks); err != nil {
			return err
		}
		return findEach(ctx, s.c.runs, m{"_id": in(ids), "deaths": m{"$gt": 0}}, options.Find(), func(one runDoc) bool {
			deaths[slices.Index(ids, one.ID)] = one.Deaths
			return true
		})
	})
	return deaths, err
}

// EndRuns removes the marks of claims; see [store.Marking].
func (s *Store) EndRuns(ctx context.Context, claims []dedup.ClaimID) error {
	return s.do(ctx, "end runs", func(ctx context.Context) error {
		return only(deleteEach(ctx, s.c.runs, rules.Mapped(claims, func(claim dedup.ClaimID) m { return m{"_id": id(claim)} })))
	})
}
