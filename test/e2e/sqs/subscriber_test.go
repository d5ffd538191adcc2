package sqs_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

func TestSubscriber_EachWrongFieldIsNamed(t *testing.T) {
	t.Parallel()
	_, err := sqs.NewSubscriber(sqs.Config{Concurrency: -1, Batch: -1, Visibility: time.Millisecond, NackDelay: -1, MaxAttempts: -1, CloseTimeout: -1})
	for field := range strings.FieldsSeq("Client Concurrency Batch Visibility NackDelay MaxAttempts CloseTimeout") {
		require.ErrorContains(t, err, field+": ")
	}
	_, err = sqs.NewSink(nil)
	require.ErrorContains(t, err, "Client: ")
}

func TestSubscriber_DeletesOnlyAfterTheAckAndDescribesEachDelivery(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		b.produce(brokers.Message{Key: "a", Payload: []byte("1"), Headers: map[string]string{"colour": "red", "sqs_group": "forged", "sqs_receive_count": "9"}})
		r := b.subscribe(sqs.Config{NackDelay: time.Millisecond})
		first := r.next()
		sent, err := time.Parse(time.RFC3339, first.Metadata["sqs_timestamp"])
		require.NoError(t, err)
		require.WithinDuration(t, time.Now(), sent, patience)
		require.Subset(t, first.Metadata, map[string]string{"colour": "red", "sqs_receive_count": "1", "sqs_message_id": first.UUID})
		require.Equal(t, map[string]string{fifo: "a"}[b.kind], first.Metadata["sqs_group"])
		first.Nack()

		second := r.next()
		require.Subset(t, second.Metadata, map[string]string{"sqs_receive_count": "2", "sqs_message_id": first.UUID, "sqs_timestamp": first.Metadata["sqs_timestamp"]})
		require.Zero(t, b.wire.Counts()[deleting])
		second.Ack()
		b.untilEmpty()
		require.Empty(t, b.log.String())
	})
}

func TestSubscriber_ExtendsWhatRunsAndWhatWaits(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		b.send("a", "1", "2", "3")
		changes := b.entriesOf(changing)
		b.subscribe(sqs.Config{Visibility: 2 * time.Second}).next()
		b.until("each is extended", func() bool {
			handles := make(map[string]bool)
			for _, one := range changes.all() {
				require.Equal(t, 2, *one.VisibilityTimeout)
				handles[one.ReceiptHandle] = true
			}
			return len(handles) >= 3
		})
	})
}

func TestSubscriber_ANackHoldsItsGroupBackForItsDelayAndNoOther(t *testing.T) {
	b := setup(t, fifo)
	b.send("a", numbered("a%d", 12)...)
	changes := b.entriesOf(changing)
	r := b.subscribe(sqs.Config{Concurrency: 4, NackDelay: 2 * time.Hour})
	require.Equal(t, []string{"a0"}, r.ack(1))
	r.next().Nack()
	b.until("it is returned", func() bool { return len(changes.all()) > 0 })
	require.InDelta(t, 7200, *changes.all()[0].VisibilityTimeout, patience.Seconds())
	b.send("b", numbered("b%d", 12)...)
	require.Equal(t, numbered("b%d", 12), r.ack(12))
	b.until("only that group is left", func() bool { return b.length() == 11 })
}

func TestSubscriber_GroupsRunAtOnceAndKeepTheirOrderAmongNacks(t *testing.T) {
	b := setup(t, fifo)
	want, got, nacked := make(map[string][]string), make(map[string][]string), make(map[string]bool)
	for _, group := range numbered("g%d", 4) {
		want[group] = numbered(group+"/%d", 25)
		b.send(group, want[group]...)
	}
	r := b.subscribe(sqs.Config{Concurrency: 4, NackDelay: time.Millisecond})
	one, other := r.next(), r.next()
	require.NotEqual(t, one.Metadata["sqs_group"], other.Metadata["sqs_group"])
	one.Nack()
	other.Nack()
	for acked := 0; acked < 100; {
		msg := r.next()
		if body, group := string(msg.Payload), msg.Metadata["sqs_group"]; strings.HasSuffix(body, "3") && !nacked[body] {
			nacked[body] = msg.Nack()
		} else {
			got[group], acked = append(got[group], body), acked+1
			msg.Ack()
		}
	}
	require.Equal(t, want, got)
	b.untilEmpty()
}

func TestSubscriber_CloseDeletesWhatIsAckedAndReturnsTheRestAtOnce(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		b.send("a", numbered("%d", 5)...)
		b.wire.Inject(func(asked sqstest.Request) sqstest.Fault { // SQS may still serve a poll that was given up
			return when(asked.Operation == receiving && b.wire.Counts()[receiving] > 1, sqstest.Unsent)
		})
		r := b.subscribe(sqs.Config{CloseTimeout: patience})
		acked := r.ack(1)
		require.NoError(t, r.Close())
		b.wire.Inject(nil)
		require.ElementsMatch(t, numbered("%d", 5), append(acked, b.subscribe(sqs.Config{}).ack(4)...))
		b.untilEmpty()
	})
}

