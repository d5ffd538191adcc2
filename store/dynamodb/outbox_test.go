package dynamodb_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

func note(key, payload string) store.Message {
	return store.Message{Topic: "notes", Key: key, Payload: []byte(payload)}
}

func (b *bed) send(messages ...store.Message) {
	b.t.Helper()
	require.NoError(b.t, b.Transact(b.t.Context(), func(ctx context.Context, _ *dynamodb.Tx) error { return b.Append(ctx, messages...) }))
}

// relay holds the bucket of the key "a".
type relay struct {
	*bed
	cursor store.Cursor
}

// relay takes all buckets, also from its former life.
func (b *bed) relay() *relay {
	b.t.Helper()
	lease, err := b.Lease(b.t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Hour, Fresh: true})
	require.NoError(b.t, err)
	return &relay{b, lease.Buckets[note("a", "").Bucket()].Cursor}
}

// next reads a page, in a new window if need be, and moves the cursor behind it without saving that.
func (r *relay) next() []store.Outgoing {
	r.t.Helper()
	if r.cursor.Between() {
		opening, err := r.Open(r.t.Context(), nil)
		require.NoError(r.t, err)
		r.cursor.Cur, r.cursor.High = opening.Cur, opening.High
	}
	pages, err := r.Read(r.t.Context(), []store.Cursor{r.cursor}, store.Limit{Messages: 1000, Bytes: 1 << 20})
	require.NoError(r.t, err)
	if r.cursor.Last = pages[0].Through; r.cursor.Last >= r.cursor.High {
		r.cursor = r.cursor.Finish()
	}
	return pages[0].Messages
}

func payloadsOf(messages []store.Outgoing) (payloads []string) {
	for _, one := range messages {
		payloads = append(payloads, string(one.Payload))
	}
	return payloads
}

// readAll goes through a window.
func (r *relay) readAll() (payloads []string) {
	r.t.Helper()
	for more := true; more; more = !r.cursor.Between() {
		payloads = append(payloads, payloadsOf(r.next())...)
		require.NoError(r.t, r.Save(r.t.Context(), r.cursor))
	}
	return payloads
}

func TestOutbox_KeepsTheOrderOfCommitsWhateverTheClocksSay(t *testing.T) {
	t.Parallel()
	ahead := open(t, dynamodb.Config{})
	behind := ahead.another()
	behind.wire.Skew(-time.Hour)
	slow, ctx := behind.begin("began first")
	require.NoError(t, behind.Append(ctx, note("a", "3")))
	ahead.send(note("a", "1"))
	// Another commit comes between this one's reading of the key's counter and its write.
	var once atomic.Bool
	behind.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation == "TransactWriteItems" && !once.Swap(true) {
			ahead.send(note("a", "2"))
		}
		return ""
	})
	require.NoError(t, slow.Commit(t.Context()))
	behind.send(note("a", "4"))
	require.Equal(t, []string{"1", "2", "3", "4"}, ahead.relay().readAll())
}

func TestOutbox_AQueryThatMissesAMessageDoesNotPublishItsSuccessor(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	for _, payload := range []string{"1", "2", "3"} {
		b.send(note("a", payload))
	}
	r := b.relay()
	b.wire.Edit(editing("Query", func(answer map[string]any) {
		if found, _ := answer["Items"].([]any); len(found) == 3 {
			answer["Items"] = slices.Delete(found, 1, 2)
		}
	}))
	require.Equal(t, []string{"1"}, payloadsOf(r.next()))
	b.wire.Edit(nil)
	require.NoError(t, r.Save(t.Context(), r.cursor))
	require.Equal(t, []string{"2", "3"}, r.readAll())
}

func TestOutbox_ReadsOnAfterAnEmptyPageAndABatchThatIsLeftUnprocessed(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	b.send(note("a", "1"), note("a", "2"))
	b.wire.Inject(first(2, "BatchGetItem", dynamotest.Throttled))
	r := b.relay()
	b.wire.Inject(first(2, "BatchWriteItem", dynamotest.Throttled))
	require.Equal(t, []string{"1", "2"}, r.readAll())
	require.Equal(t, 4, b.wire.Counts()[string(dynamotest.Throttled)])
	require.Empty(t, r.readAll())

	b.send(store.Message{Topic: "notes", Delay: time.Hour}, store.Message{Topic: "notes", Delay: time.Hour})
	b.wire.Edit(editing("Query", func(answer map[string]any) {
		if found, _ := answer["Items"].([]any); len(found) == 2 { // as if the first were gone
			gone := found[0].(map[string]any)
			answer["Items"], answer["LastEvaluatedKey"] = nil, map[string]any{"pk": gone["pk"], "sk": gone["sk"]}
		}
	}))
	state, err := b.State(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, state.Delayed)
}

func TestOutbox_TheNextOwnerDeletesWhatASavedCursorHasPassed(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	b.send(note("a", "1"))
	r := b.relay()
	require.Len(t, r.next(), 1)
	b.wire.Inject(first(sdkAttempts, "BatchWriteItem", dynamotest.Unsent))
	require.Error(t, r.Save(t.Context(), r.cursor))
	b.send(note("a", "2"))
	require.Equal(t, []string{"2"}, b.another().relay().readAll())
}

