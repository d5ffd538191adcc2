package outbox

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// publish sends a page until every message is either confirmed or returned as parked.
func (w *worker) publish(ctx context.Context, messages []store.Outgoing) (parked []store.Parked, err error) {
	held := w.divert(messages)
	pending := held.free
	var oldest time.Duration
	if len(messages) > 0 {
		oldest = messages[0].Age
	}
	confirmed := 0
	for len(pending) > 0 {
		probe, err := w.session.outage.enter(ctx, w.lease.releasing)
		if err != nil {
			w.cursor.Ahead = store.UnknownAhead // some of the page may have been published
			return nil, err
		}
		batch := pending
		if probe {
			batch = pending[:1]
		}
		results, err := w.try(ctx, batch, probe, rounds.Step{})
		if err != nil {
			return nil, err
		}
		outcome := w.blame.sort(batch, results, nil)
		confirmed += outcome.confirmed
		if ctx.Err() != nil {
			w.session.abandon(probe)
			return nil, context.Cause(ctx)
		}
		w.session.note(ctx, w.bucket, probe, outcome)
		pending = append(outcome.pending, pending[len(batch):]...)
		for _, one := range outcome.failed {
			held.parked = append(held.parked, w.park(one))
		}
		if len(outcome.failed) > 0 {
			again := w.divert(pending)
			pending, held.parked = again.free, append(held.parked, again.parked...)
		}
	}
	if confirmed > 0 {
		w.session.tell(ctx, Event{Kind: EventPublished, Bucket: w.bucket, Count: confirmed, Age: oldest})
	}
	return held.parked, nil
}

// try sends a batch, or the single message of a probe. A sink may block a probe until the broker is
// back, so it is cancelled when the bucket is being released. Only a joint uses step.
func (w *worker) try(ctx context.Context, batch []store.Outgoing, probe bool, step rounds.Step) ([]error, error) {
	batch, err := w.session.dated(ctx, batch)
	if err != nil {
		w.session.abandon(probe)
		return nil, err
	}
	if len(batch) > 0 && !batch[0].At.IsZero() && time.Since(batch[0].At) > lateAfter && (w.cursor.Ahead < 0 || w.hasDoubts()) {
		w.session.warnOfLateCopies(ctx, time.Since(batch[0].At), "if a relay was killed then, it may have published the first of them, unless the sink is Kafka's transactional one")
		batch = slices.Clone(batch)
		for i := range batch {
			batch[i].Headers = withAge(batch[i].Headers, batch[i].At)
		}
	}
	if probe {
		var end context.CancelFunc
		ctx, end = w.lease.untilRelease(ctx)
		defer end()
	}
	w.session.owe()
	results := w.send(ctx, batch, step)
	if slices.Contains(results, nil) {
		w.session.owed.Store(0)
	}
	err = checkResults(results, len(batch))
	if err == nil && probe && results[0] != nil && w.isReleasing() { // neither message nor broker is at fault
		w.cursor.Ahead = store.UnknownAhead // it may have been published
		err = errReleasing
	}
	if err != nil {
		w.session.abandon(probe)
		return nil, err
	}
	return results, nil
}

func checkResults(results []error, sent int) error {
	if len(results) != sent {
		return fmt.Errorf("publish: sink answered for %d of %d messages", len(results), sent)
	}
	for _, err := range results {
		switch {
		case errors.Is(err, ErrFenced):
			return fmt.Errorf("%w: %w", store.ErrLeaseLost, err)
		case errors.Is(err, ErrClosed):
			return fmt.Errorf("publish: %w", err)
		}
	}
	return nil
}

// blame distinguishes a message's own failure from an outage of the broker or its topic.
type blame struct {
	outage *outage
	topics *topics
	seen   map[int64]suspect // messages that have failed
}

// suspect is a message that has failed, perhaps through no fault of its own.
type suspect struct {
	works    int64 // outage.successes when it last failed with an outage
	times    int   // how often other messages succeeded between its tries
	clock    int64 // topics.clock at its last failure, if any
	recalled bool  // it has failed before this visit
}

// suspicions is how often other messages must succeed between the tries of a message that keeps failing
// with ErrOutage before the broker is ruled out. A flapping broker lets others through once or twice.
const suspicions = 3

// sorted is the classified outcome of a batch.
type sorted struct {
	confirmed int
	answered  bool             // by the broker, for at least one message
	pending   []store.Outgoing // to be sent again
	failed    []failure
	outage    error
	begun     []failure // an outage of their topic has begun
}

type failure struct {
	message store.Outgoing
	err     error
	own     bool // it is the message's fault, and not its topic's
	final   bool // it has failed again after others got through
}

// sort classifies the results of a batch. attempts, if not nil, holds each message's earlier failures.
func (b *blame) sort(batch []store.Outgoing, results []error, attempts []int) (s sorted) {
	works := b.outage.successes()
	through := b.through(batch, results)
	for i, err := range results {
		one := batch[i]
		switch {
		case err == nil:
			s.confirmed++
			s.answered = true
			delete(b.seen, one.Number)
		case errors.Is(err, ErrNotTried):
			s.pending = append(s.pending, one)
		case errors.Is(err, ErrOutage) && !errors.Is(err, ErrTopicOutage) && b.topics.takes(one.Topic) && !b.acquits(one, works):
			s.pending, s.outage = append(s.pending, one), err
		default:
			s.answered = s.answered || errors.Is(err, ErrTopicOutage) || !errors.Is(err, ErrOutage)
			known := attempts != nil && attempts[i] > 0
			s.failed = append(s.failed, b.judge(failure{message: one, err: err}, through[one.Topic], known, &s))
		}
	}
	if !s.answered && len(s.failed) == 0 && s.outage == nil {
		s.outage = ErrNotTried // nothing was tried: an immediate retry would not help
	}
	return s
}

