package jetstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
)

// Error codes of nats-server (server/errors.json), including all that a message from this sink can
// cause. Other codes reflect the stream's state: it is full, sealed, overloaded, or requires control
// headers. The checks are in server/stream.go (processJetStreamMsgWithBatch) and
// server/jetstream_batching.go (checkMsgHeadersPreClusteredProposal).
const (
	messageTooLarge = 10054 // for the stream's MaxMsgSize
	headersTooLarge = 10097 // more than 64 KB
	storeFailed     = 10077 // for the reason that its text gives; see tooLargeForStore
	// duplicateInProcess: another relay has sent the message a moment ago, and it is not stored on
	// all servers yet.
	duplicateInProcess = 10158
)

// tooLargeForStore is the text of the one storeFailed that no other message would get (ErrMsgTooLarge in
// server/store.go). The others are limits of the stream, which has Discard: new.
const tooLargeForStore = "message too large"

var (
	errNoStream     = errors.New("no stream takes the topic's subject: create one, or fix the topic")
	errNotConnected = fmt.Errorf("%w: not connected", outbox.ErrOutage)
	errClosed       = fmt.Errorf("%w: its connection is closed; connect with nats.MaxReconnects(-1) and nats.IgnoreAuthErrorAbort()", outbox.ErrClosed)
	errSilent       = errors.New("the server answers, but has not confirmed the message: has its stream a leader, and no NoAck?")
)

// unsendable are the errors with which the client refuses a message before it sends anything.
var unsendable = []error{natsgo.ErrMaxPayload, natsgo.ErrBadSubject, natsgo.ErrBadHeaderMsg, natsgo.ErrInvalidMsg}

// isAnswer reports whether err is a server's answer with that code.
func isAnswer(err error, code jetstream.ErrorCode) bool {
	var answer *jetstream.APIError
	return errors.As(err, &answer) && answer.ErrorCode == code
}

// judge attributes each failure to the message, its topic or the broker.
func (s *Sink) judge(ctx context.Context, page outbox.Page, results []error) {
	missing := make(map[string]error) // by topic: why no stream has answered
	alive := sync.OnceValue(func() bool { return s.answers(ctx) })
	for i, err := range results {
		switch topic := page.Messages[i].Topic; {
		case err == nil:
		case errors.Is(err, jetstream.ErrNoStreamResponse):
			if missing[topic] == nil {
				missing[topic] = s.whyNoStream(ctx, s.config.Subject(topic))
			}
			results[i] = missing[topic]
		case errors.Is(err, jetstream.ErrAsyncPublishTimeout) && alive():
			results[i] = fmt.Errorf("%w: %w", outbox.ErrTopicOutage, errSilent)
		default:
			results[i] = classify(err)
		}
		if mayBeStored(err) {
			results[i] = unsure{results[i]}
			s.takers.forget(s.config.Subject(page.Messages[i].Topic))
		}
	}
}

// answers reports whether JetStream does. A server that has lost its cluster still answers a ping.
func (s *Sink) answers(ctx context.Context) bool {
	_, err := s.streamOf(ctx, "oncebox")
	return err == nil || s.js.Conn().IsConnected() && isAny(err, natsgo.ErrPermissionViolation, natsgo.ErrNoResponders) // an imported API may be incomplete
}

// unsure wraps the error of a message that may have been stored anyway. It signals this to the relay by
// matching ErrOutage, even alongside ErrTopicOutage.
type unsure struct{ error }

func (u unsure) Is(target error) bool { return target == outbox.ErrOutage }
func (u unsure) Unwrap() error        { return u.error }

// classify classifies the errors that need no request to the server.
func classify(err error) error {
	var answer *jetstream.APIError
	refused := errors.As(err, &answer)
	switch {
	case isOwn(err):
		return err
	case isAny(err, unsendable...),
		refused && (answer.ErrorCode == messageTooLarge || answer.ErrorCode == headersTooLarge),
		refused && answer.ErrorCode == storeFailed && answer.Description == tooLargeForStore:
		return dedup.Permanent(err)
	case refused, isAny(err, natsgo.ErrPermissionViolation, jetstream.ErrInvalidJSAck):
		return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, err)
	}
	return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
}

// isOwn reports whether err is the sink's own reason for not sending a message.
func isOwn(err error) bool {
	return isAny(err, outbox.ErrNotTried, outbox.ErrOutage, outbox.ErrTopicOutage, outbox.ErrClosed)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(one error) bool { return errors.Is(err, one) })
}

// isSettled reports whether a stream has definitely stored or refused a message.
func isSettled(err error) bool {
	var answer *jetstream.APIError
	return err == nil || errors.As(err, &answer) && answer.ErrorCode != duplicateInProcess
}

// mayBeStored reports whether a message that failed with the unclassified err may have been stored anyway.
func mayBeStored(err error) bool {
	return !isSettled(err) && !isOwn(err) &&
		!isAny(err, unsendable...) && !isAny(err, natsgo.ErrPermissionViolation, jetstream.ErrNoStreamResponse)
}

// whyNoStream distinguishes a subject without a stream from a server without JetStream.
func (s *Sink) whyNoStream(ctx context.Context, subject string) error {
	name, err := s.streamOf(ctx, subject)
	switch {
	case err == nil && name == "":
		err = errNoStream
	case err == nil:
		err = fmt.Errorf("stream %s does not answer through the server %s, as when it elects a leader", name, s.js.Conn().ConnectedAddr())
	case !errors.Is(err, natsgo.ErrPermissionViolation):
		return fmt.Errorf("%w: look for stream: %w", outbox.ErrOutage, err)
	}
	return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, err)
}

// subjectFault returns an error for an invalid subject.
func subjectFault(subject string) error {
	if fault := headers.NATSSubjectFault(subject); fault != "" {
		return fmt.Errorf("%w: %q %s", natsgo.ErrBadSubject, subject, fault)
	}
	return nil
}
