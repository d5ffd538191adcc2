package sqs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/payload"
)

// Config is the configuration of a [Subscriber].
type Config struct {
	// Client sends the requests. If its HTTP client has a timeout, that must exceed a long poll of 20 s. Required.
	Client *sdk.Client
	// Concurrency is how many messages or batches a subscription runs at once. Those of a FIFO group run in turn. Defaults to 1.
	Concurrency int
	// Batch is how many messages may share a transaction. Defaults to 1.
	Batch int
	// Visibility is how long the messages of a killed process stay hidden, from 1 s to 1 h. It replaces the queue's own
	// timeout, and is extended while a message waits or runs, for up to 12 hours. Defaults to 30 s.
	Visibility time.Duration
	// NackDelay is how long a nacked message stays hidden, unless its consumer asks for another delay. Delays are rounded up to
	// seconds, and cut to 12 hours and to half of the message's remaining retention. If its consumer counts no attempt, the delay
	// doubles with each receive, up to 10 minutes. Defaults to 1 s.
	NackDelay time.Duration
	// MaxAttempts is that of the consumer. A queue whose redrive policy would take a message away sooner is named in the log.
	// Defaults to 10.
	MaxAttempts int
	// CloseTimeout is how long a subscription that stops waits for running handlers. Defaults to 25 s.
	CloseTimeout time.Duration
	// Logger gets outages, and what SQS could not be told. Defaults to slog.Default.
	Logger watermill.LoggerAdapter
}

// complete fills in the defaults. The error names every invalid field.
func (c Config) complete() (Config, error) {
	c.Concurrency, c.Batch, c.MaxAttempts = cmp.Or(c.Concurrency, 1), cmp.Or(c.Batch, 1), cmp.Or(c.MaxAttempts, defaults.MaxAttempts)
	c.Visibility, c.NackDelay = cmp.Or(c.Visibility, 30*time.Second), cmp.Or(c.NackDelay, defaults.NackDelay)
	c.CloseTimeout, c.Logger = cmp.Or(c.CloseTimeout, 25*time.Second), subscription.Logger(c.Logger)
	var wrong []error
	refuse := func(is bool, format string, value any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, value))
		}
	}
	refuse(c.Client == nil, "%w", errNoClient)
	refuse(c.Concurrency < 0, "Concurrency: %d is negative", c.Concurrency)
	refuse(c.Batch < 0, "Batch: %d is negative", c.Batch)
	refuse(c.Visibility < time.Second || c.Visibility > time.Hour, "Visibility: %v is not from 1 s to 1 h", c.Visibility)
	refuse(c.NackDelay < 0, "NackDelay: %v is negative", c.NackDelay)
	refuse(c.MaxAttempts < 0, "MaxAttempts: %d is negative", c.MaxAttempts)
	refuse(c.CloseTimeout < 0, "CloseTimeout: %v is negative", c.CloseTimeout)
	c.Visibility = wholeSeconds(c.Visibility)
	return c, errors.Join(wrong...)
}

// Subscriber is a Watermill subscriber for queues. It is safe for concurrent use.
//
// A message's attributes become its metadata; a binary value is in base64, under its name with "_base64". SQS adds
// sqs_message_id, sqs_timestamp (RFC 3339), sqs_receive_count and, on a FIFO queue, sqs_group. A message that is too large to be
// redriven to its queue has sqs_size_limit. MessageDeduplicationId, and the group on a fair queue, are left out.
//
// The envelopes of SNS and EventBridge are removed. They leave the attributes of SNS, and sns_message_id, sns_topic, sns_subject,
// eventbridge_id, eventbridge_type, eventbridge_source and eventbridge_time.
//
// A message's UUID is the one that a [Sink] or Watermill has sent, else the ID of its innermost envelope, else SQS's.
type Subscriber struct {
	config        Config
	queues        *queues
	subscriptions *subscription.Set
}

var _ message.Subscriber = (*Subscriber)(nil)

// NewSubscriber returns a subscriber. It sends no request yet. The error names every invalid field.
func NewSubscriber(config Config) (*Subscriber, error) {
	config, err := config.complete()
	if err != nil {
		return nil, fmt.Errorf("configure subscriber: %w", err)
	}
	return &Subscriber{config, &queues{client: config.Client}, subscription.NewSet(config.CloseTimeout)}, nil
}