// through records and returns the topics that accepted a message.
func (b *blame) through(batch []store.Outgoing, results []error) map[string]bool {
	if !b.topics.some.Load() && !slices.ContainsFunc(results, func(err error) bool { return err != nil }) {
		return nil
	}
	through := make(map[string]bool)
	for i, err := range results {
		if topic := batch[i].Topic; err == nil && !through[topic] {
			through[topic] = true
			b.topics.worked(topic)
		}
	}
	return through
}

// acquits records that a message failed with an outage, and reports whether the broker is ruled out.
func (b *blame) acquits(one store.Outgoing, works int64) bool {
	before, seen := b.seen[one.Number]
	if seen && works > before.works {
		before.times++
	}
	before.works = works
	b.seen[one.Number] = before
	return before.times >= suspicions
}

// judge attributes a failure to the message or its topic. The message is at fault if the error is
// permanent, or if other messages of its topic succeeded in this batch or since its previous failure.
func (b *blame) judge(f failure, through, known bool, s *sorted) failure {
	if dedup.ClassOf(f.err) == dedup.ClassPermanent {
		delete(b.seen, f.message.Number)
		f.own, f.final = true, true
		return f
	}
	topic := f.message.Topic
	// While its topic takes nothing, an outage of the broker says no more about a message than one of the topic does.
	certain := errors.Is(f.err, ErrTopicOutage) || errors.Is(f.err, ErrOutage) && !b.topics.takes(topic)
	before := b.seen[f.message.Number]
	f.final = !certain && before.clock > 0 && b.topics.workedSince(topic, before.clock)
	f.own = f.final || !certain && through
	number := f.message.Number
	if before.recalled {
		number = 0 // they count as one, or they would close their topic at the start of each visit
	}
	if !f.own && b.topics.failed(topic, number, certain, known) {
		s.begun = append(s.begun, f)
	}
	before.clock = b.topics.now(topic)
	b.seen[f.message.Number] = before
	return f
}

// note updates the circuit breaker with the outcome of a batch.
func (s *session) note(ctx context.Context, bucket int, probe bool, batch sorted) {
	for _, one := range batch.begun {
		err := fmt.Errorf("topic %s: %w", one.message.Topic, one.err)
		s.begins(ctx, Event{Kind: EventOutage, Bucket: bucket, Err: err}, s.topics.anyOut)
		s.logOut(ctx, err)
	}
	switch {
	case batch.outage != nil && !batch.answered:
		s.fail(ctx, bucket, probe, batch.outage)
	case batch.answered:
		s.recovered(ctx)
	default: // only messages that are to blame themselves
		s.abandon(probe)
	}
}

// storedText returns the text of a sink's error, which may quote the message.
func (w *worker) storedText(err error) string {
	return parked.Sealed(w.session.roles.Bounds().Encryption, err.Error(), false)
}

// park converts a failure to a parked message, and blocks its key.
func (w *worker) park(f failure) store.Parked {
	parked := store.Parked{Outgoing: f.message, Error: w.storedText(f.err)}
	if f.own {
		parked.Attempts = 1
		parked.Wait, parked.Dead, parked.Released = w.session.verdict(1, f)
	}
	w.parked.hold(f.message, parked.Wait, parked.Released)
	w.unsure = w.unsure || errors.Is(f.err, ErrOutage)
	return parked
}

// verdict decides what happens to a message after attempts failures of its own. It is never marked dead
// for a failure that may be the start of an outage.
func (s *session) verdict(attempts int, f failure) (wait time.Duration, dead, released bool) {
	dead = f.final && (attempts >= s.config.MaxAttempts || dedup.ClassOf(f.err) == dedup.ClassPermanent)
	wait = dedup.DelayOf(f.err)
	if wait == 0 {
		grown := float64(s.config.RetryMin) * math.Pow(1.5, float64(attempts-1))
		wait = time.Duration(min(grown, float64(s.config.RetryMax)) * (0.75 + rand.Float64()/2))
	}
	// A redriven copy has only borrowed its key from another producer, and is out of order anyway.
	return wait, dead, dead && (s.config.OnDead == ContinueKey || headers.IsCopy(f.message.Headers, f.message.ID))
}

// tellParked reports messages that were parked just now.
func (w *worker) tellParked(ctx context.Context, parked []store.Parked) {
	var dead []store.Parked
	for _, one := range parked {
		if one.Dead {
			dead = append(dead, one)
		} else if one.Attempts > 0 {
			w.session.logRefused(ctx, one.Outgoing)
		}
	}
	w.session.tell(ctx, Event{Kind: EventParked, Bucket: w.bucket, Count: len(parked)})
	w.tellDead(ctx, dead)
}

// tellDead reports messages that were marked dead just now.
func (w *worker) tellDead(ctx context.Context, dead []store.Parked) {
	if len(dead) > 0 {
		w.session.tell(ctx, Event{Kind: EventDead, Bucket: w.bucket, Count: len(dead)})
		w.session.logDead(ctx, dead)
	}
}

// fail notes that the broker is unavailable.
func (s *session) fail(ctx context.Context, bucket int, probe bool, err error) {
	if s.outage.failed(probe) {
		s.begins(ctx, Event{Kind: EventOutage, Bucket: bucket, Err: err}, s.outage.isOpen)
	}
	if s.voice.broker.Failed() {
		s.logOut(ctx, err)
	}
}

// recovered notes that the broker has answered.
func (s *session) recovered(ctx context.Context) {
	if s.outage.worked() {
		s.voice.broker.Worked()
		s.ends(ctx)
	}
}

func (s *session) abandon(probe bool) {
	if probe {
		s.outage.abandon()
	}
}
