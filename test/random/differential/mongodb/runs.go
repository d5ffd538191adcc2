package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const (
	// attempts leaves room for the one that "fail-once" takes, and for those that cut connections can.
	attempts = 4
	// patience is the time after which a trial has stalled.
	patience = 2 * time.Minute
)

// books are what a run has left, by account.
type books struct {
	Entries, Events map[string][]string
	Failed          []string
	// Outdated means that the last event of the shared status is not its value.
	Outdated bool
}

// statusAccount has the status that all accounts set. On the cluster, it is on the second shard.
const statusAccount = "s"

// checkStatus compares the last event of the status with its document. The order of the others depends on the lanes.
func (p *play) checkStatus(ctx context.Context, left *books) error {
	events, shared := left.Events[statusAccount], statusAccount+p.name
	if len(events) == 0 {
		return nil
	}
	var doc struct{ Status string }
	err := p.db.Client().UseSession(ctx, func(ctx context.Context) error {
		_ = mongo.SessionFromContext(ctx).AdvanceOperationTime(&bson.Timestamp{T: 1}) // it then waits for commits on several shards
		return p.db.Collection("books").FindOne(ctx, bson.M{"tenant": shared, "_id": shared}).Decode(&doc)
	})
	left.Outdated = doc.Status != events[len(events)-1]
	slices.Sort(events)
	return err
}

var accounts = []string{"a", "b", "h", "z"}

// play is one run of a program, whose tenants are its accounts followed by its name.
type play struct {
	program
	name   string
	db     *mongo.Database
	met    sync.Map // the orders that "fail-once" has failed
	cut    sync.Map // the orders that have asked for a cut, with its kind
	mended atomic.Bool
	saga   *saga.Saga[string] // its data is an account
}

func (p *play) turnOf(of order) turn {
	return turn{order: of, tenant: of.account + p.name, books: p.db.Collection("books"), mended: p.mended.Load(), first: func() bool {
		_, again := p.met.LoadOrStore(of.id, true)
		return !again
	}, fragile: func(how string) string {
		if _, again := p.cut.LoadOrStore(of.id+how, true); again {
			return ""
		}
		return how
	}}
}

// entries reads in a transaction, which waits for others that are still being applied.
func (p *play) entries(ctx context.Context) (map[string][]string, error) {
	found := make(map[string][]string)
	return found, p.db.Client().UseSession(ctx, func(ctx context.Context) error {
		_, err := mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (any, error) {
			for _, account := range accounts {
				var doc struct{ Entries []string }
				err := p.db.Collection("books").FindOne(ctx, bson.M{"tenant": account + p.name, "_id": account + p.name}).Decode(&doc)
				if found[account] = doc.Entries; err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
					return nil, err
				}
			}
			return nil, nil
		})
		return err
	})
}

// reference runs no code of oncebox.
func (b *bed) reference(ctx context.Context, of program) (left books, err error) {
	p := &play{program: of, name: fmt.Sprint("reference", of.seed), db: b.sides[false].plain}
	left.Events = make(map[string][]string)
	waiting, sagas := make(map[string]int), make(map[string]bool)
	succeeds := func(one order) bool {
		for range 2 {
			events := make(map[string][]string)
			delayed, t := waiting[one.account], p.turnOf(one)
			t.send = func(_ context.Context, sent store.Message) error {
				if sent.Delay > 0 {
					delayed++
				} else {
					events[sent.Key[:1]] = append(events[sent.Key[:1]], string(sent.Payload))
				}
				return nil
			}
			t.cancel = func(context.Context, string) (canceled int, _ error) {
				canceled, delayed = delayed, 0
				return canceled, nil
			}
			started := maps.Clone(sagas)
			t.start = func(ctx context.Context, key string) (bool, error) {
				if started[t.tenant+key] {
					return true, nil
				}
				started[t.tenant+key] = true
				return false, t.count(ctx) // which is all that the saga does
			}
			if p.transact(ctx, t) == nil {
				sagas = started
				waiting[one.account] = delayed
				for account, sent := range events {
					left.Events[account] = append(left.Events[account], sent...)
				}
				return true
			}
		}
		return false
	}
	var failed []order
	for i, one := range of.orders {
		if !slices.Contains(of.orders[:i], one) && !succeeds(one) {
			failed = append(failed, one)
		}
	}
	p.mended.Store(true)
	for _, one := range failed {
		if !of.has("redrive") || !succeeds(one) {
			left.Failed = append(left.Failed, one.id)
		}
	}
	slices.Sort(left.Failed)
	left.Entries, err = p.entries(ctx)
	err = errors.Join(err, p.checkStatus(ctx, &left))
	return left, err
}

