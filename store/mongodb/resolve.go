package mongodb

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// unresolvedSince matches the records of which [dedup.Record.Unresolved] is true.
func unresolvedSince(silent time.Time) m {
	return m{"open": true, "shadow": flag(false), "$or": []m{
		{"status": dedup.Failed}, {"released": flag(false), "locked_until": m{"$lte": instantOf(silent)}},
	}}
}

// Unresolved returns records whose outcome is unknown; see [store.Resolver].
func (s *Store) Unresolved(ctx context.Context, consumer string, grace time.Duration, skip, limit int) (listed []store.Unresolved, err error) {
	if err := rules.CheckUnresolved(grace, skip, limit); err != nil {
		return nil, err
	}
	err = s.do(ctx, "list unresolved records", func(ctx context.Context) error {
		now := s.clock.Now()
		filter := unresolvedSince(now.Add(-grace))
		filter["consumer"] = consumer
		return findEach(ctx, s.c.records, filter, sorted("created_at", "_id").SetSkip(int64(skip)).SetLimit(int64(limit)), func(doc recordDoc) bool {
			r := doc.record()
			r.Answer = rules.Decrypted(s.keys, r.ID, r.Answer)
			unresolved := r.AsUnresolved(r.calls, now)
			unresolved.Namespace = s.namespace()
			listed = append(listed, unresolved)
			return true
		})
	})
	return listed, err
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *Store) Resolve(ctx context.Context, asked store.Resolution, write func(ctx context.Context) error) error {
	err := asked.Validate()
	if err == nil {
		asked.Answer, err = rules.Encrypted(s.keys, asked.ClaimID, asked.Answer)
	}
	if err == nil && asked.Verb == store.ResolveRepeated {
		err = store.CheckRepeat(ctx, s, asked)
	}
	if err != nil {
		return fmt.Errorf("resolve record: %w", err)
	}
	decide := func(r *record, now time.Time) error {
		if asked.Verb == store.ResolveReopened {
			r.calls = r.calls.Dismiss(r.Generation)
		}
		return r.Decide(asked, now)
	}
	of := store.RecordLease{ClaimID: asked.ClaimID, Generation: asked.Generation}
	return s.changeWith(ctx, of, decide, write, func(ctx context.Context, _ *work, r *record) error {
		return s.note(ctx, r.entry(asked.Verb, asked.Who, asked.Why))
	})
}

func (s *Store) stateOf(doc recordDoc) store.RecordState {
	r := doc.record()
	return r.State(r.calls, s.clock.Now())
}

// FindRecord returns a record without its key and answer; see [store.RecordLister].
func (s *Store) FindRecord(ctx context.Context, claim dedup.ClaimID) (state store.RecordState, err error) {
	err = s.do(ctx, "find record", func(ctx context.Context) error {
		doc, err := findOne[recordDoc](ctx, s.c.records, m{"_id": id(claim)}, options.FindOne().SetProjection(withoutAnswer))
		if doc == nil {
			return cmp.Or(err, store.ErrNoClaim)
		}
		state = s.stateOf(*doc)
		return nil
	})
	return state, err
}

// latestEnded is how many records a list of ended ones looks at.
const latestEnded = 100_000

// ListRecords returns records; see [store.RecordLister].
func (s *Store) ListRecords(ctx context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	if err := which.Validate(); err != nil {
		return nil, fmt.Errorf("list records: %w", err)
	}
	return s.listRecords(ctx, limit, func(ctx context.Context) ([]m, error) {
		names := []string{which.Consumer}
		if which.Consumer == "" { // the indexes begin with the consumer
			if err := distinct(ctx, s.c.consumers, "name", m{}, &names); err != nil {
				return nil, err
			}
		}
		own := m{"$match": m{"consumer": in(names)}}
		status := dedup.Completed
		switch which.Which {
		case store.ChooseUnresolved:
			return []m{own, {"$match": unresolvedSince(s.clock.Now())}, {"$sort": by("created_at", "_id")}}, nil
		case store.ChooseProcessing:
			return []m{own, {"$match": m{"open": true, "status": dedup.Processing}}, {"$sort": by("locked_until", "_id")}}, nil
		case store.ChooseFailed:
			status = dedup.Failed
		}
		return []m{own, {"$match": m{"completed_at": m{"$gt": 0}}}, {"$sort": by("-completed_at")}, {"$limit": latestEnded}, {"$match": m{"status": status}}}, nil
	})
}

// ListCalled returns records for which a provider was called; see [store.RecordLister].
func (s *Store) ListCalled(ctx context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	call := m{"provider": text(which.Provider), "first_at": m{"$gte": instantOf(which.Since)}}
	filter := m{"_id": m{"$gt": id(which.After)}, "calls.provider": call["provider"], "calls": m{"$elemMatch": call}}
	return s.listRecords(ctx, limit, func(context.Context) ([]m, error) { return []m{{"$match": filter}, {"$sort": by("_id")}}, nil })
}

func (s *Store) listRecords(ctx context.Context, limit int, choose func(ctx context.Context) ([]m, error)) (listed []store.RecordState, err error) {
	if err := rules.CheckLimit("list records", limit); err != nil {
		return nil, err
	}
	err = s.do(ctx, "list records", func(ctx context.Context) error {
		stages, err := choose(ctx)
		if err != nil {
			return err
		}
		docs, err := aggregate[recordDoc](ctx, s.c.records, append(stages, m{"$limit": limit}, m{"$project": withoutAnswer})...)
		listed = rules.Mapped(docs, s.stateOf)
		return err
	})
	return listed, err
}
