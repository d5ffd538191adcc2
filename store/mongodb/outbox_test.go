package mongodb_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

// keyIn returns an ordering key of a bucket.
func keyIn(bucket int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key-", i); (store.Message{Key: key}).Bucket() == bucket {
			return key
		}
	}
}

// relay holds all buckets, and reads two messages at a time.
type relay struct {
	bed
	cursors []store.Cursor
}

func (b bed) relay(id byte) *relay {
	lease, err := b.Lease(b.t.Context(), store.LeaseRequest{Relay: store.RelayID{id}, For: time.Minute})
	require.NoError(b.t, err)
	r := &relay{bed: b}
	for _, one := range lease.Buckets {
		r.cursors = append(r.cursors, one.Cursor)
	}
	require.Len(b.t, r.cursors, store.Buckets)
	return r
}

// next reads a bucket's next page, and moves its cursor without saving it.
func (r *relay) next(bucket int) []store.Outgoing {
	cursor := &r.cursors[bucket]
	if cursor.Between() {
		opening, err := r.Open(r.t.Context(), nil)
		require.NoError(r.t, err)
		cursor.Cur, cursor.High = opening.Cur, opening.High
	}
	pages, err := r.Read(r.t.Context(), []store.Cursor{*cursor}, store.Limit{Messages: 2, Bytes: 1 << 20})
	require.NoError(r.t, err)
	if cursor.Last = pages[0].Through; cursor.Last >= cursor.High {
		*cursor = cursor.Finish()
	}
	return pages[0].Messages
}

func idsOf(messages []store.Outgoing) (ids []string) {
	for _, one := range messages {
		ids = append(ids, one.ID)
	}
	return ids
}

func (r *relay) page(bucket int) []string {
	ids := idsOf(r.next(bucket))
	require.NoError(r.t, r.Save(r.t.Context(), r.cursors[bucket]))
	return ids
}

func (r *relay) drain(bucket int) (ids []string) {
	for page := r.page(bucket); len(page) > 0; page = r.page(bucket) {
		ids = append(ids, page...)
	}
	return ids
}

func (b bed) send(ctx context.Context, ids ...string) {
	for _, id := range ids {
		require.NoError(b.t, b.Append(ctx, store.Message{Topic: "t", ID: id, Key: keyIn(0)}))
	}
}

func (b bed) commit(ids ...string) {
	unit, ctx := b.take(ids[0])
	b.send(ctx, ids...)
	require.NoError(b.t, unit.Commit(ctx))
}

func TestOutbox_ATransactionThatCommitsAmidAWindowKeepsItsOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b := on.bed(t)
		r, other := b.relay(1), "other"
		for (store.Message{Key: other}).Bucket() != 0 {
			other += "x"
		}
		late := func(ctx context.Context, id string) {
			require.NoError(t, b.Append(ctx, store.Message{Topic: "t", ID: id, Key: other}))
		}
		require.NoError(t, b.inOwnTransaction(mongodb.WithScope(t.Context(), "zenith"), func(ctx context.Context) error {
			late(ctx, "late 1")
			b.commit("a", "b", "c")
			late(ctx, "late 2")
			b.commit("d")
			require.Equal(t, []string{"a", "b"}, r.page(0))
			return nil
		}))
		rest := r.drain(0)
		require.ElementsMatch(t, []string{"late 1", "late 2", "c", "d"}, rest)
		require.Less(t, slices.Index(rest, "late 1"), slices.Index(rest, "late 2"))
	})
}

func TestOutbox_ANewOwnerDeletesWhatTheFormerHasPassed(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b := on.bed(t)
		b.commit("a", "b", "c")
		var rows []any
		cursor, err := b.db.Collection("oncebox_outbox").Find(t.Context(), bson.M{"message_id": bson.M{"$ne": "c"}})
		require.NoError(t, errors.Join(err, cursor.All(t.Context(), &rows)))
		require.Equal(t, []string{"a", "b"}, b.relay(1).page(0))
		_, err = b.db.Collection("oncebox_outbox").InsertMany(t.Context(), rows) // as if it had died before it deleted them
		require.NoError(t, errors.Join(err, b.Leave(t.Context(), store.RelayID{1})))
		require.Equal(t, []string{"c"}, bedIn(t, b.db, mongodb.Config{}).relay(2).drain(0))
	})
}

func TestOutbox_IsReadToItsEndWithoutASave(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	b.commit("a", "b", "c", "d", "e")
	r := b.relay(1)
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, idsOf(slices.Concat(r.next(0), r.next(0), r.next(0))))
}

