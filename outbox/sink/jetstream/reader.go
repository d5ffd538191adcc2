package jetstream

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/headers"
)

// sent is a message in a stream.
type sent struct {
	sequence uint64
	id       string // its Nats-Msg-Id
	// The ID that it has in the outbox, and its row; see rowOf.
	messageID, row string
	// The ordering key and the place in the order of its bucket, in a stream that limits each subject.
	key    string
	number int64
}

func sentIn(stream jetstream.Stream, sequence uint64, all natsgo.Header) sent {
	one := sent{sequence: sequence, id: all.Get(natsgo.MsgIdHdr), row: all.Get(headers.NATSRow)}
	all = headers.DecodeNATS(all)
	if one.messageID = one.id; headers.IsNATSOwnID(one.id, one.row) {
		one.messageID = all.Get(uuidHeader)
	}
	if stream.CachedInfo().Config.MaxMsgsPerSubject > 0 {
		one.key = all.Get(HeaderKey)
		one.number, _ = strconv.ParseInt(all.Get(headerNumber), 10, 64)
	}
	return one
}

// visit is called for each message in a range. origin identifies its outbox and bucket.
type visit func(origin string, one sent)

// reader reads the headers of a stream.
type reader interface {
	// between reads a range of sequences. It returns the last sequence read, even on error.
	between(ctx context.Context, from, to uint64, visit visit) (through uint64, err error)
	// first returns the sequence of the first message since a time.
	first(ctx context.Context, since time.Time) (uint64, error)
}

// readerOf returns the reader for a stream. A work queue refuses consumers that don't ack (nats-server,
// server/consumer.go, JSConsumerPullRequiresAckErr), and a stream with interest retention would keep
// messages for such a consumer.
func readerOf(stream jetstream.Stream) reader {
	config := &stream.CachedInfo().Config
	if config.Retention == jetstream.LimitsPolicy {
		return streaming{stream}
	}
	config.AllowDirect = false // else the client may ask a server that is behind, and not the leader
	return singly{stream}
}

// keepReader is how long the server keeps a consumer that has finished reading.
const keepReader = 10 * time.Second

// streaming reads with a consumer of its own.
type streaming struct{ stream jetstream.Stream }

func (s streaming) between(ctx context.Context, from, to uint64, visit visit) (uint64, error) {
	through := from - 1
	err := s.read(ctx, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from}, to, func(origin string, one sent) {
		through = one.sequence
		visit(origin, one)
	})
	if errors.Is(err, errUndelivered) && ctx.Err() == nil {
		s.stream.CachedInfo().Config.AllowDirect = false // see readerOf
		return singly(s).between(ctx, through+1, to, visit)
	}
	if err != nil {
		return through, err
	}
	return to, nil
}

// errUndelivered may mean that a message has the header Status. Without its payload, the client takes it for a word of the
// server, and fails or waits for ever (nats.go, jetstream/message.go, checkMsg).
var errUndelivered = errors.New("next message was not delivered")

// deliverWithin is how long a consumer may take for a message that the stream has.
const deliverWithin = 3 * time.Second

func (s streaming) first(ctx context.Context, since time.Time) (uint64, error) {
	reader, err := s.stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &since, HeadersOnly: true, InactiveThreshold: tailTimeout,
	})
	if err != nil {
		return 0, err
	}
	info, err := reader.Info(ctx)
	if err != nil {
		return 0, err
	}
	return info.Delivered.Stream + 1, nil
}

func (s streaming) read(ctx context.Context, from jetstream.OrderedConsumerConfig, to uint64, visit visit) error {
	from.HeadersOnly, from.InactiveThreshold = true, keepReader
	reader, err := s.stream.OrderedConsumer(ctx, from)
	if err != nil {
		return err
	}
	started, err := reader.Info(ctx)
	if err != nil {
		return err
	}
	messages, err := reader.Messages(jetstream.PullMaxMessages(5000))
	if err != nil {
		return err
	}
	defer messages.Stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(deliverWithin, cancel)
	defer stalled.Stop()
	for left := started.NumPending + started.Delivered.Consumer; left > 0; {
		msg, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return fmt.Errorf("%w: %w", errUndelivered, err)
		}
		stalled.Reset(deliverWithin)
		at, err := msg.Metadata()
		if err != nil {
			return err
		}
		if at.Sequence.Stream > to {
			return nil
		}
		visit(msg.Headers().Get(headerOutbox), sentIn(s.stream, at.Sequence.Stream, msg.Headers()))
		if left = at.NumPending; at.Sequence.Stream == to {
			return nil
		}
	}
	return nil
}

const (
	// askers is how many messages are asked for at once.
	askers = 16
	// stretch is how many sequences are asked for before it counts as progress.
	stretch = 10_000
)

// singly reads unacked messages with one request each.
type singly struct{ stream jetstream.Stream }

func (s singly) between(ctx context.Context, from, to uint64, visit visit) (uint64, error) {
	for from = max(from, s.stream.CachedInfo().State.FirstSeq); from <= to; from += stretch {
		if err := s.readStretch(ctx, from, min(from+stretch, to+1), visit); err != nil {
			return from - 1, err
		}
	}
	return to, nil
}

func (s singly) first(ctx context.Context, since time.Time) (uint64, error) {
	state := s.stream.CachedInfo().State
	from, end := state.FirstSeq, state.LastSeq+1
	for from < end { // messages are in the order of their times
		middle := from + (end-from)/2
		one, err := s.next(ctx, middle)
		if err != nil {
			return 0, err
		}
		if one == nil || !one.Time.Before(since) {
			end = middle
		} else {
			from = one.Sequence + 1
		}
	}
	return from, nil
}

// readStretch visits messages in any order, one at a time.
func (s singly) readStretch(ctx context.Context, from, end uint64, visit visit) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var visiting sync.Mutex
	var asking sync.WaitGroup
	part := (end-from)/askers + 1
	for begin := from; begin < end; begin += part {
		asking.Go(func() {
			for next, end := begin, min(begin+part, end); next < end; {
				one, err := s.next(ctx, next)
				if err != nil {
					cancel(err)
					return
				}
				if one == nil || one.Sequence >= end {
					return
				}
				visiting.Lock()
				visit(one.Header.Get(headerOutbox), sentIn(s.stream, one.Sequence, one.Header))
				visiting.Unlock()
				next = one.Sequence + 1
			}
		})
	}
	asking.Wait()
	return context.Cause(ctx)
}

// next returns the first message from a sequence on; nil when there is none.
func (s singly) next(ctx context.Context, sequence uint64) (*jetstream.RawStreamMsg, error) {
	one, err := s.stream.GetMsg(ctx, sequence, jetstream.WithGetMsgSubject(">"))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	return one, err
}
