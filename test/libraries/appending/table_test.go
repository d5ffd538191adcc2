package appending_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func TestOutbox_ManualHoldsOnEveryKindOfTransaction(t *testing.T) {
	t.Parallel()
	for name, driver := range drivers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, driver)
			var running sync.WaitGroup
			turns := make(chan struct{}, atOnce) // t.Parallel would allow only as many as there are cores
			for _, of := range kinds {
				for _, one := range sentences {
					turns <- struct{}{}
					running.Go(func() {
						defer func() { <-turns }()
						t.Run(of.name+"/"+one.says, func(t *testing.T) { one.check(b.cell(t, of)) })
					})
				}
			}
			running.Wait()
		})
	}
}

// cell is one sentence on one kind of transaction. What runs in a transaction may be on another goroutine than the
// test's, and so uses assert.
type cell struct {
	*bed
	t    *testing.T
	st   backend
	kind kind
	name string // is its topic and its ordering key
}

var names atomic.Int64

func newName() string { return fmt.Sprint("case", names.Add(1)) }

func (b *bed) cell(t *testing.T, of kind) *cell {
	return &cell{bed: b, t: t, st: b.shared, kind: of, name: newName()}
}

// try runs body in a transaction of the cell's kind.
func (c *cell) try(body func(in *tx) error) error {
	ctx, cancel := context.WithTimeout(c.scoped(), patience)
	defer cancel()
	return c.kind.run(ctx, c, newName(), body)
}

func (c *cell) commit(body func(in *tx)) {
	c.t.Helper()
	require.NoError(c.t, c.try(func(in *tx) error { body(in); return nil }))
}

// twice runs first and rolls back, and then runs second for the same intent and commits.
func (c *cell) twice(first, second func(in *tx)) {
	c.t.Helper()
	runs := 0
	require.NoError(c.t, c.try(func(in *tx) error {
		if runs++; runs == 1 {
			first(in)
			return errAgain
		}
		second(in)
		return nil
	}))
	require.Equal(c.t, 2, runs)
}

// aside commits messages in another transaction.
func (c *cell) aside(messages ...outbox.Message) {
	c.t.Helper()
	assert.NoError(c.t, inOwn(sql.LevelDefault, false)(c.scoped(), c, "", func(in *tx) error { return outbox.Append(in.ctx, in.to, messages...) }))
}

func (c *cell) note(payload string) outbox.Message {
	return outbox.Message{Topic: c.name, Key: c.name, Payload: []byte(payload)}
}

// later is a note that waits for an hour, and has its payload as its ID.
func (c *cell) later(payload string) outbox.Message {
	one := c.note(payload)
	one.ID, one.Delay = c.name+payload, time.Hour
	return one
}

func (c *cell) append(in *tx, messages ...outbox.Message) {
	c.t.Helper()
	assert.NoError(c.t, outbox.Append(in.ctx, in.to, messages...))
}

// cancel cancels the result of later.
func (c *cell) cancel(in *tx, payload string) int {
	c.t.Helper()
	canceled, err := outbox.Cancel(in.ctx, in.to, outbox.Delayed{Topic: c.name, ID: c.name + payload})
	assert.NoError(c.t, err)
	return canceled
}

func (c *cell) holds(query string, args ...any) (is bool) {
	c.t.Helper()
	assert.NoError(c.t, c.db.Pool.QueryRow(c.t.Context(), query, args...).Scan(&is))
	return is
}

func (c *cell) until(what string, holds func() bool) {
	c.t.Helper()
	assert.Eventually(c.t, holds, patience, 5*time.Millisecond, "waiting until %s", what)
}

func (c *cell) delayed() string { return c.db.Schema + ".outbox_delayed" }

// makeDue lets an hour pass for the cell's delayed messages.
func (c *cell) makeDue() {
	c.t.Helper()
	_, err := c.db.Pool.Exec(c.t.Context(), `UPDATE `+c.delayed()+` SET due_at = due_at - interval '1 hour' WHERE topic = $1`, c.name)
	assert.NoError(c.t, err)
}

// anHourLater returns when the relay has taken the cell's delayed messages.
func (c *cell) anHourLater() {
	c.t.Helper()
	c.makeDue()
	c.until("nothing is delayed", func() bool { return c.holds(`SELECT count(*) = 0 FROM `+c.delayed()+` WHERE topic = $1`, c.name) })
}

// arrived returns all that was published with the cell's key. It sends a last message, which can overtake none.
func (c *cell) arrived() (all []store.Message) {
	c.t.Helper()
	last := c.note("")
	last.ID, last.Topic = newName(), "last"
	c.aside(last)
	c.until("the last message is published", func() bool {
		return slices.ContainsFunc(c.publishedFor(c.name), func(one store.Message) bool { return one.ID == last.ID })
	})
	return slices.DeleteFunc(c.publishedFor(c.name), func(one store.Message) bool { return one.Topic == last.Topic })
}

func (c *cell) payloads() (all []string) {
	c.t.Helper()
	for _, one := range c.arrived() {
		all = append(all, string(one.Payload))
	}
	return all
}

func (c *cell) expect(payloads ...string) {
	c.t.Helper()
	assert.Equal(c.t, payloads, c.payloads())
}

// readsAlone keeps apart the cases that read the outbox in serializable transactions, since those may conflict.
func (c *cell) readsAlone() {
	if c.kind.name == "own, serializable" {
		c.readers.Lock()
		c.t.Cleanup(c.readers.Unlock)
	}
}
