package appending_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

var sentences = []struct {
	says  string
	check func(c *cell)
}{
	{"a message is published if and only if its transaction commits, and not before", func(c *cell) {
		c.twice(func(in *tx) { c.append(in, c.note("rolled back"), c.later("rolled back")) }, func(in *tx) {
			c.append(in, c.note("committed"))
			c.expect()
		})
		c.anHourLater()
		c.expect("committed")
	}},
	{"a message is published as it was appended, even if its memory is reused", unchanged},
	{"messages keep the order in which they were appended, in whichever way", inOrder},
	{"a rolled back savepoint discards its messages and no others", savepoints},
	{"an invalid message is refused with all of its call, and the transaction goes on", refusals},
	{"an empty ID is derived from the intent, and random without one", emptyIDs},
	{"a repeated ID is stored once, and gets another for another topic", repeatedIDs},
	{"a message inherits trace and correlation ID, and loses the headers of a redrive", inherited},
	{"after its transaction nothing is appended or canceled", func(c *cell) {
		var ended *tx
		c.commit(func(in *tx) { ended = in })
		ctx := context.WithoutCancel(ended.ctx)
		for _, to := range []store.Appender{ended.to, ended.bound} {
			require.ErrorIs(c.t, outbox.Append(ctx, to, c.note("late")), store.ErrTxClosed)
			_, err := outbox.Cancel(ctx, to, outbox.Delayed{Topic: c.name, Key: c.name})
			require.ErrorIs(c.t, err, store.ErrTxClosed)
		}
		c.expect()
	}},
	{"a commit wakes the relays, or Wake does", waking},
	{"transactions that lock a common row first are published in commit order", lockedRow},
	{"a transaction with LockKey waits for one that has the key", lockedKey},
	{"a delay counts from COMMIT, and the message takes its place when it ends", delays},
	{"transactions that overlap do not conflict, and their delays end in commit order", func(c *cell) {
		c.commit(func(in *tx) {
			c.append(in, c.later("2"))
			assert.NoError(c.t, in.exec(`SAVEPOINT sent`))
			assert.NoError(c.t, inOwn(sql.LevelSerializable, false)(c.scoped(), c, "", func(other *tx) error {
				return outbox.Append(other.ctx, other.to, c.later("1"))
			}))
			c.append(in, c.later("3"))
		})
		c.anHourLater()
		c.expect("1", "2", "3")
	}},
	{"a canceled message is not published if its transaction commits, and is otherwise", func(c *cell) {
		c.readsAlone()
		c.aside(c.later("1"), c.later("2"), c.later("3"))
		c.twice(func(in *tx) { assert.Equal(c.t, 1, c.cancel(in, "1")) }, func(in *tx) {
			assert.Equal(c.t, []int{1, 0, 0}, []int{c.cancel(in, "2"), c.cancel(in, "2"), c.cancel(in, "unknown")})
			assert.NoError(c.t, in.savepoint(func(store.Appender) { assert.Equal(c.t, 1, c.cancel(in, "3")) }))
		})
		c.anHourLater()
		c.expect("1", "3")
	}},
	{"a transaction cancels what it has delayed, by ID or by key, and may delay it again", cancelOwn},
	{"a message is canceled or published, never both, and Cancel says which", cancelRace},
}

func unchanged(c *cell) {
	sent := func() outbox.Message {
		return outbox.Message{
			ID: "id \u00e4" + c.name, Topic: c.name, Key: c.name, Payload: []byte("\x00\xff{}\\x"),
			Headers: map[string]string{"é": `"quoted" \u0000`, "empty": ""},
		}
	}
	c.commit(func(in *tx) {
		one := sent()
		assert.NoError(c.t, in.to.Append(in.ctx, one, outbox.Message{Topic: c.name, Key: c.name}))
		clear(one.Payload)
		clear(one.Headers)
	})
	got := c.arrived()
	require.Len(c.t, got, 2)
	require.Equal(c.t, sent(), got[0])
	require.Empty(c.t, got[1].Payload)
	require.Empty(c.t, got[1].Headers)
}

type issued struct {
	Order string `json:"order" once:"key"`
}