func (p *play) transact(ctx context.Context, t turn) error {
	return p.db.Client().UseSession(ctx, func(ctx context.Context) (err error) {
		defer func() {
			if fault := recover(); fault != nil {
				err = fmt.Errorf("panic: %v", fault)
			}
		}()
		session := mongo.SessionFromContext(ctx)
		// The read begins the transaction on the server, as a claim would.
		if err := errors.Join(session.StartTransaction(), steps["missing"](ctx, t)); err != nil {
			return err
		}
		if err := p.handle(ctx, t); err != nil {
			return err
		}
		return session.CommitTransaction(ctx)
	})
}

// trial reports whether every message has come to an end in time.
func (b *bed) trial(ctx context.Context, of program) (left books, ended bool, err error) {
	on := b.sides[of.has("sharded")]
	st, err := b.storeFor(on, of)
	if err != nil {
		return left, false, err
	}
	defer st.Database().Client().Disconnect(ctx)
	p := &play{program: of, name: fmt.Sprint(on.plain.Name(), "_", of.seed), db: st.Database()}
	if err := b.broker.Make(ctx, p.name); err != nil {
		return left, false, err
	}
	defer b.broker.Remove(ctx, p.name)
	if err := b.publish(ctx, p); err != nil {
		return left, false, err
	}
	runner, err := p.defineSaga(st)
	if err != nil {
		return left, false, err
	}
	router, err := p.wire(st, b.broker)
	if err != nil {
		return left, false, err
	}
	running, stop := context.WithTimeout(ctx, patience)
	defer stop()
	var parts errgroup.Group
	parts.Go(func() error { return router.Run(running) })
	parts.Go(func() error { return runner.Run(running) })
	if ended = b.awaitEnd(running, on, p.name); ended && of.has("redrive") {
		ended, err = b.redrive(running, on, p)
	}
	if ended && of.has("replay") {
		err = b.publish(ctx, p)
		ended = b.awaitEnd(running, on, p.name)
	}
	if stop(); errors.Join(err, parts.Wait()) != nil {
		return left, false, cmp.Or(err, errors.New("the router or the runner has failed"))
	}
	letters, err := on.store.Letters(ctx, p.name, 100)
	if err != nil {
		return left, false, err
	}
	for _, one := range letters {
		left.Failed = append(left.Failed, one.Metadata["id"])
	}
	left.Failed, left.Events = slices.Compact(slices.Sorted(slices.Values(left.Failed))), b.sink.take(p.name)
	p.db = on.plain
	left.Entries, err = p.entries(ctx)
	err = errors.Join(err, p.checkStatus(ctx, &left))
	return left, ended, err
}

func (b *bed) publish(ctx context.Context, p *play) error {
	for _, one := range p.orders {
		headers := map[string]string{"id": one.id, "account": one.account, "marks": one.marks, "key": one.key, "name": "placed"}
		if err := b.broker.Publish(ctx, p.name, brokers.Message{Headers: headers, Payload: []byte("{}")}); err != nil {
			return err
		}
	}
	return nil
}

// redrive runs the failed orders again, one after another. It drops the letters of their duplicates.
func (b *bed) redrive(ctx context.Context, on *side, p *play) (ended bool, err error) {
	operator := on.store
	if !p.has("encrypted") { // the consumer has no key for what that store writes
		if operator, err = mongodb.New(on.plain, mongodb.Config{}); err != nil {
			return false, err
		}
	}
	letters, err := operator.Letters(ctx, p.name, 100)
	if err != nil {
		return false, err
	}
	slices.SortFunc(letters, func(a, b store.StoredLetter) int { return cmp.Compare(a.Metadata["id"], b.Metadata["id"]) })
	p.mended.Store(true)
	for i, one := range letters {
		order := store.LetterOrder{Letter: one.ID, Who: "operator", Why: "it is mended"}
		if i+1 < len(letters) && letters[i+1].ClaimID == one.ClaimID {
			err = operator.DropLetter(ctx, order)
		} else {
			_, err = operator.Redrive(ctx, store.RedriveOrder{LetterOrder: order})
		}
		if err != nil || !b.awaitEnd(ctx, on, p.name) {
			return false, err
		}
	}
	return true, nil
}
