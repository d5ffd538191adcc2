package storetest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// note is a message with a payload.
func note(key, payload string) store.Message {
	return store.Message{Topic: "notes", Key: key, Payload: []byte(payload)}
}

// send appends in the unit.
func (b bench) send(unit store.Unit, messages ...store.Message) {
	b.t.Helper()
	require.NoError(b.t, b.Outbox.Append(unit.Context(b.t.Context()), messages...))
}

// commit appends in a unit of its own and commits it.
func (b bench) commit(key string, messages ...store.Message) {
	b.t.Helper()
	unit := b.take(claimOf(b.t, key))
	b.send(unit, messages...)
	require.NoError(b.t, unit.Commit(b.t.Context()))
}

func appending() []fact {
	return []fact{
		{"messages of a unit come out when it commits, and not before", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			unit := b.take(claimOf(t, "1"))
			b.send(unit, note("a", "1"), note("a", "2"))
			require.Empty(t, reader.payloads())
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, []string{"1", "2"}, reader.payloads())
			require.Empty(t, reader.payloads(), "they come out once")
		}},
		{"a rolled back unit leaves no message", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			unit := b.take(claimOf(t, "1"))
			b.send(unit, note("a", "1"))
			require.NoError(t, unit.Rollback(t.Context()))
			require.Empty(t, reader.payloads())
		}},
		{"a unit that tracks its use knows of a write and of a message", withUnits | withOutbox, func(t *testing.T, b bench) {
			for name, use := range map[string]func(store.Unit){
				"write":   func(unit store.Unit) { require.NoError(t, b.Write(unit.Context(t.Context()), "1")) },
				"message": func(unit store.Unit) { b.send(unit, note("a", "1")) },
			} {
				unit := b.take(claimOf(t, name))
				if tracking, is := unit.(store.Tracking); is {
					require.False(t, tracking.Used(), name)
					use(unit)
					require.True(t, tracking.Used(), name)
				}
				require.NoError(t, unit.Rollback(t.Context()))
			}
		}},
		{"an aborted unit leaves no message", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			unit := b.take(claimOf(t, "1"))
			b.send(unit, note("a", "1"))
			require.NoError(t, b.Abort(unit.Context(t.Context())))
			require.ErrorIs(t, unit.Commit(t.Context()), store.ErrAborted)
			require.Empty(t, reader.payloads())
		}},
		{"outside a unit, and after it, nothing can be appended", withUnits | withOutbox, func(t *testing.T, b bench) {
			require.ErrorIs(t, b.Outbox.Append(t.Context(), note("a", "1")), store.ErrNoTx)
			unit := b.take(claimOf(t, "1"))
			ctx := unit.Context(t.Context())
			require.NoError(t, unit.Commit(t.Context()))
			require.ErrorIs(t, b.Outbox.Append(ctx, note("a", "1")), store.ErrTxClosed)
		}},
		{"ids are the same on every run of an intent", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			unit := b.take(claimOf(t, "1"))
			b.send(unit, note("a", "1"))
			require.NoError(t, unit.Rollback(t.Context()))
			b.commit("1", note("a", "1"), note("a", "2"))
			read := reader.read()
			claim := claimOf(t, "1").ID
			require.Equal(t, b.messageID(claim, 0), read[0].ID)
			require.Equal(t, b.messageID(claim, 1), read[1].ID)
		}},
		{"one id and topic is stored once in a unit, with another topic it gets an id of its own", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			one := store.Message{ID: "mine", Topic: "first", Key: "a"}
			other := one
			other.Topic = "second"
			unit := b.take(claimOf(t, "1"))
			b.send(unit, one, other)
			if !b.Repeats {
				b.send(unit, one, other)
			}
			require.NoError(t, unit.Commit(t.Context()))
			read := reader.read()
			require.Len(t, read, 2)
			require.Equal(t, "mine", read[0].ID)
			require.Equal(t, dedup.CopyMessageID("mine", "second"), read[1].ID)
		}},
		{"a message comes out as it was, byte for byte", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			sent := store.Message{
				ID: "id", Topic: "topic", Key: "key \u00e4", Payload: []byte("\x00\xff{}"),
				Headers: map[string]string{"base64": "base64:x", "é": `"quoted" \u0000`, "empty": ""},
			}
			b.commit("1", sent, store.Message{Topic: "bare"})
			read := reader.read()
			byTopic := map[string]store.Outgoing{read[0].Topic: read[0], read[1].Topic: read[1]}
			require.Equal(t, sent, byTopic["topic"].Message)
			require.Empty(t, byTopic["bare"].Payload)
			require.Empty(t, byTopic["bare"].Headers)
		}},
		{"a message that can't be sent is refused with its fields, and none is stored", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			unit := b.take(claimOf(t, "1"))
			ctx := unit.Context(t.Context())
			for field, bad := range map[string]store.Message{
				"Topic":   {Payload: []byte("secret")},
				"Key":     {Topic: "t", Key: strings.Repeat("x", 256)},
				"ID":      {Topic: "t", ID: "sec\x00ret"},
				"Headers": {Topic: "t", Headers: map[string]string{"a": "secret\r\nb: c"}},
				"Payload": {Topic: "t", Payload: make([]byte, 1_000_001)},
				"Delay":   {Topic: "t", Delay: -1},
				"LockKey": {Topic: "t", LockKey: true},
			} {
				err := b.Outbox.Append(ctx, note("a", "good"), bad)
				require.ErrorIs(t, err, store.ErrMessage)
				require.ErrorContains(t, err, field)
				require.NotContains(t, err.Error(), "secret")
			}
			require.NoError(t, unit.Commit(t.Context()))
			require.Empty(t, reader.payloads())
		}},
		{"a delayed message comes out when its time has come", withUnits | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			late := note("a", "late")
			late.Delay = time.Hour
			b.commit("1", late, note("a", "now"))
			require.Equal(t, []string{"now"}, reader.payloads())
			moved, err := b.Outbox.MoveDue(t.Context(), 10)
			require.NoError(t, err)
			require.Zero(t, moved)
			b.advance(late.Delay + b.Skew)
			opening, err := b.Outbox.Open(t.Context(), nil)
			require.NoError(t, err)
			require.True(t, opening.Due)
			moved, err = b.Outbox.MoveDue(t.Context(), 10)
			require.NoError(t, err)
			require.Equal(t, 1, moved)
			require.Equal(t, []string{"late"}, reader.payloads())
		}},
		{"units that lock a key commit one after another", withUnits | withOutbox, lockKeys},
		{"a commit with messages rings, one without does not", withUnits | withOutbox, func(t *testing.T, b bench) {
			rung, stop := b.Outbox.Appended()
			defer stop()
			b.commit("1")
			select {
			case <-rung:
				t.Fatal("rung for nothing")
			default:
			}
			b.commit("2", note("a", "1"))
			select {
			case <-rung:
			case <-time.After(patience):
				t.Fatal("not rung")
			}
		}},
	}
}

