package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// program is a handler, its wiring and faults, and the messages that it gets.
type program struct {
	seed    uint64
	lines   []line
	options []string
	orders  []order
}

// line is a step, for the orders with a mark or for all.
type line struct{ step, only string }

// order is a message. Two equal ones are duplicates. The accounts "a" and "z" are on different shards.
type order struct {
	id, account, marks string
	key                string // each account counts its own
}

func (p program) has(option string) bool { return slices.Contains(p.options, option) }

func (p program) String() string {
	return fmt.Sprintf("seed %d: %v | %s | %v", p.seed, p.lines, strings.Join(p.options, " "), p.orders)
}

// wirings are the options, with their likelihood in percent. The trial knows them by name.
var wirings = map[string]int{
	"batch": 50, "lanes": 50, "leased": 20, "defer": 40, "encrypted": 30, "sharded": 40, "versioned": 20, "cut": 30,
	"redrive": 30, "replay": 30, "handle-all": 25, "cqrs": 20,
}

// turn is one run of the handler.
type turn struct {
	order
	// tenant is that of the account, apart from all other runs of programs.
	tenant string
	books  *mongo.Collection
	send   func(ctx context.Context, one store.Message) error
	cancel func(ctx context.Context, id string) (int, error)
	// start starts a saga of the tenant, unless the key has one.
	start func(ctx context.Context, key string) (joined bool, err error)
	// first means that this order has not reached the step "fail-once" before.
	first func() bool
	// fragile returns its argument, a comment on which a trial cuts a write, once for each order.
	fragile func(how string) string
	// mended means that the failed orders are being redriven.
	mended bool
}

// note adds to the account's entries, whose order counts.
func (t turn) note(ctx context.Context, format string, args ...any) error {
	entry := t.id + " " + fmt.Sprintf(format, args...)
	_, err := t.books.UpdateOne(ctx, bson.M{"tenant": t.tenant, "_id": t.tenant}, bson.M{"$push": bson.M{"entries": entry}}, options.UpdateOne().SetUpsert(true))
	return err
}

// noteFragile is note on a connection that is cut before the write arrives, or before its answer does.
func (t turn) noteFragile(ctx context.Context, how string) error {
	with := options.UpdateOne().SetUpsert(true).SetComment(t.fragile(how))
	return only(t.books.UpdateOne(ctx, bson.M{"tenant": t.tenant, "_id": t.tenant}, bson.M{"$push": bson.M{"entries": t.id + " fragile"}}, with))
}

// setStatus sets and publishes the status of a document that all accounts share. Often that changes nothing.
func (t turn) setStatus(ctx context.Context) error {
	shared, status := statusAccount+t.tenant[1:], fmt.Sprint(t.account == "z")
	result, err := t.books.UpdateOne(ctx, bson.M{"tenant": shared, "_id": shared}, bson.M{"$set": bson.M{"status": status}}, options.UpdateOne().SetUpsert(true))
	if err != nil {
		return err
	}
	if result.ModifiedCount+result.UpsertedCount == 0 {
		time.Sleep(20 * time.Millisecond) // another lane may overtake it
	}
	return t.send(ctx, store.Message{Key: shared, Payload: []byte(status)})
}

func (t turn) startSaga(ctx context.Context, key string) error {
	joined, err := t.start(ctx, key)
	if err != nil {
		return err
	}
	return t.note(ctx, "saga joined %v", joined)
}

// count adds to a document that all accounts of a run share, so that lanes and sagas conflict.
func (t turn) count(ctx context.Context) error {
	hot := bson.M{"tenant": "h" + t.tenant[1:], "_id": "h" + t.tenant[1:]}
	_, err := t.books.UpdateOne(ctx, hot, bson.M{"$push": bson.M{"entries": "hot"}}, options.UpdateOne().SetUpsert(true))
	return err
}

func (t turn) failStatement(ctx context.Context) error {
	twice := bson.M{"tenant": t.tenant, "_id": bson.NewObjectID()}
	_, err := t.books.InsertMany(ctx, []any{twice, twice})
	return err
}

