package mongodb

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store"
)

// Prepare creates those of the store's collections and indexes that are missing, upgrades a database of an earlier release,
// and checks that the servers can keep the promises. It is safe to call from many processes at once.
// The user needs the role readWrite on the database. On a sharded cluster, see [Store.Shard].
func (s *Store) Prepare(ctx context.Context) error {
	found, err := s.vetServer(ctx)
	switch {
	case err != nil:
	case found.strict:
		err = errStrict
	default:
		err = s.outside(ctx, s.prepare)
	}
	return s.failedAtStart("prepare", err)
}

func (s *Store) prepare(ctx context.Context) error {
	layout, err := findOne[layoutDoc](ctx, s.c.meta, layoutID)
	if err != nil || layout != nil && layout.Version > layoutVersion { // Check refuses that
		return err
	}
	missing, err := s.missingCollections(ctx)
	if err != nil {
		return err
	}
	if layout != nil {
		if err := s.refuseLoss(missing); err != nil {
			return err
		}
		if err := s.markConsumers(ctx, *layout, missing); err != nil {
			return fmt.Errorf("mark consumers: %w", err)
		}
	}
	if err := s.create(ctx, missing, layout == nil); err != nil {
		return err
	}
	if err := s.probeTransactions(ctx); err != nil || layout != nil {
		return err
	}
	origin := make([]byte, 16)
	_, _ = rand.Read(origin) // never fails
	return only(s.c.meta.UpdateOne(ctx, layoutID, m{"$setOnInsert": layoutDoc{layoutVersion, hex.EncodeToString(origin), LockAll, rand.Text()}}, upsert()))
}

// refuseLoss refuses to make a collection anew whose documents say what has taken effect, or have yet to.
func (s *Store) refuseLoss(missing []string) error {
	lost := slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return name == s.c.stale.Name() }) // it has only counts
	if len(lost) == 0 {
		return nil
	}
	return unfit("%w: database %s has lost %s: restore the whole database. To go on without what was lost, create each with db.createCollection, "+
		"run `%s`, and then `%s` before any consumer starts", store.ErrNoTables, s.db.Name(), strings.Join(lost, ", "), s.Command("migrate", "up"), s.Command("restore", "begin"))
}

// create changes nothing in a database that is whole, since even a needless createIndexes can wait for open transactions.
func (s *Store) create(ctx context.Context, missing []string, fresh bool) error {
	for _, one := range s.c.all {
		indexes, err := one.missingIndexes(ctx)
		switch {
		case len(indexes) > 0:
			_, err = one.Indexes().CreateMany(ctx, indexes)
		case err == nil && slices.Contains(missing, one.Name()):
			err = s.db.CreateCollection(ctx, one.Name())
		}
		optional := !fresh && isDenied(err) && !slices.Contains(missing, one.Name())
		if err != nil && !optional && !hasCode(err, codeNamespaceExists) {
			return fmt.Errorf("create %s: %w", one.Name(), err)
		}
	}
	if count, err := s.c.buckets.CountDocuments(ctx, m{}); err != nil || count >= store.Buckets {
		return err
	}
	var buckets []mongo.WriteModel
	for number := range store.Buckets {
		buckets = append(buckets, updateOf(m{"_id": number}, m{"$setOnInsert": m{"prev": nothingLeft, "saved_at": instantOf(s.clock.Now())}}).SetUpsert(true))
	}
	return only(writeAll(ctx, s.c.buckets, buckets))
}

// missingCollections returns none to a user who may not list them.
func (s *Store) missingCollections(ctx context.Context) (missing []string, err error) {
	there, err := s.db.ListCollectionNames(apart(ctx), m{"name": m{"$regex": "^" + prefix}})
	if isDenied(err) {
		return nil, nil
	}
	for _, one := range s.c.all {
		if err == nil && !slices.Contains(there, one.Name()) {
			missing = append(missing, one.Name())
		}
	}
	return missing, err
}

// missingIndexes goes by their keys, since an operator may have rebuilt one under another name.
func (c collection) missingIndexes(ctx context.Context) ([]mongo.IndexModel, error) {
	if len(c.indexes) == 0 {
		return nil, nil
	}
	there, err := c.Indexes().ListSpecifications(apart(ctx))
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(c.indexes), func(wanted mongo.IndexModel) bool {
		keys, _ := wanted.Keys.(bson.D)
		return slices.ContainsFunc(there, func(one mongo.IndexSpecification) bool {
			fields, _ := one.KeysDocument.Elements()
			return slices.EqualFunc(fields, keys, func(field bson.RawElement, key bson.E) bool {
				direction, _ := field.Value().AsInt64OK()
				return field.Key() == key.Key && key.Value == int(direction)
			})
		})
	}), nil
}

// incomplete refuses a database that lacks something which Prepare makes.
func (s *Store) incomplete(what string) error {
	return unfit("%w: database %s lacks %s: run `%s`, or call Prepare", store.ErrNoTables, s.db.Name(), what, s.Command("migrate", "up"))
}

// vetCollections refuses a database that a restore or a copy has left incomplete.
func (s *Store) vetCollections(ctx context.Context) error {
	missing, err := s.missingCollections(ctx)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return s.incomplete(strings.Join(missing, ", "))
	}
	count, err := s.c.buckets.CountDocuments(ctx, m{})
	switch {
	case isDenied(err): // only a relay needs them
		return nil
	case err != nil:
		return err
	}
	return s.vetBuckets(int(count))
}

// vetBuckets refuses too few of them: no relay would publish the messages of the others.
func (s *Store) vetBuckets(count int) error {
	if count < store.Buckets {
		return s.incomplete("documents of " + s.c.buckets.Name())
	}
	return nil
}

// vetIndexes refuses a database without all indexes. A user who may not list them is not refused.
func (s *Store) vetIndexes(ctx context.Context) error {
	var names []string
	for _, one := range s.c.all {
		missing, err := one.missingIndexes(ctx)
		if err != nil && !isDenied(err) {
			return err
		}
		if len(missing) > 0 {
			names = append(names, one.Name())
		}
	}
	if len(names) > 0 {
		return s.incomplete("indexes of " + strings.Join(names, ", "))
	}
	return nil
}
