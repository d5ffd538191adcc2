package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer"
)

// createEffect numbers the rows in the order in which they were written. Nothing refuses a second row of a message.
const createEffect = `
CREATE TABLE %s.effect (
	id         bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	number     integer     NOT NULL,
	key        text        NOT NULL,
	body       text        NOT NULL,
	written_at timestamptz NOT NULL DEFAULT clock_timestamp()
)`

const insertEffect = `INSERT INTO %s.effect (number, key, body) VALUES ($1, $2, $3)`

// patience is how long nothing may happen before what is missing counts as lost.
const patience = 2 * consumer.MaxNackHold

// books count what went wrong.
type books struct {
	lost      int // messages without a row that the plan does not excuse
	doubled   int // rows after a message's first
	overtaken int // messages that a later one of their key has passed, unless they are dead letters
}

func (b *books) add(other books) {
	b.lost, b.doubled, b.overtaken = b.lost+other.lost, b.doubled+other.doubled, b.overtaken+other.overtaken
}

func (b books) String() string {
	return fmt.Sprintf("lost=%d doubled=%d overtaken=%d", b.lost, b.doubled, b.overtaken)
}

// audit compares a plan with the numbers of the rows, in their order, and of the dead letters.
func (p plan) audit(rows, letters []int) (found books) {
	written, dead := make([]bool, p.messages), make([]bool, p.messages)
	newest := make(map[int]int) // by key
	for _, n := range rows {
		key := p.key(n)
		if written[n] {
			found.doubled++
		} else if n < newest[key] {
			found.overtaken++
		}
		written[n], newest[key] = true, max(newest[key], n)
	}
	for _, n := range letters {
		dead[n] = true
	}
	for n := range p.messages {
		switch {
		case written[n], dead[n] && p.mayDie(n):
		case dead[n], !p.mayWait(n):
			found.lost++
		case n < newest[p.key(n)]:
			found.overtaken++
		}
	}
	return found
}

// books reads the rows and the dead letters of a turn.
func (t *turn) books(ctx context.Context) (found books, dead int, err error) {
	rows, err := t.numbers(ctx, `SELECT number FROM `+t.schema+`.effect ORDER BY id`)
	if err != nil {
		return found, 0, err
	}
	letters, err := t.numbers(ctx, `SELECT (metadata->>'`+numberHeader+`')::integer FROM `+t.schema+`.dead_letter`)
	return t.plan.audit(rows, letters), len(letters), err
}

func (t *turn) numbers(ctx context.Context, query string) ([]int, error) {
	rows, err := t.Admin.Query(ctx, query)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[int])
}

// reach waits until about so many messages have ended, and returns how many have: fewer if patience ran out. It asks
// little of the database, which is being measured, and so counts rows that were rolled back, too.
func (t *turn) reach(ctx context.Context, goal int) (ended int, err error) {
	query := `SELECT (SELECT coalesce(max(id), 0) FROM ` + t.schema + `.effect) + (SELECT count(*) FROM ` + t.schema + `.dead_letter)`
	return t.poll(ctx, func() (int, bool, error) {
		err := t.Admin.QueryRow(ctx, query).Scan(&ended)
		return ended, ended >= goal, err
	})
}

// drain waits until no message is missing, or patience runs out.
func (t *turn) drain(ctx context.Context) error {
	goal := t.plan.awaited()
	if ended, err := t.reach(ctx, goal); err != nil || ended < goal {
		return err
	}
	_, err := t.poll(ctx, func() (int, bool, error) {
		found, _, err := t.books(ctx)
		return found.lost, found.lost == 0, err
	})
	return err
}

// poll returns the last count: when it is done, or has been the same for longer than patience.
func (t *turn) poll(ctx context.Context, look func() (count int, done bool, err error)) (int, error) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for last, since := -1, time.Now(); ; {
		count, done, err := look()
		if count != last {
			last, since = count, time.Now()
		}
		if done || err != nil || time.Since(since) > patience {
			return count, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return count, context.Cause(ctx)
		}
	}
}
