package jetstream

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// clockSkew is how far the clocks of the database and of NATS may be apart. It matters for a
// stream that a bucket has not published to before, or not for longer than this.
const clockSkew = 5 * time.Minute

// leftovers is how long after a takeover to expect messages that the former owner parked with an unknown
// outcome; they are retried every few seconds. After that, they arrive only with Page.Inherited.
const leftovers = time.Minute

// unknown is the time and mark after which it is unknown what was published.
type unknown struct {
	since time.Time
	mark  mark
}

// in returns where the unknown begins in a stream.
func (u unknown) in(stream string) *place { return &place{since: u.since, last: u.mark[stream]} }

// place is where in a stream the unknown begins.
type place struct {
	since time.Time
	last  milestone // it is behind this one, if there is one
	known window    // until when the server recognises duplicates
	read  bool      // what follows was read: nothing is unknown any more
}

// window holds the deadlines within which the server is sure to remember an ID: one for starting a
// page, and one for sending, however slow the page is. The second half of the duplicate window is left for a process
// that freezes while it sends.
type window struct{ lastBegin, lastSend time.Time }

func windowOf(since time.Time, duplicates time.Duration) window {
	return window{since.Add(duplicates * 3 / 8), since.Add(duplicates / 2)}
}

// doubts tracks which messages of a bucket may already be published. Only its current page modifies it.
type doubts struct {
	began    time.Time
	former   *unknown           // what a former owner left unsaved; nil once that is passed
	streams  map[string]*place  // former's position in each stream checked so far
	lost     map[string]unknown // by id: messages of this process to which no answer came
	sent     map[sentAs]bool    // messages that are in their stream
	replaced map[string]int64   // by ordering key: a former owner has published what comes before this number
}

func newDoubts(former *unknown) *doubts {
	return &doubts{
		began: time.Now(), former: former, streams: make(map[string]*place), lost: make(map[string]unknown), sent: make(map[sentAs]bool), replaced: make(map[string]int64),
	}
}

