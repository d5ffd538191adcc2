package jetstream

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	// tailTimeout bounds the reading of a tail.
	tailTimeout = 2 * time.Minute
	// keepTail is how long a tail is kept: a relay takes many buckets over at once.
	keepTail = 30 * time.Second
)

// tail caches one outbox's messages in a range of a stream, so that it is read once for all buckets.
type tail struct {
	outbox   string            // prefix of its messages' origins
	mu       sync.Mutex        // guards the rest, while it is read too
	from, to uint64            // the sequences that were read; to is before from when there are none
	found    map[string][]sent // by origin: outbox and bucket
	forget   *time.Timer
	used     time.Time
}

// readTail finds the bucket's messages after a position in a stream, unless all are still in the duplicate window.
func (s *Sink) readTail(ctx context.Context, name, own string, d *doubts, from *place) error {
	ctx, cancel := context.WithTimeout(ctx, tailTimeout)
	defer cancel()
	stream, err := s.openStream(ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		from.read = true // it was deleted
		return nil
	}
	if err != nil {
		return err
	}
	config := stream.CachedInfo().Config
	if known := windowOf(from.since, config.Duplicates); time.Now().Before(known.lastBegin) {
		from.known = known
		return nil
	}
	var found []sent
	err = s.rights.ask(ctx, func(ctx context.Context) error {
		found, err = s.behind(ctx, stream, own, from)
		return err
	}, "API", name)
	if err != nil {
		return err
	}
	from.read = true
	d.learn(found, int(config.MaxMsgsPerSubject))
	return nil
}

// behind returns the bucket's messages that follow a place.
func (s *Sink) behind(ctx context.Context, stream jetstream.Stream, own string, from *place) ([]sent, error) {
	info, reader := stream.CachedInfo(), readerOf(stream)
	outbox, _, _ := strings.Cut(own, "/")
	tail := s.tailOf(info, outbox)
	if from.last.ID != "" {
		if all, holds, err := tail.read(ctx, reader, own, from.last, info.State.LastSeq); holds || err != nil {
			return all, err
		}
	}
	// The stream was recreated, or has gone back, or the message is gone.
	first, err := reader.first(ctx, from.since.Add(-clockSkew).Truncate(time.Minute))
	if err != nil {
		return nil, err
	}
	if last := from.last.Sequence; last > 0 && from.last.ID == "" {
		first = min(first, last)
	}
	all, _, err := tail.read(ctx, reader, own, milestone{Sequence: first}, info.State.LastSeq)
	return all, err
}

// learn records the messages in a stream's tail. limit is the stream's per-subject limit, or 0. Messages that
// the limit has evicted were published, and must not be sent again to evict their successors.
func (d *doubts) learn(found []sent, limit int) {
	numbers := make(map[string][]int64)
	for _, one := range found {
		if _, lost := d.lost[one.messageID]; lost || d.former != nil {
			d.sent[sentAs{one.messageID, one.row}] = true
		}
		if limit > 0 && one.key != "" && d.former != nil {
			numbers[one.key] = append(numbers[one.key], one.number)
		}
	}
	for key, all := range numbers {
		slices.Sort(all)
		if all = slices.Compact(all); len(all) >= limit {
			d.replaced[key] = max(d.replaced[key], all[len(all)-limit])
		}
	}
}

func (s *Sink) tailOf(stream *jetstream.StreamInfo, outbox string) *tail {
	s.mu.Lock()
	defer s.mu.Unlock()
	of := [2]string{stream.Config.Name + stream.Created.String(), outbox + "/"}
	if s.tails[of] == nil {
		s.tails[of] = &tail{outbox: of[1]}
	}
	return s.tails[of]
}

// read extends the cache to cover the range from place to sequence to. It returns one bucket's
// messages, and whether place still holds its message. Progress survives an error, so that a tail which
// takes longer than a lease is eventually read.
func (t *tail) read(ctx context.Context, reader reader, own string, place milestone, to uint64) (all []sent, holds bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.forget == nil {
		t.forget = time.AfterFunc(keepTail, t.clear)
	}
	t.forget.Stop()
	t.used = time.Now()
	defer func() {
		t.used = time.Now()
		t.forget.Reset(keepTail)
	}()
	from := min(place.Sequence, to+1) // the stream may have been recreated, and be shorter
	if t.found == nil {
		t.from, t.to, t.found = from, from-1, make(map[string][]sent)
	}
	add := func(origin string, one sent) {
		if strings.HasPrefix(origin, t.outbox) {
			t.found[origin] = append(t.found[origin], one)
		}
	}
	if from < t.from {
		through, err := reader.between(ctx, from, t.from-1, add)
		if err != nil {
			t.from, t.to = from, through // what follows is read again
			return nil, false, err
		}
		t.from = from
	}
	if to > t.to {
		through, err := reader.between(ctx, t.to+1, to, add)
		t.to = through
		if err != nil {
			return nil, false, err
		}
	}
	for _, one := range t.found[own] {
		if one.sequence >= from {
			all = append(all, one)
		}
	}
	for _, others := range t.found {
		holds = holds || slices.ContainsFunc(others, place.is)
	}
	return all, holds, nil
}

func (t *tail) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.used) >= keepTail { // it may have waited for a reading
		t.found = nil
	}
}
