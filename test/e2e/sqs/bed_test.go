package sqs_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

const patience = 2 * time.Minute

// The kinds of queue, by the end of their names.
const standard, fifo = "", ".fifo"

// The operations.
const receiving, deleting, changing, sending = "ReceiveMessage", "DeleteMessageBatch", "ChangeMessageVisibilityBatch", "SendMessageBatch"

// secret is in keys, headers and payloads, and must be in no log and no error.
const secret = "hunter2"

// bed is a queue, and a client for what is tested.
type bed struct {
	t      *testing.T
	kind   string
	queue  sqstest.Queue
	client *sdk.Client
	wire   *sqstest.Wire
	log    logged
}

func setup(t *testing.T, kind string) *bed {
	t.Helper()
	t.Parallel()
	b := &bed{t: t, kind: kind, queue: sqstest.NewQueue(t, kind, nil)}
	b.client, b.wire = sqstest.Client(t)
	t.Cleanup(func() { require.NotContains(t, b.log.String(), secret) })
	return b
}

func onBothKinds(t *testing.T, test func(t *testing.T, b *bed)) {
	t.Helper()
	t.Parallel()
	for name, kind := range map[string]string{"standard": standard, "FIFO": fifo} {
		t.Run(name, func(t *testing.T) { test(t, setup(t, kind)) })
	}
}

func (b *bed) logger() *slog.Logger { return slog.New(slog.NewTextHandler(&b.log, nil)) }

func (b *bed) until(what string, holds func() bool) {
	b.t.Helper()
	await.True(b.t, patience, 20*time.Millisecond, holds, "waiting until %s; the log:\n%s", what, &b.log)
}

func (b *bed) untilLogged(text string) {
	b.t.Helper()
	b.until("the log has "+text, func() bool { return strings.Contains(b.log.String(), text) })
}

func (b *bed) length() int {
	b.t.Helper()
	left, err := b.queue.Len(b.t.Context())
	require.NoError(b.t, err)
	return left
}

func (b *bed) untilEmpty() {
	b.t.Helper()
	b.until("the queue is empty", func() bool { return b.length() == 0 })
}

// produce sends as a program without oncebox does.
func (b *bed) produce(messages ...brokers.Message) {
	b.t.Helper()
	producer, err := brokers.Open(b.t.Context(), brokers.SQS, brokers.Environment())
	require.NoError(b.t, err)
	require.NoError(b.t, producer.Publish(b.t.Context(), b.queue.Name, messages...))
}

func (b *bed) send(group string, bodies ...string) {
	b.t.Helper()
	all := make([]brokers.Message, len(bodies))
	for i, body := range bodies {
		all[i] = brokers.Message{Key: group, Payload: []byte(body), Headers: map[string]string{"session": secret}}
	}
	b.produce(all...)
}

// pretend adds attributes to every queue, since ElasticMQ keeps neither a retention nor a size limit.
func (b *bed) pretend(attributes map[string]string) {
	b.wire.Edit(func(asked sqstest.Request, answer []byte) []byte {
		var said struct{ Attributes map[string]string }
		if asked.Operation == "GetQueueAttributes" && json.Unmarshal(answer, &said) == nil && said.Attributes != nil {
			maps.Copy(said.Attributes, attributes)
			answer, _ = json.Marshal(said)
		}
		return answer
	})
}

// withRedrivePolicy replaces the queue, and returns its dead-letter queue.
func (b *bed) withRedrivePolicy(receives int) (dead sqstest.Queue) {
	dead = b.queue
	b.queue = sqstest.NewQueue(b.t, b.kind, map[string]string{"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":"%d"}`, dead.ARN, receives)})
	return dead
}

// fail gives a fault to the first requests of an operation.
func (b *bed) fail(operation string, fault sqstest.Fault, times int) {
	var failed list[bool]
	b.wire.Inject(func(asked sqstest.Request) sqstest.Fault {
		return when(asked.Operation == operation && failed.add(true) <= times, fault)
	})
}

func when(is bool, fault sqstest.Fault) sqstest.Fault {
	if is {
		return fault
	}
	return ""
}

// entriesOf collects those of an operation from now on.
func (b *bed) entriesOf(operation string) *list[sqstest.Entry] {
	all := new(list[sqstest.Entry])
	b.wire.Inject(func(asked sqstest.Request) sqstest.Fault {
		if asked.Operation == operation {
			all.add(asked.Entries...)
		}
		return ""
	})
	return all
}

// reader is a subscription.
type reader struct {
	*sqs.Subscriber
	t        *testing.T
	messages <-chan *message.Message
}

// subscribe defaults to a visibility that no test outlasts.
func (b *bed) subscribe(config sqs.Config) reader {
	b.t.Helper()
	config.Client, config.Logger = b.client, watermill.NewSlogLogger(b.logger())
	config.Visibility, config.CloseTimeout = cmp.Or(config.Visibility, time.Hour), cmp.Or(config.CloseTimeout, time.Millisecond)
	sub, err := sqs.NewSubscriber(config)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = sub.Close() }) // a test may leave a message unanswered
	messages, err := sub.Subscribe(b.t.Context(), b.queue.Name)
	require.NoError(b.t, err)
	return reader{sub, b.t, messages}
}

func (r reader) next() *message.Message {
	r.t.Helper()
	return await.Receive(r.t, patience, r.messages, "no message has come")
}

// ack returns the payloads of the next messages.
func (r reader) ack(count int) (payloads []string) {
	r.t.Helper()
	for range count {
		msg := r.next()
		payloads = append(payloads, string(msg.Payload))
		msg.Ack()
	}
	return payloads
}

func numbered(format string, count int) (all []string) {
	for i := range count {
		all = append(all, fmt.Sprintf(format, i))
	}
	return all
}

// missing returns the name of a queue that is deleted after the test, if it exists by then.
func (b *bed) missing() string {
	name, ctx := "oncebox_"+rand.Text()+b.kind, context.WithoutCancel(b.t.Context())
	b.t.Cleanup(func() {
		if named, err := b.queue.Client.GetQueueUrl(ctx, &sdk.GetQueueUrlInput{QueueName: &name}); err == nil {
			_ = sqstest.Queue{URL: *named.QueueUrl, Client: b.queue.Client}.Delete(ctx)
		}
	})
	return name
}

// list is safe for concurrent use.
type list[T any] struct {
	mu    sync.Mutex
	items []T
}

func (l *list[T]) add(more ...T) (length int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, more...)
	return len(l.items)
}

func (l *list[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}

type logged struct{ list[byte] }

func (l *logged) Write(line []byte) (int, error) {
	l.add(line...)
	return len(line), nil
}

func (l *logged) String() string { return string(l.all()) }