func TestSubscriber_OutlastsTheFaultsOfEachRequest(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		operation string
		fault     sqstest.Fault
		logged    string
	}{
		{receiving, sqstest.Throttled, ""},
		{receiving, "OverLimit", ""},
		{deleting, sqstest.Throttled, "can't be deleted"},
		{deleting, sqstest.Lost, "can't be deleted"},
		{changing, sqstest.Internal, "can't be changed"},
	} {
		t.Run(one.operation+" "+string(one.fault), func(t *testing.T) {
			b := setup(t, fifo)
			b.send("a", "1", "2")
			b.fail(one.operation, one.fault, map[bool]int{true: 1, false: 3}[one.fault == "OverLimit"]) // the SDK tries the others three times
			r := b.subscribe(sqs.Config{NackDelay: time.Millisecond})
			r.next().Nack()
			require.Equal(t, []string{"1", "2"}, r.ack(2))
			b.untilEmpty()
			b.untilLogged(one.logged)
		})
	}
}

func TestSubscriber_LogsAnOutageAndAsksOnceASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, m := simulate(t, standard, 1, 1)
		m.deniedUntil = time.Now().Add(time.Minute)
		r := b.subscribe(sqs.Config{})
		r.ack(1)
		require.InDelta(t, 60, m.asked(), 5)
		time.Sleep(time.Minute)
		require.Regexp(t, `^.*Broker is unavailable.*AccessDenied.*\n.*Broker is back.*\n$`, b.log.String())
	})
}

func TestSubscriber_MessagesOfALostAnswerComeAgain(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		b.send("a", "1")
		b.fail(receiving, sqstest.Lost, 1)
		visibility := map[string]time.Duration{standard: time.Second, fifo: time.Hour}[b.kind] // a FIFO queue repeats its answer
		require.Equal(t, []string{"1"}, b.subscribe(sqs.Config{Visibility: visibility}).ack(1))
	})
}

func TestSubscriber_RepeatsOnlyTheDeletionsThatMayYetWork(t *testing.T) {
	b := setup(t, standard)
	b.send("", "1", "2", "3", "4")
	var seen list[sqstest.Entry]
	b.wire.FailEntries(func(_ sqstest.Request, entry sqstest.Entry) sqstest.Fault {
		return map[int]sqstest.Fault{1: sqstest.Internal, 2: sqstest.Throttled, 3: "ReceiptHandleIsInvalid"}[seen.add(entry)]
	})
	r := b.subscribe(sqs.Config{})
	r.ack(4)
	b.until("one is left", func() bool { return b.length() == 1 })
	require.NoError(t, r.Close())
	require.Len(t, seen.all(), 6)
	require.Contains(t, b.log.String(), "can't be deleted")
	require.NotContains(t, b.log.String(), seen.all()[0].ReceiptHandle)
}

func TestSubscriber_WaitsForAMissingQueueAndRefusesWhatCanBeNone(t *testing.T) {
	b := setup(t, standard)
	b.queue.Name = b.missing()
	r := b.subscribe(sqs.Config{})
	b.untilLogged("Queue is missing")
	_, err := sqstest.Create(t.Context(), b.queue.Client, b.queue.Name, nil)
	require.NoError(t, err)
	b.send("", "1")
	require.Equal(t, []string{"1"}, r.ack(1))
	for _, topic := range []string{"", "orders.placed", b.queue.ARN, strings.Replace(b.queue.URL, "//", "//me:"+secret+"@", 1)} {
		_, err = r.Subscribe(t.Context(), topic)
		require.ErrorContains(t, err, "a topic is the URL of a queue, or its name")
		require.NotContains(t, err.Error(), secret)
	}
}

func TestSubscriber_NamesARedrivePolicyThatStrikesFirst(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		needed := map[string]int{standard: 3, fifo: 30}[b.kind]
		b.withRedrivePolicy(1000)
		b.subscribe(sqs.Config{MaxAttempts: 3})
		require.Empty(t, b.log.String())
		b.withRedrivePolicy(needed)
		b.subscribe(sqs.Config{MaxAttempts: 3})
		require.Contains(t, b.log.String(), "which covers an outage of")

		b.queue = sqstest.NewQueue(t, b.kind, nil)
		dead := b.withRedrivePolicy(1)
		b.send("a", "1")
		r := b.subscribe(sqs.Config{MaxAttempts: 3, NackDelay: time.Millisecond})
		require.Contains(t, b.log.String(), fmt.Sprint("maxReceiveCount is 1, and MaxAttempts 3 needs ", needed))
		r.next().Nack()
		b.untilLogged("SQS moves it")
		b.queue = dead
		b.until("it is moved", func() bool { return b.length() == 1 })
	})
}