// event is a note as a message of Watermill.
func (c *cell) event(ctx context.Context, payload string) *message.Message {
	msg := message.NewMessageWithContext(ctx, "", []byte(payload))
	msg.Metadata.Set(outbox.MetadataKey, c.name)
	return msg
}

func inOrder(c *cell) {
	c.commit(func(in *tx) {
		c.append(in, c.note("1"), c.note("2"))
		assert.NoError(c.t, outbox.Append(in.ctx, in.bound, c.note("3")))
		assert.NoError(c.t, in.exec(`SELECT 1`))
		assert.NoError(c.t, outbox.NewPublisher(in.to).Publish(c.name, c.event(in.ctx, "4"), c.event(in.ctx, "5")))
		assert.NoError(c.t, in.publish(c.name, issued{c.name}))
		c.append(in, c.note("7"))
	})
	c.expect("1", "2", "3", "4", "5", `{"order":"`+c.name+`"}`, "7")
	got := c.publishedFor(c.name)
	require.Empty(c.t, got[3].Headers, "the metadata of the key is no header")
	require.Equal(c.t, map[string]string{"name": "issued"}, got[5].Headers)
}

func savepoints(c *cell) {
	again := c.note("again")
	again.ID = c.name
	c.commit(func(in *tx) {
		c.append(in, c.note("before"))
		assert.NoError(c.t, in.savepoint(func(bound store.Appender) {
			c.append(in, c.note("inside"), c.later("inside"), again)
			assert.NoError(c.t, outbox.Append(in.ctx, bound, c.note("inside, by its transaction")))
			assert.Error(c.t, in.exec(`SELECT 1 / 0`))
		}))
		assert.NoError(c.t, in.exec(`SAVEPOINT kept`))
		c.append(in, c.note("released"))
		assert.NoError(c.t, in.exec(`RELEASE kept`))
		c.append(in, again)
	})
	c.anHourLater()
	c.expect("before", "released", "again")
}

func refusals(c *cell) {
	largest := c.note("")
	largest.Payload = make([]byte, store.DefaultMaxMessageBytes-2*len(c.name))
	c.commit(func(in *tx) {
		for field, bad := range map[string]outbox.Message{
			"Topic":   {},
			"Key":     {Topic: "t", Key: strings.Repeat("x", 256)},
			"ID":      {Topic: "t", ID: "sec\x00ret"},
			"value":   {Topic: "t", Headers: map[string]string{"a": "secret\xff"}},
			"Headers": {Topic: "t", Headers: map[string]string{"a": strings.Repeat("x", store.MaxHeaderBytes)}},
			"Payload": {Topic: c.name + "x", Key: c.name, Payload: largest.Payload},
			"Delay":   {Topic: "t", Delay: -1},
			"LockKey": {Topic: "t", LockKey: true},
		} {
			err := outbox.Append(in.ctx, in.to, c.note("beside it"), bad)
			assert.ErrorIs(c.t, err, store.ErrMessage)
			assert.ErrorContains(c.t, err, field)
			assert.NotContains(c.t, fmt.Sprint(err), "secret")
		}
		_, err := outbox.Cancel(in.ctx, in.to, outbox.Delayed{Topic: c.name, ID: "\x00"})
		assert.ErrorIs(c.t, err, store.ErrMessage)
		assert.ErrorIs(c.t, outbox.NewPublisher(in.to).Publish(c.name, c.event(in.ctx, ""), c.event(in.ctx, "x"+string(largest.Payload))), store.ErrMessage)
		c.append(in, largest)
	})
	got := c.arrived()
	require.Len(c.t, got, 2, "a publisher keeps the messages before its error")
	require.Equal(c.t, len(largest.Payload), len(got[1].Payload))
}

