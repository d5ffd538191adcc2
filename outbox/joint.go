package outbox

import (
	"context"
	"errors"
	"sync"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

// Where the topics are in the outbox's own database, each transaction that publishes also stores that: a page with its cursor, and a
// parked message with its removal. No cursor can describe half a page, so a page that is refused is parked whole, and sorted out from there.
//
// Invariant: no worker goes on from a cursor while an earlier write of its epoch may still commit. After an unknown outcome the session
// ends, and the next one takes its buckets under new epochs.

var errSameEpoch = errors.New("a bucket's worker has ended, and its last write may still commit")

// joint is what a session knows of that.
type joint struct {
	mu      sync.Mutex
	known   bool
	publish rounds.Publish // nil if the topics are elsewhere
}

// join sets the worker's joint. The first worker of a session asks for all.
func (w *worker) join(ctx context.Context, sink rounds.Joiner) (err error) {
	s := w.session
	s.joint.mu.Lock()
	defer s.joint.mu.Unlock()
	if books := rounds.BooksOf(s.roles.Rounds); books != nil && !s.joint.known {
		s.joint.publish, err = sink.Join(ctx, books)
		s.joint.known = err == nil
	}
	w.joint = s.joint.publish
	return err
}

// publishJointly is publish with a joint. saved means that the cursor after, and the parked messages, are stored too.
func (w *worker) publishJointly(ctx context.Context, messages []store.Outgoing, after store.Cursor) (parked []store.Parked, saved bool, err error) {
	held := w.divert(messages)
	if len(held.free) == 0 {
		return held.parked, false, nil
	}
	results, err := w.try(ctx, held.free, false, rounds.Step{Cursor: w.marked(after), Parked: held.parked})
	switch {
	case err != nil:
		return nil, false, err
	case results[0] == nil:
		w.session.note(ctx, w.bucket, false, w.blame.sort(held.free, results, nil))
		w.session.tell(ctx, Event{Kind: EventPublished, Bucket: w.bucket, Count: len(held.free), Age: messages[0].Age})
		return held.parked, true, nil
	case !errors.Is(results[0], ErrNotTried):
		return nil, false, results[0]
	}
	for _, one := range held.free {
		w.parked.hold(one, 0, false)
		held.parked = append(held.parked, store.Parked{Outgoing: one, Error: waitsForTry})
	}
	return held.parked, false, nil
}
