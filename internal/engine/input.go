package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
)

// Input is all that the engine knows about one message or call.
type Input struct {
	// Run calls the handler.
	Run Run
	// Message is nil for a call. A call has no dead letter and no limit of attempts: its caller gets each error.
	Message *Message

	// Key and Fingerprint identify the intent of a call. Those of a message are read from it.
	Key         dedup.Key
	Fingerprint dedup.Fingerprint
	// Sent is when a call was first sent, or zero if that is unknown. It protects like the timestamp of a message.
	Sent time.Time
	// Publishes means that a router publishes what the handler returns, or the handler around a call.
	Publishes bool
	// Horizon is how long the topic keeps its messages, or zero if that is unknown.
	Horizon time.Duration

	// Unwritten is for a leased call that answers for its own retries, as the run of a job does. If the writes of Settle are rolled back
	// and no provider was called, the run has failed with the error that Unwritten returns. If it is nil, the outcome is unknown.
	Unwritten func(err error) error
	// Guarded means that Run has no effect but under a claim of its own. So its record never has an unknown outcome.
	Guarded bool
}

// Run calls a handler. On the transactional path ctx carries the transaction, and the answer is not stored. tx tells whether
// the handler has used that transaction; it is nil if that can't be known.
type Run func(ctx context.Context, tx store.Tracking) (store.Answer, error)

// Result is what a caller learns beside the [Outcome].
type Result struct {
	// Verdict is Proceed if the handler has run, and Replay if the intent had taken effect before.
	Verdict dedup.Verdict
	// Answer is that of this or an earlier run, or of a reconciler.
	Answer store.Answer
	// Recorded reports whether this input has ended the intent, and recorded this answer.
	Recorded bool
}

// Message is a message as it has reached an entrance.
type Message struct {
	feedback.Envelope
	Reader

	// Topic and Handler are the names that a router has for the subscription and the handler. They are empty without a router.
	Topic, Handler string
	// OrderingKey reads the message's ordering key, if the message may be deferred. It is nil if the key in the Arrival counts.
	OrderingKey func() string
	// Recipient is set for a leased consumer.
	Recipient Recipient
	// AroundProcessor means that the handler has turned out to be a processor of package cqrs, which may ignore messages.
	AroundProcessor bool

	// Arrival is what the subscriber has attached, or nil. Copied means that it was attached to a message of which a
	// middleware has made this one a copy.
	Arrival *Arrival
	Copied  bool
	// Workers is nil unless the subscription's nacks delay no other message.
	Workers *Workers

	// Nested means that the entrance was called by the handler of another consumer.
	Nested bool
	// InsideAddressee means that the message is a redriven copy for such an outer consumer.
	InsideAddressee bool
}

// Reader has what the engine asks an entrance about a message. These are methods because they run the program's code, or
// because their answers change.
type Reader interface {
	// Identify reads the message's identity into id, which keeps what was read before an error or a panic. It returns
	// [ErrUnwanted] if the message is not for this consumer. Any other error but an outage makes it a dead letter.
	Identify(ctx context.Context, id *Identity) error
	// Stamp returns the broker's timestamp, or zero if it is unknown.
	Stamp() time.Time
	// StoredMetadata returns the metadata of the message's dead letter or deferred copy.
	StoredMetadata() map[string]string
	// IsAcked reports whether something has acked the message already, so that it will not be redelivered.
	IsAcked(ctx context.Context) bool
	// Buried is told that the message has become a dead letter.
	Buried()
	// Next returns the message that the subscriber delivers next if this one is acked, or nil. It answers only once.
	Next() *Message
}

// Arrival is what a subscriber and the engine know about one delivery. The subscriber's side sets the fields before it delivers.
type Arrival struct {
	feedback.Note

	// Stamp is the broker's timestamp, and Broker its name, such as "kafka". Each is zero if unknown.
	Stamp  time.Time
	Broker string
	// Delay is nil unless the broker can delay a redelivery.
	Delay *Delay

	// Deferral is the subscription that may defer the message, or nil.
	Deferral *Deferral
	// Raw is the message as that subscription has found it. It is nil in a batch and in a retry.
	Raw *feedback.Envelope
	// Due is the deferred message that the delivery retries, or nil.
	Due *store.Due
	// PutAside is set by the engine when it has deferred the message.
	PutAside atomic.Bool

	first atomic.Pointer[delivery] // to the consumer that defers, until a consumer after that one has looked at it
	begun atomic.Pointer[begun]    // the transaction that was opened for it in advance
}

type sentKey struct{}

// WithSent keeps the time of [Input].Sent in a context. The released consumer.WithSent needs that, since calls inherit the time.
func WithSent(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, sentKey{}, at)
}

// SentOf returns what [WithSent] has put into ctx, or zero. It is for entrances.
func SentOf(ctx context.Context) time.Time {
	at, _ := ctx.Value(sentKey{}).(time.Time)
	return at
}
