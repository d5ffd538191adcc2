package mongodb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/store"
)

// wireOf7 is the wire version of MongoDB 7.0.
const wireOf7 = 21

// server is what vetting has found.
type server struct {
	sharded   bool
	origin    string
	namespace string
	// strict means that the client allows only the Stable API.
	strict bool
	// user is a digest of the client's user, or zero if the server does not name it.
	user id
}

// unfitError refuses servers that can't keep the promises. Messages wait, as in an outage, and no attempt is counted.
type unfitError struct{ error }

func (e unfitError) Unwrap() []error { return []error{e.error, store.ErrUnavailable} }

func unfit(format string, args ...any) error { return unfitError{fmt.Errorf(format, args...)} }

var errStrict = unfit("the client asks for the strict Stable API, which lacks killSessions and other commands that the store needs: remove SetStrict(true)")

var errUnguarded = unfit("the client has no Guard, so a retry could repeat a handler's write: use mongodb.Connect, or give the client's options to mongodb.Guard last")

// namespace returns that of the database, which must have been vetted.
func (s *Store) namespace() string { return s.server.Load().namespace }

// ready vets the servers once, and keeps the clock current.
func (s *Store) ready(ctx context.Context) error {
	if s.server.Load() != nil && !s.clock.IsStale() {
		return nil
	}
	select {
	case s.vetting <- struct{}{}:
		defer func() { <-s.vetting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	switch {
	case s.server.Load() == nil:
		return s.vet(ctx)
	case s.clock.IsStale():
		return only(s.greet(ctx))
	}
	return nil
}

func (s *Store) vet(ctx context.Context) error {
	found, err := s.vetServer(ctx)
	if err != nil {
		return err
	}
	err = s.outside(ctx, func(ctx context.Context) error {
		layout, err := findOne[layoutDoc](ctx, s.c.meta, layoutID)
		switch {
		case err != nil:
			return err
		case layout == nil:
			return unfit("%w: database %s has no collections of oncebox: run `%s`, or call Prepare", store.ErrNoTables, s.db.Name(), s.Command("migrate", "up"))
		case layout.Version > layoutVersion:
			return unfit("database %s has layout %d of oncebox, and this release knows %d: upgrade the program", s.db.Name(), layout.Version, layoutVersion)
		}
		found.origin, found.namespace = layout.Origin, layout.Namespace
		s.floor.raise(mongo.SessionFromContext(ctx))
		if found.sharded {
			if err := s.vetShardKeys(ctx); err != nil {
				return err
			}
		}
		if err := s.vetMarks(ctx, *layout); err != nil {
			return err
		}
		return s.vetCollections(ctx)
	})
	if err == nil {
		err = s.vetDriver(ctx)
	}
	if err == nil {
		s.server.Store(&found)
	}
	return err
}

func (s *Store) vetServer(ctx context.Context) (server, error) {
	hello, err := s.greet(context.WithValue(ctx, guardedKey{}, s))
	found := server{sharded: hello.Message == "isdbgrid"}
	switch {
	case err != nil:
		return found, err
	case hello.SetName == "" && !found.sharded:
		return found, unfit("this MongoDB is a standalone server, which has no transactions: make it a replica set, which may have one member")
	case hello.Wire < wireOf7:
		return found, unfit("this server is older than MongoDB 7.0: upgrade it. Amazon DocumentDB and Cosmos DB are not supported in any version")
	case s.guard.Load() == nil:
		return found, errUnguarded
	}
	s.greeted.Do(func() { s.warnOfPinnedPool(ctx) })
	found.user, err = s.user(ctx)
	if found.strict = hasCode(err, codeStrictAPI); isWithheld(err) || isRefusal(err) {
		err = nil
	}
	return found, err
}

// user returns a digest of the client's user. The command needs no right, and is outside the Stable API.
func (s *Store) user(ctx context.Context) (id, error) {
	status, err := s.db.RunCommand(apart(ctx), bson.D{{Key: "connectionStatus", Value: 1}}).Raw()
	if err != nil {
		return id{}, err
	}
	return digest("user", status.Lookup("authInfo", "authenticatedUsers").String()), nil
}

// shardedDoc is an entry of config.collections.
type shardedDoc struct {
	Namespace string `bson:"_id"`
	Key       bson.D `bson:"key"`
}

// shardKeys returns the keys of the database's sharded collections, by their names.
func (s *Store) shardKeys(ctx context.Context) (map[string]bson.D, error) {
	// "/" follows "." in the order of bytes. An unsplittable collection is an unsharded one that was moved.
	own := m{"_id": m{"$gt": s.db.Name() + ".", "$lt": s.db.Name() + "/"}, "unsplittable": flag(false)}
	keys := make(map[string]bson.D)
	return keys, findEach(ctx, s.sibling("config").Collection("collections"), own, sorted("_id"), func(one shardedDoc) bool {
		keys[strings.TrimPrefix(one.Namespace, s.db.Name()+".")] = one.Key
		return true
	})
}

// vetShardKeys refuses a key with a field that the store's writes don't name, or that an _id does not determine: an _id is
// unique only within a shard. A user who may not read the keys is not refused; the doctor says so.
func (s *Store) vetShardKeys(ctx context.Context) error {
	keys, err := s.shardKeys(ctx)
	if isDenied(err) {
		return nil
	}
	for _, one := range s.c.all {
		for _, field := range keys[one.Name()] {
			if !slices.Contains(one.shardKey, field.Key) {
				return unfit("%s is sharded by %s, which would lose or repeat effects: unshard it, and use Store.Shard", one.Name(), field.Key)
			}
		}
	}
	return err
}

// vetDriver checks what [work] relies on: that a commit through the handler's copy of a session sends nothing.
func (s *Store) vetDriver(ctx context.Context) error {
	w, err := s.start()
	if err != nil {
		return err
	}
	defer w.Rollback(ctx) //nolint:errcheck // it has only read
	if _, err := findOne[layoutDoc](w.in(ctx), s.c.meta, layoutID); err != nil {
		return err
	}
	ended, end := context.WithCancel(ctx)
	end()
	running := *w.session // a copy that sends
	if w.lent.CommitTransaction(ended) != nil {
		return unfit("this version of the driver would let a handler commit its claim: use the one in the go.mod of this store")
	}
	// A later transaction of the session ends this one on the server, without a wait for all shards.
	if err := running.StartTransaction(transactionOptions); err != nil {
		return err
	}
	return only(findOne[layoutDoc](w.in(ctx), s.c.meta, layoutID))
}

// probeTransactions refuses servers that speak MongoDB's protocol, but behave otherwise where the promises rest on it.
func (s *Store) probeTransactions(ctx context.Context) error {
	err := s.inTurn(ctx, func() error { return s.tryTransactions(ctx) })
	s.probed.Store(err == nil)
	return err
}

func (s *Store) tryTransactions(ctx context.Context) error {
	var both [2]*work
	for i := range both {
		w, err := s.start()
		if err != nil {
			return err
		}
		defer w.Rollback(ctx) //nolint:errcheck // nothing is to stay
		both[i] = w
	}
	inside, ids := both[0].in(ctx), []bson.ObjectID{bson.NewObjectID(), bson.NewObjectID()}
	probe := m{"_id": ids[0], "stamp": bson.Timestamp{}}
	if _, err := s.c.locks.InsertMany(inside, []m{probe, {"_id": ids[1], "stamp": bson.Timestamp{}}}); err != nil {
		return lacks("transactions", err)
	}
	if _, err := s.c.runs.InsertOne(inside, probe); err != nil {
		return lacks("transactions across collections, like Cosmos DB", err)
	}
	stamped, err := findAll[outboxDoc](inside, s.c.locks, m{"_id": in(ids)}, options.Find().SetBatchSize(1))
	if err != nil {
		return lacks("cursors in transactions, like Amazon DocumentDB", err)
	}
	_, rival := s.c.locks.InsertOne(both[1].in(ctx), probe)
	_, again := s.c.locks.InsertOne(inside, probe)
	switch {
	case isDown(rival), isOver(rival), isConflict(rival) && !hasCode(rival, codeWriteConflict):
		return rival
	case isDown(again), isOver(again), hasLabel(again, labelTransient) && rival != nil:
		return again
	case len(stamped) == 0 || stamped[0].Stamp.IsZero() || !hasCode(rival, codeWriteConflict) || !hasCode(again, codeDuplicateKey):
		return unfit("this server does not treat conflicts, duplicates or empty timestamps as MongoDB does: it is not supported")
	}
	return nil
}

// lacks turns a healthy server's no into a refusal of that server.
func lacks(what string, err error) error {
	if _, said := errors.AsType[mongo.ServerError](err); !said || isDown(err) || isOver(err) || mongo.IsTimeout(err) || hasLabel(err, labelTransient) {
		return err
	}
	return unfit("this server is not supported, since it has no %s: %s", what, withoutCommand(err))
}

// Check returns nil if the client, the servers and the collections are fit; see [store.Checking]. Missing indexes are an error
// for [store.UseReader] and [store.UseMigrator], which report on the set-up. Other uses get a warning.
func (s *Store) Check(ctx context.Context, use store.Use) error {
	return s.failedAtStart("check", s.check(ctx, use))
}

func (s *Store) check(ctx context.Context, use store.Use) error {
	if err := s.vet(ctx); err != nil {
		return err
	}
	if s.server.Load().strict {
		return errStrict
	}
	if use != store.UseReader && !s.probed.Load() {
		if err := s.probeTransactions(ctx); err != nil {
			return err
		}
	}
	err := s.vetIndexes(ctx)
	if errors.Is(err, store.ErrNoTables) && use != store.UseReader && use != store.UseMigrator {
		s.warnings.Log(ctx, s.config.Logger, slog.LevelWarn, "indexes", "queries are slow or fail without their indexes", "error", err)
		return nil
	}
	return err
}

// failedAtStart is failed for the start of a program, where a refusal is no outage.
func (s *Store) failedAtStart(doing string, err error) error {
	if refusal, is := errors.AsType[unfitError](err); is {
		return refusal.error
	}
	if isDenied(err) {
		return fmt.Errorf("%w: the user needs the role readWrite on database %s: %s", store.ErrNoRights, s.db.Name(), withoutCommand(err))
	}
	return failed(doing, err)
}

// Ungranted returns nothing, since the role readWrite covers every use; see [store.Checking].
func (*Store) Ungranted(context.Context) ([]store.Ungranted, error) { return nil, nil }

// Probe returns nil if a primary answers and has the collections; see [store.Probing].
func (s *Store) Probe(ctx context.Context) error {
	return s.do(ctx, "probe", func(ctx context.Context) error {
		layout, err := findOne[layoutDoc](ctx, s.c.meta, layoutID)
		if err != nil {
			return err
		}
		if layout == nil {
			return unfit("%w: database %s has lost the collections of oncebox", store.ErrNoTables, s.db.Name())
		}
		return s.vetCollections(ctx)
	})
}