// steps are what handlers do. Those in mishaps are only drawn for marked orders.
var steps = map[string]func(ctx context.Context, t turn) error{
	"note": func(ctx context.Context, t turn) error { return t.note(ctx, "noted") },
	"insert-and-count": func(ctx context.Context, t turn) error {
		if _, err := t.books.InsertOne(ctx, bson.M{"tenant": t.tenant, "row": true}); err != nil {
			return err
		}
		count, err := t.books.CountDocuments(ctx, bson.M{"tenant": t.tenant, "row": true})
		if err != nil {
			return err
		}
		return t.note(ctx, "%d rows", count)
	},
	"open-cursor": func(ctx context.Context, t turn) error {
		_, err := t.books.Find(ctx, bson.M{"tenant": t.tenant}, options.Find().SetBatchSize(1))
		return err
	},
	"hot":        func(ctx context.Context, t turn) error { return t.count(ctx) },
	"start-saga": func(ctx context.Context, t turn) error { return t.startSaga(ctx, t.key) },
	"join-saga":  func(ctx context.Context, t turn) error { return t.startSaga(ctx, "first") },
	"missing": func(ctx context.Context, t turn) error {
		if err := t.books.FindOne(ctx, bson.M{"tenant": t.tenant, "_id": 0}).Err(); !errors.Is(err, mongo.ErrNoDocuments) {
			return err
		}
		return nil
	},
	"repeat-after-lost-answer": func(ctx context.Context, t turn) error {
		if err := t.noteFragile(ctx, loseAnswer); !mongo.IsNetworkError(err) {
			return err
		}
		return t.noteFragile(ctx, loseAnswer)
	},
	"ignore-lost-write": func(ctx context.Context, t turn) error {
		if err := t.noteFragile(ctx, loseRequest); !errors.Is(err, io.ErrClosedPipe) {
			return err
		}
		return nil
	},
	"set-status": func(ctx context.Context, t turn) error { return t.setStatus(ctx) },
	"too-late": func(ctx context.Context, t turn) error {
		ended, end := context.WithDeadline(ctx, time.Unix(0, 0))
		defer end()
		_ = t.note(ended, "too late")
		return nil
	},
	"publish": func(ctx context.Context, t turn) error {
		reused := []byte(t.id)
		defer clear(reused)
		return t.send(ctx, store.Message{Key: t.tenant, Payload: reused})
	},
	"publish-locked": func(ctx context.Context, t turn) error {
		return t.send(ctx, store.Message{Key: t.tenant, LockKey: true, Payload: []byte(t.id + " locked")})
	},
	"remind": func(ctx context.Context, t turn) error {
		canceled, err := t.cancel(ctx, t.tenant)
		if err == nil {
			err = t.send(ctx, store.Message{Key: t.tenant, Delay: time.Hour})
		}
		if err != nil {
			return err
		}
		return t.note(ctx, "canceled %d", canceled)
	},
	"ignored-error": func(ctx context.Context, t turn) error { _ = t.failStatement(ctx); return nil },
	"error":         func(ctx context.Context, t turn) error { return t.failStatement(ctx) },
	"permanent":     func(context.Context, turn) error { return dedup.Permanent(errors.New("never")) },
	"panic":         func(context.Context, turn) error { panic("boom") },
	"fail-once": func(_ context.Context, t turn) error {
		if t.first() {
			return errors.New("not yet")
		}
		return nil
	},
	"until-mended": func(_ context.Context, t turn) error {
		if !t.mended {
			return dedup.Permanent(errors.New("it has a bug"))
		}
		return nil
	},
}

var mishaps = []string{"repeat-after-lost-answer", "ignore-lost-write", "ignored-error", "error", "permanent", "panic", "fail-once", "until-mended"}

func (p program) handle(ctx context.Context, t turn) error {
	for _, one := range p.lines {
		if strings.Contains(t.marks, one.only) {
			if err := steps[one.step](ctx, t); err != nil {
				return fmt.Errorf("%s: %w", one.step, err)
			}
		}
	}
	return nil
}

// draw returns the program of a seed.
func draw(seed uint64) program {
	random, p := rand.New(rand.NewPCG(seed, 0)), program{seed: seed}
	pick := func(among ...string) string { return among[random.IntN(len(among))] }
	for _, name := range slices.Sorted(maps.Keys(wirings)) {
		if random.IntN(100) < wirings[name] {
			p.options = append(p.options, name)
		}
	}
	// A redrive goes through the deferred messages. With a version it would be stale, and a failed settlement must be resolved first.
	if p.has("redrive") {
		p.options = append(slices.DeleteFunc(p.options, func(name string) bool { return name == "defer" || name == "versioned" || name == "leased" }), "defer")
		p.lines = append(p.lines, line{"until-mended", "x"})
	}
	if p.has("leased") || p.has("cqrs") {
		p.options = slices.DeleteFunc(p.options, func(name string) bool { return name == "handle-all" })
	}
	for range 1 + random.IntN(5) {
		one := line{step: pick(slices.Sorted(maps.Keys(steps))...), only: pick("", "", "x", "y")}
		if slices.Contains(mishaps, one.step) {
			one.only = pick("x", "y")
		}
		p.lines = append(p.lines, one)
	}
	p.lines = append(p.lines, line{step: pick("note", "publish")})
	counts := make(map[string]int)
	for number := range 4 + random.IntN(6) {
		account := pick("a", "b", "z")
		counts[account]++
		p.orders = append(p.orders, order{fmt.Sprint("o", number), account, pick("", "", "", "x", "y"), fmt.Sprint(counts[account])})
	}
	for range random.IntN(4) {
		first := random.IntN(len(p.orders))
		p.orders = slices.Insert(p.orders, first+1+random.IntN(len(p.orders)-first), p.orders[first])
	}
	return p
}