func emptyIDs(c *cell) {
	c.readsAlone()
	var lost string
	c.twice(func(in *tx) {
		c.append(in, c.note("1"))
		assert.NoError(c.t, in.exec(`SAVEPOINT sent`)) // nothing is buffered after that
		err := in.exec(`DO $$ BEGIN RAISE 'ID<%>', (SELECT message_id FROM (SELECT message_id, topic FROM ` + c.db.Schema + `.outbox
			UNION ALL SELECT message_id, topic FROM ` + c.db.Schema + `.outbox_staged) AS appended WHERE topic = '` + c.name + `'); END $$`)
		_, lost, _ = strings.Cut(fmt.Sprint(err), "ID<")
		lost, _, _ = strings.Cut(lost, ">")
		assert.NoError(c.t, in.exec(`ROLLBACK TO sent`))
	}, func(in *tx) {
		assert.NoError(c.t, outbox.Append(in.ctx, in.bound, c.note("1")))
		c.append(in, c.note("2"), c.note("3"))
	})
	c.commit(func(in *tx) { c.append(in, c.note("of another intent")) })
	got, ids := c.arrived(), map[string]bool{}
	for _, one := range got {
		ids[one.ID] = true
	}
	require.Len(c.t, ids, 4)
	require.Len(c.t, lost, len(got[0].ID))
	require.Equal(c.t, c.kind.unit, got[0].ID == lost)
}

func repeatedIDs(c *cell) {
	on := func(topic string) outbox.Message { return outbox.Message{ID: c.name, Topic: topic, Key: c.name} }
	c.commit(func(in *tx) {
		c.append(in, on("first"), on("first"), on("second"), on("second"))
		c.append(in, on("third"))
	})
	c.aside(on("first"))
	third := c.name // your own transaction is known to the store for one call
	if c.kind.unit || c.kind.given {
		third = dedup.CopyMessageID(c.name, "third")
	}
	var got []string
	for _, one := range c.arrived() {
		got = append(got, one.Topic+" "+one.ID)
	}
	require.Equal(c.t, []string{"first " + c.name, "second " + dedup.CopyMessageID(c.name, "second"), "third " + third, "first " + c.name}, got)
}

func inherited(c *cell) {
	const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	cause := message.NewMessage("cause", nil)
	cause.Metadata = message.Metadata{"traceparent": trace, "correlation_id": "c", "other": "stays"}
	c.commit(func(in *tx) {
		ctx, one, event := outbox.WithIncoming(in.ctx, cause), c.note(""), c.event(in.ctx, "")
		one.Headers = map[string]string{store.HeaderRedriven: "1", "oncebox_redrive": "billing"}
		event.Metadata.Set("oncebox_redrive", "billing")
		event.SetContext(ctx)
		assert.NoError(c.t, errors.Join(outbox.Append(ctx, in.to, one), outbox.NewPublisher(in.to).Publish(c.name, event)))
	})
	got := c.arrived()
	require.Len(c.t, got, 2)
	for _, one := range got {
		require.Equal(c.t, map[string]string{"traceparent": trace, "correlation_id": "c"}, one.Headers)
	}
}

func waking(c *cell) {
	var err error
	c.st, err = c.open() // whose bell no other case rings
	require.NoError(c.t, err)
	rung, stop := c.st.Appended()
	defer stop()
	c.commit(func(in *tx) {
		c.append(in, c.note("1"))
		assert.Empty(c.t, rung)
	})
	if !c.kind.unit {
		require.Empty(c.t, rung)
		c.st.Wake()
	}
	require.Len(c.t, rung, 1)
	c.expect("1")
}

// behind runs body in a transaction of the cell's kind, while another is open. That one has run first, and runs last
// and commits once the cell's waits for it.
func (c *cell) behind(first, body, last func(in *tx)) {
	ended := make(chan error, 1)
	require.NoError(c.t, inOwn(sql.LevelDefault, false)(c.scoped(), c, "", func(other *tx) error {
		assert.NoError(c.t, other.exec(`SET LOCAL application_name = `+c.name))
		first(other)
		go func() { ended <- c.try(func(in *tx) error { body(in); return nil }) }()
		c.until("a transaction waits for the other", func() bool {
			return len(ended) > 0 || c.holds(`
SELECT EXISTS (
  SELECT FROM pg_stat_activity AS waiting, pg_stat_activity AS other
  WHERE waiting.datname = current_database() AND other.datname = current_database() AND other.application_name = $1
    AND CASE WHEN waiting.wait_event_type = 'Lock' THEN other.pid = ANY (pg_blocking_pids(waiting.pid)) END)`, c.name)
		})
		last(other)
		return nil
	}))
	require.NoError(c.t, <-ended)
}

