package streams_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/outbox"
)

// transaction is one of a producer. No fault touches its connection, so its outcome is always known.
type transaction struct {
	*span
	bed      *bed
	tx       pgx.Tx
	producer string
	random   *rand.Rand
}

// begin opens a transaction, which takes its ID at once, and may write.
func (b *bed) begin(ctx context.Context, producer string, random *rand.Rand) *transaction {
	x := &transaction{span: &span{}, bed: b, producer: producer, random: random}
	b.judge.tick(func(now int) { x.began = now })
	x.tx = must(b.pool.Begin(ctx))
	must(x.tx.Exec(ctx, `SELECT pg_current_xact_id()`))
	if random.IntN(2) == 0 {
		x.write(ctx)
	}
	return x
}

// write adds a few rows or events, or more than a poll takes, or rows that a savepoint takes back.
func (x *transaction) write(ctx context.Context) {
	count := 1 + x.random.IntN(3)
	if x.random.IntN(50) == 0 {
		count = 101 + x.random.IntN(150)
	}
	switch kind := x.random.IntN(10); {
	case kind < 4:
		events := make([]outbox.Message, count)
		for i := range events {
			key := fmt.Sprint("event-", x.producer, "-", x.random.IntN(3))
			events[i] = outbox.Message{ID: x.bed.judge.add(x.span, key, true), Topic: topic, Key: key, Payload: []byte(eventPayload)}
		}
		check(outbox.Append(ctx, x.bed.store.Tx(x.tx), events...))
	case kind == 4:
		savepoint := must(x.tx.Begin(ctx))
		x.insert(ctx, &span{}, count)
		check(savepoint.Rollback(ctx))
	default:
		x.insert(ctx, x.span, count)
	}
}

func (x *transaction) insert(ctx context.Context, in *span, count int) {
	ids := make([]string, count)
	for i := range ids {
		ids[i] = x.bed.judge.add(in, fmt.Sprint("row-", x.random.IntN(6)), false)
	}
	must(x.tx.Exec(ctx, `INSERT INTO watermill_orders (uuid, metadata)
SELECT id, json_build_object($2::text, split_part(id, '/', 1)) FROM unnest($1::text[]) AS id`, ids, outbox.MetadataKey))
}

// end writes once more, and commits or rolls back.
func (x *transaction) end(ctx context.Context, commits bool) {
	if x.write(ctx); !commits {
		check(x.tx.Rollback(ctx))
		x.bed.judge.count("rollbacks")
		return
	}
	x.bed.judge.tick(func(int) { x.commits = true })
	check(x.tx.Commit(ctx))
	x.bed.judge.tick(func(now int) { x.committed = now })
	x.bed.judge.count("commits")
}

// produce runs one transaction after another until stopping ends.
func (b *bed) produce(stopping context.Context, name string, random *rand.Rand) {
	for ctx := context.WithoutCancel(stopping); stopping.Err() == nil; {
		x := b.begin(ctx, name, random)
		pause(random, pick(random, time.Millisecond, poll, 3*poll, 30*poll))
		x.end(ctx, random.IntN(6) > 0)
		pause(random, poll)
	}
}

func pick[T any](random *rand.Rand, among ...T) T { return among[random.IntN(len(among))] }

func pause(random *rand.Rand, atMost time.Duration) {
	time.Sleep(time.Duration(random.Int64N(int64(atMost))))
}
