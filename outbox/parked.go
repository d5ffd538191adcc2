package outbox

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

const (
	// parkedEvery is how often parked messages are polled for an operator's changes.
	parkedEvery = 5 * time.Second
	// parkedAgain is the minimum time between polls when a topic recovers: a full queue recovers with every read.
	parkedAgain = time.Second
	// parkedAtOnce is how many are read from a store that is not a store.HoldupReader.
	parkedAtOnce = 100
	// parkedRounds limits how long parked messages delay the others: a key may have many.
	parkedRounds = 20
	// parkedShare limits polls that find nothing to publish to about 1/parkedShare of the time, since
	// any number of messages may be parked.
	parkedShare = 20
	// parkedQuick is how fast a poll must be for the renewal of the lease to take it over.
	parkedQuick = 250 * time.Millisecond
	// manyKeys is the number of blocked keys from which a poll leaves them out, for up to keysEvery.
	manyKeys  = 100
	keysEvery = time.Minute
)

// The errors of messages that are parked without a try.
const (
	waitsForKey   = "waits for an earlier message of its key"
	waitsForTopic = "waits for its topic"
	waitsForTry   = "was refused together with other messages, and is tried by itself"
)

// holdup is a worker's view of its bucket's parked messages. keys is a superset of the blocked keys in
// the database, where an operator may have removed some.
type holdup struct {
	keys   map[string]bool
	lookAt time.Time
	looked time.Time       // time of the last poll
	works  <-chan struct{} // closed when a topic that was unavailable then recovers

	keysUntil time.Time // up to when many keys need not be read again
	freed     bool      // a parked message was published since they were read

	// rests means that the last poll found no message, and none was parked since. Each renewal of the lease then
	// looks instead, for all buckets at once: an operator can bring back a message that was skipped.
	rests   atomic.Bool
	doubted chan struct{} // signalled when a renewal ends the rest
}

func newHoldup() holdup {
	return holdup{keys: make(map[string]bool), doubted: make(chan struct{}, 1)}
}

func (h *holdup) due() bool { return !h.rests.Load() && !time.Now().Before(h.lookAt) }

// mayRest reports whether renewals can stand in for a poll that began at began, without being held up by it.
func mayRest(began time.Time) bool { return time.Since(began) < parkedQuick }

// unparked returns the buckets for a renewal to confirm. Its caller holds turn.
func (s *session) unparked() (buckets []int) {
	for bucket, one := range s.buckets {
		if one.parked.rests.Load() {
			buckets = append(buckets, bucket)
		}
	}
	return buckets
}

// doubt has the buckets polled again that a renewal has not confirmed. Its caller has held turn since unparked.
func (s *session) doubt(asked, confirmed []int) {
	for _, bucket := range asked {
		if one := s.buckets[bucket]; !slices.Contains(confirmed, bucket) {
			one.parked.rests.Store(false)
			signal(one.parked.doubted)
		}
	}
}

// hurry brings the next poll forward, because a topic has recovered.
func (h *holdup) hurry() {
	h.works = nil
	if next := h.looked.Add(parkedAgain); next.Before(h.lookAt) {
		h.lookAt = next
	}
}

// hold makes the later messages of a failed message's key wait for it.
func (h *holdup) hold(failed store.Outgoing, wait time.Duration, released bool) {
	h.rests.Store(false)
	if failed.Key != "" && !released {
		h.keys[failed.Key] = true
	}
	if next := time.Now().Add(wait); next.Before(h.lookAt) {
		h.lookAt = next
	}
}

// diverted splits messages into those that can be published and those that must wait.
type diverted struct {
	free   []store.Outgoing
	parked []store.Parked
}