// Two shards may give the same stamp.
func TestOutbox_MessagesWithOneStampAreAllPublishedOrParkedInOrder(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	b.commit("a", "b", "c")
	stamp := func(id string, count uint32) {
		_, err := b.db.Collection("oncebox_outbox").UpdateOne(t.Context(), bson.M{"message_id": id}, bson.M{"$set": bson.M{"stamp": bson.Timestamp{T: 1000, I: count}}})
		require.NoError(t, err)
	}
	stamp("a", 1)
	stamp("b", 1)
	stamp("c", 2)
	r, read := b.relay(1), []string(nil)
	for len(read) < 3 {
		page := r.next(0)
		require.NotEmpty(t, page)
		require.True(t, len(page) == 1 || page[0].Number < page[1].Number)
		var parked []store.Parked
		for _, one := range page {
			parked, read = append(parked, store.Parked{Outgoing: one}), append(read, one.ID)
		}
		require.NoError(t, b.Park(t.Context(), r.cursors[0], parked))
	}
	require.Empty(t, r.drain(0))
	held, err := b.ReadHoldup(t.Context(), 0, store.Limit{Messages: 10, Bytes: 100}, nil)
	require.NoError(t, err)
	var due []string
	for _, one := range held.Due {
		due = append(due, one.ID)
	}
	require.Equal(t, read, due)
	require.ElementsMatch(t, []string{"a", "b", "c"}, due)
	require.Equal(t, "c", due[2])
}

func TestOwnTransaction_CommitsOrUndoesMessagesAndCancellations(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b, undo := on.bed(t), errors.New("undo")
		later := store.Message{Topic: "t", ID: "later", Key: keyIn(0), Delay: time.Hour}
		require.NoError(t, b.inOwnTransaction(t.Context(), func(ctx context.Context) error { return b.Append(ctx, later) }))
		for _, end := range []error{undo, nil} {
			require.Equal(t, end, b.inOwnTransaction(t.Context(), func(ctx context.Context) error {
				b.send(ctx, fmt.Sprint(end))
				canceled, err := b.Cancel(ctx, store.Delayed{Topic: "t", ID: "later"})
				require.NoError(t, err)
				require.Equal(t, 1, canceled)
				return end
			}))
		}
		b.Advance(2 * time.Hour)
		moved, err := b.MoveDue(t.Context(), 10)
		require.NoError(t, err)
		require.Zero(t, moved)
		require.Equal(t, []string{"<nil>"}, b.relay(1).drain(0))
		require.ErrorIs(t, b.db.Client().UseSession(t.Context(), func(ctx context.Context) error { return b.Append(ctx, later) }), store.ErrNoTx)
	})
}

func TestCancel_DoesNotMissAMessageThatIsYoungerThanItsTransaction(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	_, canceling := b.take("cancel")
	unit, ctx := b.take("send")
	require.NoError(t, errors.Join(b.Append(ctx, store.Message{Topic: "t", ID: "later", Delay: time.Hour}), unit.Commit(ctx)))
	_, err := b.Cancel(canceling, store.Delayed{Topic: "t", ID: "later"})
	require.ErrorIs(t, err, store.ErrConflict)
}

func TestDeferred_KeepsANewCauseAndItsMessage(t *testing.T) {
	t.Parallel()
	keys, err := sealed.New()
	require.NoError(t, err)
	for _, config := range []mongodb.Config{{}, {Encryption: keys}} {
		b, of := bedIn(t, replicaSet.database(t), config), store.Retrier{Consumer: billing, Topic: "t"}
		take := func() store.Due {
			taken, _, err := b.TakeDeferred(t.Context(), of, 1, time.Minute)
			require.NoError(t, err)
			require.Len(t, taken, 1)
			return taken[0]
		}
		_, err = b.Defer(t.Context(), store.Deferred{
			ID: [16]byte{1}, Lane: [16]byte{2}, Consumer: billing, Topic: "t", MessageID: "m", Metadata: map[string]string{headers.Cause: "old"}, Payload: []byte("order"),
		}, 0)
		require.NoError(t, err)
		due := take()
		due.Metadata[headers.Cause], due.Amended = "new", true
		require.NoError(t, b.ReturnDeferred(t.Context(), due, 0))
		lanes, err := b.ListLanes(t.Context(), billing.Name, 10)
		require.NoError(t, err)
		due = take()
		require.Equal(t, []string{"new", "m", "order"}, []string{lanes[0].Cause, due.MessageID, string(due.Payload)})
	}
}

