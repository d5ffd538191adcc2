package jetstream

import (
	"context"
	"errors"
	"strings"
	"sync"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// A stream drops a message whose Nats-Msg-Id it has seen, from any producer and on any subject. So the
// answer "duplicate" means "published" only if the first copy was this message. Otherwise the message is sent again
// with a Nats-Msg-Id of its own, which every relay derives alike.

// Metadata of consumer/nats. A message has them if it has the ID of the message that caused it.
const (
	causeStream = "nats_stream"
	causeID     = "nats_msg_id"
)

// hasIDOfCause reports whether a message has the ID of its cause, which is in this stream.
func hasIDOfCause(one store.Outgoing, stream string) bool {
	return one.Headers[causeID] == one.ID && one.Headers[causeStream] == stream
}

// sending publishes the messages of one page.
type sending struct {
	*Sink
	page   outbox.Page
	before mark // what the streams held when the page began

	reading sync.Mutex         // guards firsts, while it is read too
	firsts  map[string]*firsts // by stream
}

// firsts is what a page has read of a stream.
type firsts struct {
	found map[uint64]firstCopy
	err   error // of a reading; it is not tried again for this page
}

// firstCopy is a message in a stream.
type firstCopy struct{ origin, row string }

// firstsAtOnce is how many sequences are read for one duplicate. After a takeover, its neighbours are duplicates too.
const firstsAtOnce = 4096

// publish sends a message. doubted means that a relay may have sent it before.
func (p *sending) publish(ctx context.Context, one store.Outgoing, msg *natsgo.Msg, doubted bool, answer func(error)) {
	row := msg.Header.Get(headers.NATSRow)
	if one.Headers[causeID] == one.ID {
		if to := p.takers.of(msg.Subject); to != nil && hasIDOfCause(one, to.name) {
			msg.Header.Set(natsgo.MsgIdHdr, headers.NATSOwnID(one.ID, row))
		}
	}
	id := msg.Header.Get(natsgo.MsgIdHdr)
	p.send(ctx, msg, askAgain, func(at stored, err error) {
		switch {
		case err != nil:
			answer(err)
		case !at.duplicate, headers.IsNATSOwnID(id, row):
			p.note(id, at, p.before)
			answer(nil)
		default:
			go func() { // the client's goroutine must go on delivering answers
				switch same, err := p.isFirstCopy(ctx, one, at, doubted); {
				case err != nil: // only its text: a server's answer to the reading must not count as one to the message
					answer(p.unreadable(ctx, at.stream, errors.New(err.Error())))
				case same:
					p.note(id, at, p.before)
					answer(nil)
				default:
					if redriveOf(one) == "" && !hasIDOfCause(one, at.stream) {
						p.shared.Store(at.stream, true)
					}
					again := p.message(p.page, one, origin(p.page.Origin, p.page.Bucket))
					again.Header.Set(natsgo.MsgIdHdr, headers.NATSOwnID(one.ID, row))
					p.publish(ctx, one, again, doubted, answer)
				}
			}()
		}
	})
}

// isFirstCopy reports whether the stream's message at the given place is this one. If that message is deleted or
// can't be read, it counts as this one only if this one may have been sent before, and no ID is known to be shared in that stream.
func (p *sending) isFirstCopy(ctx context.Context, one store.Outgoing, at stored, doubted bool) (bool, error) {
	if hasIDOfCause(one, at.stream) {
		return false, nil
	}
	first, found, err := p.firstCopy(ctx, at)
	redriven := redriveOf(one) != ""
	_, shared := p.shared.Load(at.stream)
	switch {
	case err != nil:
		return false, err
	case !found && doubted && !redriven && !shared:
		p.warn("a message counts as published, since the stream has seen its ID; that copy is gone, so it can't be compared",
			"stream", at.stream, "risk", "if two messages have had this ID, the second is lost")
		return true, nil
	case !found:
		return false, nil
	case first.row == "": // sent by another producer, or by a relay of an earlier release
		return strings.HasPrefix(first.origin, p.page.Origin+"/") && !redriven, nil
	}
	return first.row == rowOf(p.page, one), nil
}

// firstCopy returns the message at a place, unless it is deleted or this relay has no way to read it.
func (p *sending) firstCopy(ctx context.Context, at stored) (first firstCopy, found bool, err error) {
	p.reading.Lock()
	defer p.reading.Unlock()
	if p.firsts[at.stream] == nil {
		p.firsts[at.stream] = &firsts{found: make(map[uint64]firstCopy)}
	}
	known := p.firsts[at.stream]
	if _, found := known.found[at.sequence]; !found && known.err == nil {
		known.err = p.readFrom(ctx, at, func(origin string, one sent) { known.found[one.sequence] = firstCopy{origin, one.row} })
	}
	if first, found = known.found[at.sequence]; found {
		return first, true, nil
	}
	return first, false, readable(known.err)
}

// readFrom visits the message at a place, and those behind it if that costs no further requests.
func (s *Sink) readFrom(ctx context.Context, at stored, visit visit) error {
	ctx, cancel := context.WithTimeout(ctx, s.config.PublishTimeout)
	defer cancel()
	stream, err := s.openStream(ctx, at.stream)
	if err != nil {
		return err
	}
	info, to := stream.CachedInfo(), at.sequence
	if at.sequence < info.State.FirstSeq {
		return nil
	}
	if info.Config.Retention == jetstream.LimitsPolicy {
		to = max(to, min(to+firstsAtOnce, info.State.LastSeq))
	}
	return s.rights.ask(ctx, func(ctx context.Context) error {
		_, err := readerOf(stream).between(ctx, at.sequence, to, visit)
		return err
	}, "API", at.stream)
}

// readable returns err if another try may succeed. A missing right and a stream of another account were logged when
// the sink met the stream.
func readable(err error) error {
	if isElsewhere(err) || isAny(err, natsgo.ErrPermissionViolation, natsgo.ErrNoResponders) {
		return nil
	}
	return err
}