// Resume makes the bucket's next pages check for messages that its former owner published; see [outbox.Resumer].
func (s *Sink) Resume(_ context.Context, from outbox.Takeover) error {
	s.takers.forgetAll() // the former owner may know another stream
	former := &unknown{since: time.Now().Add(from.Quiet - from.SavedAgo)}
	if from.Quiet <= clockSkew { // otherwise a search by time reads less
		former.mark = parseMark(from.Mark)
	}
	for stream, last := range parseMark(from.Mark) {
		if last.Shared {
			s.shared.Store(stream, true)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.doubts[origin(from.Origin, from.Bucket)] = newDoubts(former)
	return nil
}

func (s *Sink) doubtsOf(page outbox.Page) *doubts {
	s.mu.Lock()
	defer s.mu.Unlock()
	of := origin(page.Origin, page.Bucket)
	if s.doubts[of] == nil {
		s.doubts[of] = newDoubts(nil)
	}
	return s.doubts[of]
}

// noteLost records the unanswered messages of a page, which may have been stored: an outage can outlast
// the duplicate window.
func (d *doubts) noteLost(page outbox.Page, results []error, from unknown) {
	for i, err := range results {
		id := page.Messages[i].ID
		if _, before := d.lost[id]; before && isSettled(err) {
			delete(d.lost, id)
		} else if !before && mayBeStored(err) {
			d.lost[id] = from
		}
	}
}

// given returns the current time and mark.
func (s *Sink) given() unknown {
	s.mu.Lock()
	defer s.mu.Unlock()
	return unknown{time.Now(), maps.Clone(s.latest)}
}

// wasSent reports whether the message is published already.
func (d *doubts) wasSent(page outbox.Page, one store.Outgoing) bool {
	if len(d.sent) > 0 {
		for _, as := range []sentAs{{one.ID, rowOf(page, one)}, {one.ID, ""}} {
			if d.sent[as] && (as.row != "" || redriveOf(one) == "") {
				delete(d.sent, as)
				return true
			}
		}
	}
	return page.Inherited && one.Number < d.replaced[one.Key]
}

// covers reports whether a relay may have sent the message before.
func (d *doubts) covers(page outbox.Page, one store.Outgoing) bool {
	_, lost := d.lost[one.ID]
	return lost || page.Inherited || d.former != nil
}

// sentAs is a message's ID and its row; see rowOf. Relays of earlier releases sent no row.
type sentAs struct{ id, row string }

// lookedBack is the result of lookBack.
type lookedBack struct {
	until  time.Time        // the page may be sent until then; always if it is zero
	closed map[string]error // by topic: why nothing can be sent to it
}

// lookBack reads the tails of streams to which messages of the page may have been published, if that was so
// long ago that the server may not know their ids any more. A stream that can't be read closes only its own topics.
func (s *Sink) lookBack(ctx context.Context, page outbox.Page, d *doubts) lookedBack {
	found := lookedBack{closed: make(map[string]error)}
	if !page.Inherited && time.Since(d.began) > leftovers {
		d.former, d.replaced = nil, nil
	}
	doubtful := d.former != nil || len(d.lost) > 0
	takers := s.meet(ctx, page, doubtful, found.closed)
	if !doubtful {
		return found
	}
	for topic, err := range found.closed {
		found.closed[topic] = unsure{err}
	}
	for stream, at := range d.reach(page, takers) {
		if !at.read && time.Now().After(at.known.lastBegin) {
			if err := s.readTail(ctx, stream, origin(page.Origin, page.Bucket), d, at.place); err != nil {
				for _, topic := range at.topics {
					found.closed[topic] = s.unreadable(ctx, stream, err)
				}
				continue
			}
		}
		if last := at.known.lastSend; !at.read && (found.until.IsZero() || last.Before(found.until)) {
			found.until = last
		}
		for _, one := range page.Messages {
			if at.read && slices.Contains(at.topics, one.Topic) {
				delete(d.lost, one.ID)
			}
		}
	}
	return found
}

// unreadable classifies a failure to read a tail, in which case messages may already be published.
func (s *Sink) unreadable(ctx context.Context, stream string, err error) error {
	return unsure{fmt.Errorf("%w: read tail of stream %s: %w", s.outage(ctx), stream, err)}
}

// outage classifies a failed request about a stream. The topic is at fault only if JetStream answers.
func (s *Sink) outage(ctx context.Context) error {
	if !s.answers(ctx) {
		return outbox.ErrOutage
	}
	return outbox.ErrTopicOutage
}

// reached is where to look in a stream, and the page's topics that need it.
type reached struct {
	*place
	topics []string
}

// reach returns the streams of the page's messages that are in doubt.
func (d *doubts) reach(page outbox.Page, takers map[string]*taker) map[string]*reached {
	streams := make(map[string]*reached)
	for topic, lost := range d.topics(page) {
		taker := takers[topic]
		if taker == nil {
			continue // publishing will report it
		}
		at := streams[taker.name]
		if at == nil {
			at = &reached{place: d.formerIn(taker.name)}
			streams[taker.name] = at
		}
		at.topics = append(at.topics, topic)
		if lost != nil && (at.read || lost.since.Before(at.since)) {
			at.place = lost.in(taker.name)
		}
	}
	return streams
}

// formerIn returns the position in a stream at which a former owner's unsaved messages may begin.
func (d *doubts) formerIn(stream string) *place {
	if d.former == nil {
		return &place{read: true}
	}
	if d.streams[stream] == nil {
		d.streams[stream] = d.former.in(stream)
	}
	return d.streams[stream]
}

// topics returns the topics of messages in doubt, each with its earliest lost answer, if any.
func (d *doubts) topics(page outbox.Page) map[string]*unknown {
	topics := make(map[string]*unknown)
	for _, one := range page.Messages {
		lost, is := d.lost[one.ID]
		if is && (topics[one.Topic] == nil || lost.since.Before(topics[one.Topic].since)) {
			topics[one.Topic] = &lost
		} else if _, seen := topics[one.Topic]; d.former != nil && !seen {
			topics[one.Topic] = nil
		}
	}
	return topics
}