// divert parks what has to wait for an earlier message of its key, or for its topic.
func (w *worker) divert(messages []store.Outgoing) (d diverted) {
	if len(w.parked.keys) == 0 && !w.session.topics.some.Load() && !slices.ContainsFunc(messages, isUnreadable) {
		d.free = messages
		return d
	}
	for _, one := range messages {
		switch {
		case one.Key != "" && w.parked.keys[one.Key]:
			d.parked = append(d.parked, store.Parked{Outgoing: one, Error: waitsForKey})
		case isUnreadable(one):
			w.parked.hold(one, keyWait(one), false)
			d.parked = append(d.parked, store.Parked{Outgoing: one, Error: one.Unreadable.Error(), Wait: keyWait(one)})
		case !w.session.topics.takes(one.Topic):
			w.parked.hold(one, 0, false)
			d.parked = append(d.parked, store.Parked{Outgoing: one, Error: waitsForTopic})
		default:
			d.free = append(d.free, one)
		}
	}
	return d
}

// publishParked retries due parked messages, in order within each key, until none is due or parkedRounds is reached.
func (w *worker) publishParked(ctx context.Context) error {
	for round := 0; w.parked.due() && round < parkedRounds; round++ {
		if err := w.saveNow(ctx); err != nil {
			return err
		}
		w.parked.works = w.session.topics.works()
		began, resting := time.Now(), w.session.topics.resting()
		w.parked.looked = began
		held, err := w.poll(ctx, resting)
		if err != nil {
			return err
		}
		waiting := len(held.Due)+len(resting) > 0 || held.Next > 0 // a dead message was refused, and holds the rest of its key
		w.inherits = waiting && (w.inherits || w.cursor.Ahead < 0)
		due := w.tried(held.Due)
		if len(due) == 0 {
			next := w.session.topics.next(began, parkedEvery)
			if held.Next > 0 {
				next = min(next, held.Next)
			} else if len(w.parked.keys)+len(held.Due)+len(resting) == 0 {
				w.unsure = false
				w.parked.rests.Store(mayRest(began))
			}
			w.parked.lookAt = time.Now().Add(max(next, parkedShare*time.Since(began)))
			return nil
		}
		if due, err = w.leaveUnreadable(ctx, due); err == nil && len(due) > 0 {
			err = w.publishDue(ctx, due)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// poll reads the due messages, and brings the blocked keys up to date. A key that an operator has freed may stay among
// them: its next message is then parked, and published by the following poll.
func (w *worker) poll(ctx context.Context, resting []string) (store.Holdup, error) {
	h := &w.parked
	if reader := w.session.retries; reader != nil && len(h.keys) >= manyKeys && time.Now().Before(h.keysUntil) {
		brief, cancel := context.WithTimeout(ctx, w.session.store.limit)
		defer cancel()
		held, err := reader.ReadRetries(brief, w.bucket, w.session.limit(), resting)
		for _, one := range held.Due { // an operator may have brought it back
			h.hold(one.Outgoing, 0, false)
		}
		if err != nil || len(held.Due) > 0 || !h.freed {
			return held, err
		}
	}
	held, err := w.session.store.ReadHoldup(ctx, w.bucket, w.session.limit(), resting)
	if err != nil {
		return held, err
	}
	if len(held.Keys)+len(h.keys) > 0 {
		w.session.tell(ctx, Event{Kind: EventHeldUp, Bucket: w.bucket, Count: len(held.Keys)})
	}
	h.keys, h.keysUntil, h.freed = make(map[string]bool, len(held.Keys)), time.Now().Add(keysEvery), false
	for _, key := range held.Keys {
		h.keys[key] = true
	}
	return held, nil
}

func isUnreadable(one store.Outgoing) bool { return one.Unreadable != nil }

// keyWait is how long a message that can't be decrypted waits for a relay that has its key. It grows with the
// message's age, so that a backlog of them costs little.
func keyWait(one store.Outgoing) time.Duration { return min(max(one.Age/2, time.Second), time.Minute) }

// leaveUnreadable postpones the due messages that can't be decrypted, without counting an attempt. It returns those that
// are not behind one.
func (w *worker) leaveUnreadable(ctx context.Context, due []store.Parked) (readable []store.Parked, err error) {
	var left []store.Outcome
	stopped := make(map[string]bool)
	for _, one := range due {
		switch {
		case stopped[one.Key]:
		case isUnreadable(one.Outgoing):
			stopped[one.Key] = one.Key != ""
			left = append(left, store.Outcome{Number: one.Number, Attempts: one.Attempts, Error: one.Unreadable.Error(), Wait: keyWait(one.Outgoing)})
			w.session.logUnreadable(ctx, one.Outgoing)
		default:
			readable = append(readable, one)
		}
	}
	if len(left) > 0 {
		err = w.session.store.Settle(ctx, w.cursor, left)
	}
	return readable, err
}

// tried returns the messages whose topics may be tried. A key stops at its first message that may not.
func (w *worker) tried(due []store.Parked) (tried []store.Parked) {
	stopped := make(map[string]bool)
	for _, one := range due {
		_, failed := w.blame.seen[one.Number]
		if stopped[one.Key] || !w.session.topics.tries(one.Topic, failed) {
			stopped[one.Key] = one.Key != ""
			continue
		}
		tried = append(tried, one)
	}
	return tried
}

// publishDue publishes parked messages, in order within each key, and records the outcomes.
func (w *worker) publishDue(ctx context.Context, due []store.Parked) error {
	probe, err := w.session.outage.enter(ctx, w.lease.releasing)
	if err != nil {
		w.cursor.Ahead = store.UnknownAhead // some may have been published
		return err
	}
	if probe {
		due = due[:1]
	}
	batch, attempts, numbers := make([]store.Outgoing, len(due)), make([]int, len(due)), make([]int64, len(due))
	for i, one := range due {
		batch[i], attempts[i], numbers[i] = one.Outgoing, one.Attempts, one.Number
		w.recall(one)
	}
	results, err := w.try(ctx, batch, probe, rounds.Step{Cursor: w.cursor, Retried: numbers})
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		w.session.abandon(probe)
		return context.Cause(ctx)
	}
	sorted := w.blame.sort(batch, results, attempts)
	w.session.note(ctx, w.bucket, probe, sorted)
	if sorted.confirmed == 0 && len(sorted.failed) == 0 {
		return nil // nothing happened; enter waits next time
	}
	return w.settle(ctx, due, results, sorted)
}

// settle records confirmed and failed messages.
func (w *worker) settle(ctx context.Context, due []store.Parked, results []error, sorted sorted) error {
	var outcomes []store.Outcome
	var dead []store.Parked
	failed := make(map[int64]failure, len(sorted.failed))
	for _, one := range sorted.failed {
		failed[one.message.Number] = one
	}
	for i, one := range due {
		delete(w.undecided, one.Number)
		if results[i] == nil {
			outcomes = append(outcomes, store.Outcome{Number: one.Number, Published: true})
			continue
		}
		f, is := failed[one.Number]
		if !is {
			continue
		}
		o := store.Outcome{Number: one.Number, Attempts: one.Attempts, Error: w.storedText(f.err)}
		if f.own {
			o.Attempts++
			o.Wait, o.Dead, o.Released = w.session.verdict(o.Attempts, f)
		} else {
			o.Wait = w.session.topics.next(w.parked.looked, parkedEvery) // so that another one is tried next
			w.noteUndecided(one, f.err)
		}
		if o.Dead {
			one.Attempts = o.Attempts
			dead = append(dead, one)
		} else if f.own && o.Attempts == 1 {
			w.session.logRefused(ctx, one.Outgoing)
		}
		outcomes = append(outcomes, o)
	}
	after := w.marked(w.cursor)
	if err := w.session.store.Settle(ctx, after, outcomes); err != nil {
		return err
	}
	w.cursor = after
	w.round++
	if sorted.confirmed > 0 {
		w.parked.freed = true
		w.session.tell(ctx, Event{Kind: EventPublished, Bucket: w.bucket, Count: sorted.confirmed, Age: due[0].Age})
	}
	w.tellDead(ctx, dead)
	return nil
}
