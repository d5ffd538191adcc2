package webhook

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrSignature means that a request failed verification.
var ErrSignature = errors.New("signature does not match")

// Sender describes a webhook sender: how to verify its requests, what identifies an event, and how long it may
// redeliver one. Functions such as [Stripe] return a Sender, which you can modify before use.
type Sender struct {
	// Name is the sender's name, and part of every event's id: senders whose events go to
	// one topic need different names. Required.
	Name string
	// Signature verifies requests. Required.
	Signature Verifier
	// Events extracts the events from a request. Required.
	Events Reader
	// Handshake is called for each verified request. If the request is a test of the endpoint rather than an event,
	// it returns the response body and handled = true. An error asks the sender to retry. Defaults to none.
	Handshake func(ctx context.Context, r *Request) (answer string, handled bool, err error)
	// HandshakeJSON sends the responses of Handshake as application/json. Defaults to text/plain.
	HandshakeJSON bool
	// Challenge describes the sender's endpoint test, if that is not a signed POST. Defaults to none.
	Challenge Challenge
	// Accepted is the response body once all events are stored. Defaults to none.
	Accepted string
	// Resends is the longest time after which an event can be redelivered, including manually. Defaults to 30 days,
	// the period that payment providers allow.
	Resends time.Duration
	// Timeout is how long a request may take from its arrival. It must be below the sender's own timeout, which
	// includes the network round trip. Defaults to 8 s, since many senders wait 10 s.
	Timeout time.Duration
	// MaxBodyBytes is the default of [Config].MaxBodyBytes. Defaults to [DefaultMaxBodyBytes].
	MaxBodyBytes int64

	// secrets are the dotted paths of the members of a request or an event with which a reader of the topic could forge or stop events.
	secrets []string
	// hurry returns a shorter timeout for requests that need one, and zero for others.
	hurry func(*Request) time.Duration
}

// Defaults of a [Sender].
const (
	defaultResends = 30 * day
	defaultTimeout = 8 * time.Second

	day = 24 * time.Hour
)

// Verifier checks that a request comes from its sender, and returns [ErrSignature] if it does not. Any other error
// means that verification is not possible now, and the sender is asked to retry. Implementations must compare in
// constant time and be safe for concurrent use.
//
// A Verifier that fetches a certificate from a URL in the request must check the host strictly, or anyone can sign. A
// pattern like sns.*.amazonaws.com also matches an S3 bucket named sns.
type Verifier interface {
	Verify(ctx context.Context, r *Request) error
}

// Reader extracts the events from a verified request. Events returned together with an error are still stored
// before the request is refused, and kept as a dead letter. If dedup.NotNow marks the error, the sender is asked to retry.
// Implementations must be safe for concurrent use.
type Reader interface {
	Read(r *Request) ([]Event, error)
}

// VerifierFunc adapts a function to a [Verifier].
type VerifierFunc func(ctx context.Context, r *Request) error

// Verify calls f.
func (f VerifierFunc) Verify(ctx context.Context, r *Request) error { return f(ctx, r) }

// ReaderFunc adapts a function to a [Reader].
type ReaderFunc func(r *Request) ([]Event, error)

// Read calls f.
func (f ReaderFunc) Read(r *Request) ([]Event, error) { return f(r) }

// Event is one event of a request, with the identity that its sender gave it.
type Event struct {
	// ID identifies the event at its sender, in one or more non-empty parts. It must be the same on every retry.
	// Required.
	ID []string
	// Scope is the event's owner, such as an account or a shop, if the sender has several. At most 128 bytes.
	// Defaults to none.
	Scope string
	// Type is the sender's name for the kind of event. Optional.
	Type string
	// Headers are stored with the event, in addition to those of this package. Optional.
	Headers map[string]string
	// Payload is the event, byte for byte.
	Payload []byte

	global bool // ID is unique by itself, and Scope is no part of the event's identity
	// variant tells apart events that share an ID. Without certain, another variant may also be a retry.
	variant string
	certain bool
}

// checked is a Verifier or Reader whose configuration [New] validates.
type checked interface{ check() error }

// checkPart validates the value of a field.
func checkPart(field string, value any) error {
	if value == nil {
		return fmt.Errorf("%s: missing", field)
	}
	if one, ok := value.(checked); ok {
		if err := one.check(); err != nil {
			return fmt.Errorf("%s: %w", field, err)
		}
	}
	return nil
}

func (s Sender) validate() error {
	var wrong []error
	if s.Name == "" {
		wrong = append(wrong, errors.New("Sender.Name: is empty"))
	}
	wrong = append(wrong,
		checkPart("Sender.Signature", s.Signature), checkPart("Sender.Events", s.Events), checkPart("Sender.Challenge", s.Challenge))
	if s.Resends < 0 {
		wrong = append(wrong, fmt.Errorf("Sender.Resends: %v is negative", s.Resends))
	}
	return errors.Join(wrong...)
}