func lockedRow(c *cell) {
	_, err := c.db.Pool.Exec(c.t.Context(), `INSERT INTO public.account VALUES ($1)`, c.name)
	require.NoError(c.t, err)
	lock := func(in *tx) {
		assert.NoError(c.t, in.exec(`SELECT FROM public.account WHERE name = '`+c.name+`' FOR UPDATE`))
	}
	c.behind(lock, func(in *tx) { lock(in); c.append(in, c.note("second")) }, func(in *tx) { c.append(in, c.note("first")) })
	c.expect("first", "second")
}

func lockedKey(c *cell) {
	locking := func(payload string) func(*tx) {
		return func(in *tx) {
			publisher := outbox.NewPublisherWith(in.to, outbox.Config{LockKeys: true})
			assert.NoError(c.t, publisher.Publish(c.name, c.event(in.ctx, payload)))
		}
	}
	c.behind(locking("1"), locking("3"), locking("2"))
	c.expect("1", "2", "3")
}

func delays(c *cell) {
	var beforeCommit time.Time
	c.commit(func(in *tx) {
		event := c.event(in.ctx, "1")
		event.Metadata.Set(outbox.MetadataDelay, "1h")
		assert.NoError(c.t, outbox.NewPublisher(in.to).Publish(c.name, event))
		assert.NoError(c.t, in.exec(`SAVEPOINT sent`))
		c.append(in, c.later("2"), c.note("now"), c.later("3"))
		assert.NoError(c.t, c.db.Pool.QueryRow(in.ctx, `SELECT clock_timestamp()`).Scan(&beforeCommit))
	})
	require.True(c.t, c.holds(`SELECT bool_and(due_at - interval '1 hour' BETWEEN $2 AND clock_timestamp()) FROM `+c.delayed()+` WHERE topic = $1`,
		c.name, beforeCommit))
	c.expect("now")
	c.anHourLater()
	c.expect("now", "1", "2", "3")
}

func cancelOwn(c *cell) {
	c.readsAlone()
	c.commit(func(in *tx) {
		c.append(in, c.note("now"), c.later("1"))
		assert.Equal(c.t, 1, c.cancel(in, "1"))
		assert.NoError(c.t, in.publish(c.name, issued{c.name}, func(m *outbox.Message) { m.Delay = time.Hour }))
		c.append(in, c.later("2"))
		canceled, err := in.cancel(outbox.Delayed{Topic: c.name, Key: c.name})
		assert.NoError(c.t, err)
		assert.Equal(c.t, 2, canceled)
		c.append(in, c.later("1"))
	})
	c.anHourLater()
	c.expect("now", "1")
}

// cancelRace cancels messages one by one, from when they are due. The relay takes those that it gets first.
func cancelRace(c *cell) {
	c.readsAlone()
	var all []outbox.Message
	for i := range 12 {
		all = append(all, c.later(strconv.Itoa(i)))
	}
	c.aside(all...)
	var missed []string
	require.NoError(c.t, c.try(func(in *tx) error {
		c.makeDue()
		missed = nil
		for i, one := range all {
			canceled, err := outbox.Cancel(in.ctx, in.to, outbox.Delayed{Topic: c.name, ID: one.ID})
			if conflict, is := errors.AsType[interface {
				error
				SQLState() string
			}](err); is && conflict.SQLState() == "40001" && !c.kind.unit && !c.kind.given {
				return errAgain // its snapshot still has the message
			}
			assert.NoError(c.t, err)
			if canceled == 0 {
				missed = append(missed, string(one.Payload))
			}
			if i == len(all)-2 { // so that the last is too late, and the relay has passed those that are held
				c.until("the relay has the last", func() bool {
					return c.holds(`SELECT count(*) = 0 FROM `+c.delayed()+` WHERE message_id = $1`, all[i+1].ID)
				})
			}
		}
		return nil
	}))
	c.anHourLater()
	require.Contains(c.t, missed, "11")
	require.ElementsMatch(c.t, missed, c.payloads())
}