// lockKeys appends under one key in many units at once, which must not deadlock or fail.
func lockKeys(t *testing.T, b bench) {
	reader := b.reader()
	failures := make(chan error, 16)
	for i := range 16 {
		go func() {
			err := sendLocked(t, b, i)
			for b.Conflicts && errors.Is(err, store.ErrConflict) {
				err = sendLocked(t, b, i)
			}
			failures <- err
		}()
	}
	for range 16 {
		require.NoError(t, <-failures)
	}
	require.Len(t, reader.payloads(), 32)
}

// sendLocked commits a unit that locks two keys, in an order that depends on its number.
func sendLocked(t *testing.T, b bench, number int) error {
	unit, held, err := b.Inbox.Begin(t.Context(), claimOf(t, string(rune('a'+number))))
	if err != nil || held != nil {
		return cmp.Or(err, errors.New("held"))
	}
	one, two := note("x", "1"), note("y", "2")
	one.LockKey, two.LockKey = true, true
	if number%2 == 0 {
		one, two = two, one
	}
	return errors.Join(b.Outbox.Append(unit.Context(t.Context()), one, two), unit.Commit(t.Context()))
}

// later is a message that waits for an hour, and has its id as its payload.
func later(id, key string) store.Message {
	return store.Message{ID: id, Topic: "notes", Key: key, Payload: []byte(id), Delay: time.Hour}
}

func (b bench) cancelIn(ctx context.Context, which store.Delayed) (int, error) {
	canceler, _ := b.Outbox.(store.Canceler) // the facts ask for it
	return canceler.Cancel(ctx, which)
}

// cancel cancels notes in the unit.
func (b bench) cancel(unit store.Unit, id, key string) int {
	b.t.Helper()
	canceled, err := b.cancelIn(unit.Context(b.t.Context()), store.Delayed{Topic: "notes", ID: id, Key: key})
	require.NoError(b.t, err)
	return canceled
}

// anHourLater moves the messages that are due then.
func (b bench) anHourLater() (moved int) {
	b.t.Helper()
	b.advance(time.Hour + time.Minute)
	moved, err := b.Outbox.MoveDue(b.t.Context(), 100)
	require.NoError(b.t, err)
	return moved
}