func TestOutbox_ParksMoreThanOneTransactionHolds(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	var sent []string
	for i := range 120 {
		sent = append(sent, fmt.Sprint(i))
	}
	for some := range slices.Chunk(sent, 60) {
		var messages []store.Message
		for _, payload := range some {
			messages = append(messages, note("a", payload))
		}
		b.send(messages...)
	}
	park := func(r *relay) error {
		var parked []store.Parked
		for _, one := range r.next() {
			parked = append(parked, store.Parked{Outgoing: one})
		}
		return r.Park(t.Context(), r.cursor, parked)
	}
	r := b.relay()
	var writes atomic.Int64
	b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation == "TransactWriteItems" && writes.Add(1) > 2 {
			return dynamotest.Unsent
		}
		return ""
	})
	require.Error(t, park(r), "the relay is cut off midway")
	next := b.another()
	r = next.relay()
	require.NoError(t, park(r))
	require.Empty(t, r.readAll())

	next.Advance(time.Minute) // each process knows the service's time only to the second
	held, err := r.ReadHoldup(t.Context(), r.cursor.Bucket, store.Limit{Messages: 1000, Bytes: 1 << 20}, nil)
	require.NoError(t, err)
	var due []store.Outgoing
	var outcomes []store.Outcome
	for _, one := range held.Due {
		due, outcomes = append(due, one.Outgoing), append(outcomes, store.Outcome{Number: one.Number, Published: true})
	}
	require.Equal(t, sent, payloadsOf(due))
	require.NoError(t, r.Settle(t.Context(), r.cursor, outcomes))
	state, err := r.State(t.Context())
	require.NoError(t, err)
	require.Zero(t, state.Parked)
}

// twin gives the one message that waits the number of another, as a process whose clock is behind may. The number is at the start
// of its place, and of its value after the layout.
func (b *bed) twin(number int64) {
	b.t.Helper()
	all, err := b.scan(b.t.Context(), aws.String(b.Table()))
	require.NoError(b.t, err)
	for _, row := range all {
		if row["pk"].(*types.AttributeValueMemberS).Value[0] != 'o' {
			continue
		}
		_, err := b.client.DeleteItem(b.t.Context(), &sdk.DeleteItemInput{TableName: aws.String(b.Table()), Key: item{"pk": row["pk"], "sk": row["sk"]}})
		require.NoError(b.t, err)
		value := row["val"].(*types.AttributeValueMemberB).Value
		_, size := binary.Varint(value[1:])
		row["sk"] = text(fmt.Sprintf("%016x", number) + row["sk"].(*types.AttributeValueMemberS).Value[16:])
		row["val"] = &types.AttributeValueMemberB{Value: append(binary.AppendVarint([]byte{value[0]}, number), value[1+size:]...)}
		_, err = b.client.PutItem(b.t.Context(), &sdk.PutItemInput{TableName: aws.String(b.Table()), Item: row})
		require.NoError(b.t, err)
	}
}

func TestOutbox_AMessageThatGetsTheNumberOfAnEarlierOneIsNotTakenForIt(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	neighbour := "b"
	for note(neighbour, "").Bucket() != note("a", "").Bucket() {
		neighbour += "b" + fmt.Sprint(len(neighbour))
	}
	b.send(note(neighbour, "earlier"))
	r := b.relay()
	earlier := r.next()[0]
	require.NoError(t, r.Park(t.Context(), r.cursor, []store.Parked{{Outgoing: earlier}}))
	b.send(note("a", "later"))
	b.twin(earlier.Number)

	r = b.another().relay() // which deletes again what the cursor has passed
	later := r.next()
	require.Equal(t, []string{"later"}, payloadsOf(later))
	require.Equal(t, earlier.Number, later[0].Number)
	for range 2 {
		require.NoError(t, r.Park(t.Context(), r.cursor, []store.Parked{{Outgoing: later[0]}}))
	}
	parked, err := r.ListParked(t.Context(), 0, 10, false)
	require.NoError(t, err)
	require.Len(t, parked, 2)
	require.Equal(t, "later", string(parked[1].Payload))
}

func TestOutbox_DelayedMessagesOfAKeyKeepTheirOrderAndAreNotEarly(t *testing.T) {
	t.Parallel()
	ahead := open(t, dynamodb.Config{})
	behind := ahead.another()
	behind.wire.Skew(-time.Minute)
	message := store.Message{Topic: "notes", Key: "a", Delay: time.Hour}
	before := time.Now()
	for i, from := range []*bed{ahead, behind} {
		message.Payload = fmt.Append(nil, i)
		from.send(message)
	}
	opening, err := ahead.Open(t.Context(), nil)
	require.NoError(t, err)
	after, err := ahead.Now(t.Context())
	require.NoError(t, err)
	require.False(t, after.Add(opening.NextDue).Before(before.Add(message.Delay)))

	ahead.Advance(2 * time.Hour)
	moved, err := ahead.MoveDue(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, 2, moved)
	require.Equal(t, []string{"0", "1"}, ahead.relay().readAll())
}
