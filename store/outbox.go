package store

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
)

// Buckets is how many buckets an outbox has. An ordering key always falls into the same
// one; each bucket is published by one relay at a time.
const Buckets = 16

// Limits of a [Message].
const (
	// MaxMessageTextBytes bounds topic, id, ordering key and the name of a header, each.
	MaxMessageTextBytes = 255
	// DefaultMaxMessageBytes bounds a whole message. It is the default limit of NATS and Kafka, less some room for
	// what a sink adds.
	DefaultMaxMessageBytes = 1_000_000
	// MaxHeaderBytes bounds the total size of a message's headers: names, values, and 4 bytes per header. It fits
	// every broker, with room for what a sink adds: JetStream allows 64 KB, and RabbitMQ one frame of 128 KB.
	MaxHeaderBytes = 60_000
)

// Message is a message to be published when its transaction commits.
type Message struct {
	// ID lets receivers deduplicate the message; at most 255 bytes. If empty, it is derived from the claim and the
	// message's position in the handler's run, so it is the same on every run; without a claim it is random. A stream
	// keeps one message per id and topic, so never reuse an id for another message.
	ID string
	// Topic is where the message goes, 1 to 255 bytes. Required.
	Topic string
	// Key is the ordering key, at most 255 bytes. Messages with the same key are published in commit order. Empty
	// means that order does not matter.
	Key string
	// LockKey makes the transaction lock Key until it commits. Set it unless all transactions that send with this key
	// lock a common row first.
	LockKey bool
	// Headers are sent with the message. Names and values must be UTF-8 without control characters, and total at most
	// [MaxHeaderBytes].
	Headers map[string]string
	// Payload is the message's content.
	Payload []byte
	// Delay postpones publishing for this long after the commit. The message takes its place in the order when the
	// delay ends. It must not be negative.
	Delay time.Duration
}

// Appender stores messages in a transaction.
type Appender interface {
	// Append stores the messages, in order, in the transaction of ctx or the one that the Appender is bound to. They
	// are published if and only if it commits. Append returns [ErrNoTx] without a transaction, and [ErrTxClosed]
	// after the handler has returned. If a message is invalid, the error wraps [ErrMessage] and none is stored.
	//
	// A repeated id and topic in one unit of work is stored once, if the store knows that no savepoint rollback
	// discarded the first copy. The same id with another topic gets an id derived from both.
	Append(ctx context.Context, messages ...Message) error
}

// ErrMessage means that a message can't be sent as it is.
var ErrMessage = errors.New("message is refused")

// Validate reports every invalid field, without its value. maxBytes bounds the whole message.
func (m Message) Validate(maxBytes int) error {
	wrong := []error{checkText("Topic", m.Topic), checkText("ID", m.ID), checkText("Key", m.Key)}
	if m.Topic == "" {
		wrong = append(wrong, errors.New("Topic: is empty"))
	}
	if m.Delay < 0 {
		wrong = append(wrong, fmt.Errorf("Delay: %v is negative", m.Delay))
	}
	if m.LockKey && m.Key == "" {
		wrong = append(wrong, errors.New("LockKey: there is no Key to lock"))
	}
	size, headers := len(m.Topic)+len(m.ID)+len(m.Key)+len(m.Payload), 0
	for name, value := range m.Headers {
		size += len(name) + len(value)
		headers += len(name) + len(value) + 4
		if !isHeaderName(name) {
			wrong = append(wrong, errors.New("Headers: a name is empty, longer than 255 bytes, or holds a colon, a control character or bad UTF-8"))
		} else if !plain(value) {
			wrong = append(wrong, fmt.Errorf("Headers: the value of %q holds a control character or bad UTF-8", name))
		}
	}
	if headers > MaxHeaderBytes {
		wrong = append(wrong, fmt.Errorf("Headers: %d bytes, more than the %d that every broker takes", headers, MaxHeaderBytes))
	}
	if size > maxBytes {
		wrong = append(wrong, fmt.Errorf("Payload and the rest: %d bytes, more than %d", size, maxBytes))
	}
	if err := errors.Join(wrong...); err != nil {
		return fmt.Errorf("%w: %w", ErrMessage, err)
	}
	return nil
}

func checkText(field, text string) error {
	switch {
	case len(text) > MaxMessageTextBytes:
		return fmt.Errorf("%s: %d bytes, more than %d", field, len(text), MaxMessageTextBytes)
	case !plain(text):
		return fmt.Errorf("%s: holds a control character or bad UTF-8", field)
	}
	return nil
}

func isHeaderName(name string) bool {
	return name != "" && !strings.ContainsRune(name, ':') && checkText("", name) == nil
}

func plain(text string) bool { return headers.IsPlain(text) }

// Bucket returns the message's bucket: a hash of its key, or of its id if it has no key.
func (m Message) Bucket() int {
	text := m.Key
	if text == "" {
		text = m.ID
	}
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(text)) // never fails
	mixed := sum.Sum64()
	return int((mixed ^ mixed>>32) % Buckets)
}