func canceling() []fact {
	const needs = withUnits | withOutbox | withCanceler
	return []fact{
		{"the delayed messages of a topic are canceled by id, by key or by both, and no others", needs, cancelSelected},
		{"a unit cancels what it has appended, and may append it again", needs, func(t *testing.T, b bench) {
			reader, unit := b.reader(), b.take(claimOf(t, "1"))
			b.send(unit, later("1", "a"), later("2", "a"), note("a", "now"))
			require.Equal(t, 2, b.cancel(unit, "", "a"))
			b.send(unit, later("2", "a"))
			require.NoError(t, unit.Commit(t.Context()))
			b.anHourLater()
			require.Equal(t, []string{"now", "2"}, reader.payloads())
		}},
		{"a canceled message is not moved while its unit is open, and is after a rollback", needs, func(t *testing.T, b bench) {
			reader := b.reader()
			b.commit("1", later("1", "a"), later("2", "b"))
			unit := b.take(claimOf(t, "2"))
			require.Equal(t, 1, b.cancel(unit, "1", ""))
			b.anHourLater()
			require.Equal(t, []string{"2"}, reader.payloads())
			require.NoError(t, unit.Rollback(t.Context()))
			b.anHourLater()
			require.Equal(t, []string{"1"}, reader.payloads())
		}},
		{"a message that was moved is not canceled", needs, func(t *testing.T, b bench) {
			reader := b.reader()
			b.commit("1", later("1", "a"))
			b.anHourLater()
			unit := b.take(claimOf(t, "2"))
			require.Zero(t, b.cancel(unit, "1", ""))
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, []string{"1"}, reader.payloads())
		}},
		{"a handler of a batch cancels what an earlier one has appended", needs | withBatches, func(t *testing.T, b bench) {
			reader, batch := b.reader(), b.takeAll(asked(t, "1", "2")...)
			require.NoError(t, b.Outbox.Append(batch.Context(t.Context(), 0), later("1", "a"), later("2", "a")))
			_, err := batch.Done(0)
			require.NoError(t, err)
			canceled, err := b.cancelIn(batch.Context(t.Context(), 1), store.Delayed{Topic: "notes", ID: "1"})
			require.NoError(t, errors.Join(err, batch.Commit(t.Context())))
			require.Equal(t, 1, canceled)
			b.anHourLater()
			require.Equal(t, []string{"2"}, reader.payloads())
		}},
		{"of two units that cancel a message, the second gets it only if the first rolls back", needs, cancelTwice},
		{"canceling needs an open unit, a topic, and an id or a key", needs, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			for _, bad := range []store.Delayed{{Topic: "secret"}, {ID: "secret"}, {Topic: "notes", Key: "secret\x00"}} {
				_, err := b.cancelIn(unit.Context(b.t.Context()), bad)
				require.ErrorIs(t, err, store.ErrMessage)
				require.NotContains(t, err.Error(), "secret")
			}
			require.NoError(t, unit.Commit(t.Context()))
			_, err := b.cancelIn(unit.Context(b.t.Context()), store.Delayed{Topic: "notes", ID: "1"})
			require.ErrorIs(t, err, store.ErrTxClosed)
		}},
	}
}

func cancelSelected(t *testing.T, b bench) {
	elsewhere := later("copied", "c")
	elsewhere.Topic, elsewhere.Payload = "other", []byte("other topic")
	reader := b.reader()
	b.commit("1", later("1", "a"), later("2", "a"), later("3", "b"), later("4", "b"), later("5", ""), elsewhere, later("copied", "d"))
	unit := b.take(claimOf(t, "2"))
	require.Zero(t, b.cancel(unit, "1", "b"))
	require.Equal(t, 1, b.cancel(unit, "1", "a"))
	require.Zero(t, b.cancel(unit, "1", ""), "it is counted once")
	require.Equal(t, 2, b.cancel(unit, "", "b"))
	require.Equal(t, 1, b.cancel(unit, "5", ""))
	require.Zero(t, b.cancel(unit, "", "c"))
	require.Equal(t, 1, b.cancel(unit, "copied", ""), "a copy is found by the id that it was given")
	require.NoError(t, unit.Commit(t.Context()))
	require.Equal(t, 2, b.anHourLater())
	require.ElementsMatch(t, []string{"2", "other topic"}, reader.payloads())
}

func cancelTwice(t *testing.T, b bench) {
	for id, commits := range map[string]bool{"committed": true, "rolled back": false} {
		b.commit(id, later(id, "a"))
		first, second := b.take(claimOf(t, id+" 1")), b.take(claimOf(t, id+" 2"))
		require.Equal(t, 1, b.cancel(first, id, ""))
		end, want, ended := first.Rollback, 1, make(chan error, 1)
		if commits {
			end, want = first.Commit, 0
		}
		if b.Conflicts {
			_, err := b.cancelIn(second.Context(t.Context()), store.Delayed{Topic: "notes", ID: id})
			require.ErrorIs(t, err, store.ErrConflict)
			require.ErrorIs(t, second.Commit(t.Context()), store.ErrConflict)
			ended <- end(t.Context())
			second = b.take(claimOf(t, id+" 2"))
		} else {
			go func() { ended <- end(t.Context()) }()
		}
		require.Equal(t, want, b.cancel(second, id, ""), id)
		require.NoError(t, errors.Join(<-ended, second.Commit(t.Context())))
	}
	require.Zero(t, b.anHourLater())
}

// messageID returns the ID of a claim's message in the backend's namespace, which only a lease shows.
func (b bench) messageID(claim dedup.ClaimID, ordinal int) string {
	b.t.Helper()
	var lease store.RecordLease
	if records, has := b.Inbox.(store.Records); has {
		var err error
		lease, _, err = records.Take(b.t.Context(), recordOf(b.t, rand.Text()))
		require.NoError(b.t, err)
	}
	return dedup.NewMessageID(dedup.NamespacedID(claim, lease.Namespace), ordinal)
}