func TestLetter_LargerThanADocumentIsKeptRedrivenAndDeletedWhole(t *testing.T) {
	t.Parallel()
	keys, err := sealed.New()
	require.NoError(t, err)
	b, of := bedIn(t, replicaSet.database(t), mongodb.Config{Encryption: keys}), store.Retrier{Consumer: billing, Topic: "t"}
	letter := store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, Topic: "t", Metadata: map[string]string{"a": "b"}, Payload: bytes.Repeat([]byte("0123456789"), 1_700_000)}
	require.NoError(t, b.Quarantine(t.Context(), letter))
	_, err = b.TendDeferred(t.Context(), of, 0, 1)
	require.NoError(t, err)
	redrive := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID(), Who: "operator", Why: "fixed"}}
	_, err = open(t, b.db, mongodb.Config{}).Redrive(t.Context(), redrive)
	require.ErrorIs(t, err, store.ErrUnreadable)
	_, err = b.Redrive(t.Context(), redrive)
	require.NoError(t, err)

	taken, _, err := b.TakeDeferred(t.Context(), of, 1, time.Minute)
	require.NoError(t, err)
	require.True(t, bytes.Equal(letter.Payload, taken[0].Payload))
	require.NotZero(t, headers.FailedBefore(taken[0].Metadata, letter.MessageID))
	delete(taken[0].Metadata, headers.Redrive)
	require.Equal(t, letter.Metadata, taken[0].Metadata)
	require.NoError(t, b.FinishDeferred(t.Context(), taken[0]))
	left, err := b.db.Collection("oncebox_parts").CountDocuments(t.Context(), bson.M{})
	require.NoError(t, err)
	require.Zero(t, left)
}

func TestLetter_WhoseIDOrTopicIsLargerThanADocumentIsKeptFoundAndRedrivenWhole(t *testing.T) {
	t.Parallel()
	b, of := replicaSet.bed(t), store.Retrier{Consumer: billing, Topic: "t"}
	long := strings.Repeat("0123456789", 1_700_000) + "ann@example.com"
	byID := store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, Topic: "t", MessageID: long}
	byTopic := store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, Topic: long, MessageID: "m"}
	for _, letter := range []store.DeadLetter{byID, byTopic} {
		require.NoError(t, b.Quarantine(t.Context(), letter))
		listed, err := b.ListLetters(t.Context(), store.LetterQuery{Topic: letter.Topic}, 10)
		require.NoError(t, err)
		require.Len(t, listed, 1)
		found, err := b.FindLetter(t.Context(), listed[0].ID)
		require.NoError(t, err)
		require.Equal(t, letter.ID(), found.DeadLetter.ID(), "a digest of both")
	}
	shown := 0
	_, err := b.Search(t.Context(), "letters", nil, func(one store.Content) {
		if slices.ContainsFunc(one.Fields, func(field store.ContentField) bool { return string(field.Value) == long }) {
			shown++
		}
	})
	require.NoError(t, err)
	require.Equal(t, 2, shown, "an erasure sees all of it")

	_, err = b.TendDeferred(t.Context(), of, 0, 1)
	require.NoError(t, err)
	_, err = b.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: byID.ID(), Who: "operator", Why: "fixed"}})
	require.NoError(t, err)
	taken, _, err := b.TakeDeferred(t.Context(), of, 1, time.Minute)
	require.NoError(t, err)
	require.True(t, len(taken) == 1 && taken[0].MessageID == long)
}

func TestSweep_DeletesNothingByAServersClockAlone(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	b.commit("1")
	b.Advance(100 * billing.Retention)
	for _, one := range []struct {
		clock   time.Time
		removed int64
	}{{time.Now(), 0}, {time.Time{}, 1}} {
		done, err := b.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 10, Clock: one.clock})
		require.NoError(t, err)
		require.Equal(t, one.removed, done.Removed)
	}
}

func TestSweep_KeepsTheClaimsThatAnUnreadLetterMayBeACopyOf(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	sweep := func() int64 {
		done, err := b.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 10})
		require.NoError(t, err)
		return done.Removed
	}
	b.commit("1")
	b.Advance(billing.Retention * 3 / 4)
	require.NoError(t, b.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: "m-1"}))
	b.Advance(billing.Retention * 3 / 4)
	require.Zero(t, sweep())
	b.Advance(billing.Retention * 3 / 8)
	require.EqualValues(t, 1, sweep())
}
