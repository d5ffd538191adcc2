package outbox

import (
	"context"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/internal/deadline"
)

// broker is the relay's view of its broker. It outlives database sessions.
type broker struct {
	outage *outage
	topics *topics
	voice  voice
	// telling serializes reports of an outage's start and end, so that the last event matches the current state.
	telling sync.Mutex
}

func newBroker() *broker {
	return &broker{
		outage: newOutage(100*time.Millisecond, 10*time.Second),
		topics: newTopics(100*time.Millisecond, 20*time.Second),
	}
}

// begins reports an outage, unless it is over already.
func (s *session) begins(ctx context.Context, event Event, still func() bool) {
	s.telling.Lock()
	defer s.telling.Unlock()
	if still() {
		s.tell(ctx, event)
		if s.voice.out.IsZero() {
			s.voice.out = time.Now()
		}
	}
}

// ends reports recovery if neither the broker nor any topic is unavailable.
func (s *session) ends(ctx context.Context) {
	s.telling.Lock()
	defer s.telling.Unlock()
	if !s.outage.isOpen() && !s.topics.anyOut() {
		s.tell(ctx, Event{Kind: EventRecovered, Bucket: -1})
		s.logRecovered(ctx)
	}
}

// watch reports when topics or the database recover. It ends the session of a relay that is cut off from the broker.
func (s *session) watch(ctx context.Context) error {
	for deadline.Sleep(ctx, wellFor/5) {
		if s.topics.settle() {
			s.ends(ctx)
		}
		if s.logWorking(ctx); s.isCutOff(ctx) {
			s.fail(ctx, -1, false, errCutOff)
			return errCutOff
		}
	}
	return nil
}

// outage is a circuit breaker for the broker, shared by all buckets. While it is open they wait, and
// after each backoff one of them probes with a single message.
type outage struct {
	first, longest time.Duration

	mu      sync.Mutex // guards the rest
	growth  *backoff.ExponentialBackOff
	open    bool
	until   time.Time
	probing bool
	changed chan struct{} // closed when any of it changes
	works   int64         // pages with at least one confirmed message
}

func newOutage(first, longest time.Duration) *outage {
	return &outage{first: first, longest: longest, changed: make(chan struct{})}
}

// enter waits until the broker may be called. If probe is true, the caller must try a single message
// and then call exactly one of worked, failed and abandon.
func (o *outage) enter(ctx context.Context, leave <-chan struct{}) (probe bool, err error) {
	for {
		o.mu.Lock()
		changed, wait := o.changed, time.Until(o.until)
		switch {
		case !o.open:
			o.mu.Unlock()
			return false, nil
		case wait <= 0 && !o.probing:
			o.probing = true
			o.mu.Unlock()
			return true, nil
		case o.probing:
			wait = time.Hour
		}
		o.mu.Unlock()
		if err := rest(ctx, wait, changed, leave); err != nil {
			return false, err
		}
	}
}

// rest waits for d or until changed is closed. It returns errReleasing if leave is closed.
func rest(ctx context.Context, d time.Duration, changed, leave <-chan struct{}) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-changed:
	case <-leave:
		return errReleasing
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// worked ends the outage. It reports whether there was one.
func (o *outage) worked() (was bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.works++
	was = o.open
	if was {
		o.open, o.probing, o.growth = false, false, nil
		o.change()
	}
	return was
}

// failed begins the outage or lengthens it. It reports whether it begins.
func (o *outage) failed(probe bool) (begins bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	begins = !o.open
	if !begins && !probe {
		return false // sent before it began
	}
	if o.growth == nil {
		o.growth = backoff.NewExponentialBackOff()
		o.growth.InitialInterval, o.growth.MaxInterval = o.first, o.longest
	}
	o.open, o.probing, o.until = true, false, time.Now().Add(o.growth.NextBackOff())
	o.change()
	return begins
}

// abandon lets another bucket probe.
func (o *outage) abandon() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.probing = false
	o.change()
}

// successes returns the number of pages with at least one confirmed message.
func (o *outage) successes() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.works
}

func (o *outage) isOpen() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.open
}

func (o *outage) change() {
	close(o.changed)
	o.changed = make(chan struct{})
}
