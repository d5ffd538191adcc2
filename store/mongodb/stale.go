package mongodb

import (
	"cmp"
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// staleDoc counts the stale messages that an entity has had at one applied version.
type staleDoc struct {
	ID       id      `bson:"_id"`
	Consumer string  `bson:"consumer"`
	Applied  int64   `bson:"applied"`
	Version  int64   `bson:"version"`
	Messages int64   `bson:"messages"`
	FirstAt  instant `bson:"first_at"`
	LastAt   instant `bson:"last_at"`
}

var staleIndex = index("last_at", "messages")

func (d staleDoc) entity() store.StaleEntity {
	return store.StaleEntity{
		Consumer: d.Consumer, Entity: d.ID, Applied: d.Applied, Version: d.Version, Messages: d.Messages, FirstAt: d.FirstAt.time(), LastAt: d.LastAt.time(),
	}
}

// NoteStale counts a stale message; see [store.Staleness]. Concurrent messages of an entity may count as one.
func (s *Store) NoteStale(ctx context.Context, claim store.Claim) error {
	return s.do(ctx, "note stale message", func(ctx context.Context) error {
		own := m{"_id": id(claim.Entity)}
		applied, err := findOne[versionDoc](ctx, s.c.versions, own)
		if applied == nil || applied.Version == nil || *applied.Version <= claim.Version {
			return err
		}
		known, err := findOne[staleDoc](ctx, s.c.stale, own)
		if err != nil {
			return err
		}
		next := rules.AfterStale(cmp.Or(known, new(staleDoc)).entity(), claim, *applied.Version, s.clock.Now())
		doc := staleDoc{next.Entity, next.Consumer, next.Applied, next.Version, next.Messages, instantOf(next.FirstAt), instantOf(next.LastAt)}
		return only(s.c.stale.UpdateOne(ctx, own, m{"$set": doc}, upsert()))
	})
}

// StaleEntities returns entities whose latest messages were stale; see [store.Staleness].
func (s *Store) StaleEntities(ctx context.Context, which store.StaleQuery, limit int) (all []store.StaleEntity, err error) {
	const doing = "list stale entities"
	if err := rules.CheckLimit(doing, limit); err != nil {
		return nil, err
	}
	filter := matching(m{"consumer": which.Consumer})
	filter["last_at"], filter["messages"] = m{"$gte": instantOf(which.Since)}, m{"$gte": which.Messages}
	filter["$expr"] = m{"$gte": []any{m{"$abs": m{"$subtract": []string{"$last_at", "$first_at"}}}, which.Lasting.Microseconds()}}
	err = s.do(ctx, doing, func(ctx context.Context) error {
		docs, err := aggregate[staleDoc](ctx, s.c.stale, m{"$match": filter}, m{"$sort": by("-last_at")},
			m{"$lookup": m{"from": s.c.versions.Name(), "localField": "_id", "foreignField": "_id", "as": "current"}},
			m{"$match": m{"$expr": m{"$in": []string{"$applied", "$current.version"}}}}, m{"$limit": limit})
		all = rules.Mapped(docs, staleDoc.entity)
		return err
	})
	return all, err
}

// resetID is the document in meta which says that all versions of a consumer were reset. It is for the versions that an
// earlier release has stored, since those don't name their consumer.
func resetID(consumer string) m { return m{"_id": "reset " + consumer} }

// ResetVersions forgets applied versions; see [store.Staleness]. With All it is no transaction: repeat it after an error.
// Versions that an earlier release has stored are then not counted, and each is forgotten when it would make a message stale.
func (s *Store) ResetVersions(ctx context.Context, order store.VersionOrder) (count int64, err error) {
	const doing = "reset versions"
	if err := order.Validate(); err != nil {
		return 0, fmt.Errorf("%s: %w", doing, err)
	}
	chosen := m{"consumer": order.Consumer}
	if !order.All {
		chosen = m{"_id": id(order.Entity), "consumer": in([]any{order.Consumer, nil})}
	}
	entry := trailDoc{About: store.AboutClaim, Consumer: order.Consumer, Claim: order.Entity, Verb: store.VerbResetVersions, Who: order.Who, Why: order.Why}
	switch {
	case order.Dry:
		err = s.do(ctx, doing, func(ctx context.Context) (err error) {
			count, err = s.c.versions.CountDocuments(ctx, chosen)
			return err
		})
	case order.All:
		err = s.do(ctx, doing, func(ctx context.Context) (err error) {
			if err = s.note(ctx, entry); err == nil {
				_, err = s.c.meta.UpdateOne(ctx, resetID(order.Consumer), m{"$set": m{"consumer": order.Consumer}}, upsert())
			}
			if err == nil {
				count, err = s.deleteVersions(ctx, chosen)
			}
			return err
		})
	default:
		err = s.transact(ctx, doing, func(ctx context.Context, _ *work) (err error) {
			if count, err = s.deleteVersions(ctx, chosen); count == 0 || err != nil {
				return err
			}
			return s.note(ctx, entry)
		})
	}
	return count, err
}

// deleteVersions deletes the chosen versions a page at a time, with their stale messages.
func (s *Store) deleteVersions(ctx context.Context, chosen m) (count int64, err error) {
	for after := (id{}); ; {
		page, err := findAll[versionDoc](ctx, s.c.versions, m{"$and": []m{chosen, {"_id": m{"$gt": after}}}}, sorted("_id").SetLimit(rules.MaxListed))
		if err != nil || len(page) == 0 {
			return count, err
		}
		each := rules.Mapped(page, func(one versionDoc) m { return m{"_id": one.ID} })
		if err := cmp.Or(only(deleteEach(ctx, s.c.stale, each)), only(deleteEach(ctx, s.c.versions, each))); err != nil {
			return count, err
		}
		count, after = count+int64(len(page)), page[len(page)-1].ID
	}
}

// finishReset forgets a version that does not name its consumer, if all of the claim's consumer were reset.
func (s *Store) finishReset(ctx context.Context, claim store.Claim) (forgotten bool, err error) {
	if reset, err := findOne[struct{}](ctx, s.c.meta, resetID(claim.Consumer.Name)); reset == nil {
		return false, err
	}
	return true, only(s.c.versions.UpdateOne(ctx, m{"_id": id(claim.Entity), "consumer": nil}, m{"$unset": m{"version": ""}}))
}