// Subscribe delivers the messages of the queue with this name or URL. If that is missing, it logs so, and waits for it. A message
// is deleted after its ack. After a nack it is redelivered, and on a FIFO queue the later ones of its group wait for it.
//
// When ctx ends or Close is called, it waits up to CloseTimeout for running handlers, returns the other messages to the
// queue, and closes the channel. SQS may hand them to a long poll that was given up, and then hides them for Visibility.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	open := func(ctx context.Context, output *subscription.Output) (subscription.Run, error) {
		r, err := s.newReader(ctx, topic, output)
		if err != nil {
			return nil, err
		}
		return r.run, nil
	}
	return s.subscriptions.Start(ctx, subscription.WhenThere("Queue", isMissing, s.config.Logger.With(watermill.LogFields{"queue": topic}), open))
}

// Close stops all subscriptions, and waits for them. It fails if handlers still run after CloseTimeout.
func (s *Subscriber) Close() error { return s.subscriptions.Close() }

// reader is a subscription.
type reader struct {
	config Config
	queue  *queue
	output *subscription.Output
	log    *subscription.Log
	brake  *feedback.Brake
	intake *feedback.Intake
	typed  bool // see receipt.decode
}

func (s *Subscriber) newReader(ctx context.Context, topic string, output *subscription.Output) (*reader, error) {
	q, err := s.queues.find(ctx, topic)
	if err != nil {
		return nil, err
	}
	r := &reader{
		config: s.config, queue: q, output: output, log: subscription.NewLog(s.config.Logger, watermill.LogFields{"queue": topic}),
		typed: ctx.Value(payload.Typed{}) != nil, brake: cmp.Or(feedback.SubscriptionOf(ctx).Brake, new(feedback.Brake)),
		intake: feedback.SubscriptionOf(ctx).Intake,
	}
	r.warnOfPolicy()
	return r, nil
}

func (r *reader) run(ctx, stopping, patience context.Context) {
	b := r.newBacklog(horizon.With(ctx, r.queue.horizon), stopping, patience)
	r.output.StayWhile(b.receipts.hasScarce)
	keeping, stop := context.WithCancel(context.WithoutCancel(ctx))
	var keeper sync.WaitGroup
	keeper.Go(func() { b.receipts.keep(keeping) })
	r.poll(stopping, b)
	b.working.Wait()
	stop()
	keeper.Wait()
}

// mostPolls is how many receives a subscription has in flight while the queue has a backlog.
const mostPolls = 16

// poll receives until ctx ends. Each full and prompt answer allows one more receive at once, and any other only one in all.
func (r *reader) poll(ctx context.Context, into *backlog) {
	answers := make(chan bool)
	for polls, allowed := 0, 1; ctx.Err() == nil || polls > 0; {
		for ; ctx.Err() == nil && polls < allowed && into.room() > polls*mostInRequest; polls++ {
			go func() { answers <- r.receive(ctx, into) }()
		}
		var stopped <-chan struct{}
		if polls == 0 {
			stopped = ctx.Done()
		}
		select {
		case more := <-answers:
			if polls, allowed = polls-1, min(allowed+1, mostPolls); !more {
				allowed = 1
			}
		case <-into.shrunk:
		case <-stopped:
		}
	}
}

// receive makes one long poll, and reports whether more messages seem to be ready. One without any lasts at least a second.
func (r *reader) receive(ctx context.Context, into *backlog) (more bool) {
	if !r.output.Gate().AwaitOpen(ctx) {
		return false
	}
	request := &sdk.ReceiveMessageInput{
		QueueUrl: &r.queue.url, MaxNumberOfMessages: mostInRequest,
		WaitTimeSeconds: int32(longestPoll.Seconds()), VisibilityTimeout: int32(r.config.Visibility.Seconds()),
		MessageAttributeNames: []string{"All"}, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	}
	if r.queue.fifo { // the SDK's retry then gets the messages of a lost answer, whose groups would otherwise wait
		request.ReceiveRequestAttemptId = new(rand.Text())
	}
	asking, cancel := context.WithTimeout(ctx, 2*longestPoll+requestTimeout)
	defer cancel()
	asked := time.Now()
	said, err := r.config.Client.ReceiveMessage(asking, request)
	if ctx.Err() == nil {
		r.log.Broker(err)
	}
	if err != nil || len(said.Messages) == 0 {
		deadline.Sleep(ctx, time.Second-time.Since(asked))
		return false
	}
	into.put(into.receipts.take(said.Messages, asked))
	return len(said.Messages) == mostInRequest && time.Since(asked) < time.Second // a later one has waited, as for a FIFO group
}
