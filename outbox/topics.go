package outbox

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// topics tracks the outages of individual topics for all buckets of a relay. The messages of such a
// topic are parked, and one is tried after each pause.
type topics struct {
	first, longest time.Duration
	some           atomic.Bool // known is not empty; lets callers skip the lock

	mu    sync.Mutex // guards the rest
	all   bool       // see watchAll
	clock int64      // counts successes, from 1
	known map[string]*topic
	told  int // number of reported outages that have not ended
	// again is closed when an unavailable topic accepts a message.
	again chan struct{}
}

// topic is the state of a topic in which a message has failed.
type topic struct {
	failed time.Time // when a message failed last
	worked int64     // the clock when something got through last
	well   time.Time // since when nothing has failed; zero while it is out
	out    bool      // nothing gets through
	closed bool      // the outage affects all messages: only one is tried after each pause
	alone  int64     // as long as it is not closed, the number of the only message that has failed
	pause  time.Duration
	until  time.Time // when one is tried again
	told   bool      // an outage was reported, and its end was not
}

const (
	// maxKnownTopics limits how many working topics are remembered.
	maxKnownTopics = 10_000
	// maxToldTopics limits how many outages are reported at once: a stream may have any number of subjects.
	maxToldTopics = 10
	// wellFor is how long a topic must work before its outage is over. A full queue accepts a message
	// whenever a consumer reads one.
	wellFor = 5 * time.Second
	// rememberFor is how long a topic is remembered after a failure. It exceeds the time between two
	// tries of a message, since successes in between decide whether the message is at fault.
	rememberFor = 15 * time.Minute
)

// firstClock is the clock before any success.
const firstClock = 1

func newTopics(first, longest time.Duration) *topics {
	return &topics{first: first, longest: longest, clock: firstClock, known: make(map[string]*topic), again: make(chan struct{})}
}

// watchAll has successes recorded also for topics in which nothing has failed yet.
func (t *topics) watchAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = true
	t.some.Store(true)
}

// of returns a topic's state, creating it if necessary.
func (t *topics) of(name string) *topic {
	one := t.known[name]
	if one == nil {
		if len(t.known) >= maxKnownTopics {
			for other, known := range t.known {
				if !known.out && !known.told {
					delete(t.known, other)
				}
			}
		}
		one = &topic{}
		t.known[name] = one
		t.some.Store(true)
	}
	return one
}

// takes reports whether new messages of a topic may be tried.
func (t *topics) takes(name string) bool {
	if !t.some.Load() {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.known[name]
	return one == nil || !one.closed
}

// tries reports whether a parked message of a topic may be tried. During an outage, the first caller after each
// pause may try one. Messages that have failed before wait longer, since they may be at fault themselves.
func (t *topics) tries(name string, failedBefore bool) bool {
	if !t.some.Load() {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.known[name]
	if one == nil || !one.out {
		return true
	}
	from := one.until
	if failedBefore {
		from = one.late()
	}
	if time.Now().Before(from) {
		return false
	}
	t.rest(one)
	return true
}

// late is when messages that have failed before may be tried.
func (one *topic) late() time.Time { return one.until.Add(one.pause / 4) }

// rest begins the next pause.
func (t *topics) rest(one *topic) {
	one.pause = min(max(2*one.pause, t.first), t.longest)
	one.until = time.Now().Add(time.Duration(float64(one.pause) * (0.75 + rand.Float64()/4)))
}

// resting are the topics that are not tried now.
func (t *topics) resting() (names []string) {
	if !t.some.Load() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, one := range t.known {
		if one.out && time.Now().Before(one.until) {
			names = append(names, name)
		}
	}
	return names
}

// next returns the time until some unavailable topic may be tried, at most limit. It leaves out those that could be tried when the
// caller has looked for messages: such a topic may have none, and then stays unavailable.
func (t *topics) next(looked time.Time, limit time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, one := range t.known {
		if !one.out || !one.late().After(looked) {
			continue
		}
		wait := time.Until(one.until)
		if wait <= 0 {
			wait = time.Until(one.late())
		}
		limit = min(limit, wait)
	}
	return max(limit, 0)
}

// now records a failure in a topic, and returns the clock.
func (t *topics) now(name string) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(name).failed = time.Now()
	return t.clock
}

// worked records that a topic accepted a message.
func (t *topics) worked(name string) {
	if !t.some.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all || t.known[name] != nil {
		one := t.of(name)
		t.clock++
		one.worked = t.clock
		if one.out {
			one.out, one.closed, one.pause, one.well = false, false, 0, time.Now()
			close(t.again)
			t.again = make(chan struct{})
		}
	}
}

// works returns a channel that is closed when an unavailable topic recovers.
func (t *topics) works() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.again
}

// workedSince reports whether a topic has accepted a message after the given clock value.
func (t *topics) workedSince(name string, clock int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.known[name]
	return one != nil && one.worked > clock
}

// failed records that a topic accepted nothing. Unless the outage is certain, a second message must
// fail before the topic is closed. It reports whether a reportable outage begins: a single failure does
// not count, nor does a message that is known to fail while others succeed.
func (t *topics) failed(name string, number int64, certain, known bool) (begins bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.of(name)
	again := one.out
	if !again {
		one.out, one.alone = true, number
		t.rest(one)
	}
	one.closed = one.closed || certain || one.alone != number
	begins = !one.told && (one.closed || again && !known) && t.told < maxToldTopics
	if begins {
		one.told = true
		t.told++
	}
	return begins
}

// anyOut reports whether any reported outage is ongoing.
func (t *topics) anyOut() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.told > 0
}

// settle ends the outages of topics that have worked for long enough, and forgets those that work. It
// reports whether there was an outage.
func (t *topics) settle() (ended bool) {
	if !t.some.Load() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, one := range t.known {
		if one.told && !one.out && time.Since(one.well) >= wellFor {
			one.told, ended = false, true
			t.told--
		}
		if !one.told && !one.out && time.Since(one.failed) > rememberFor {
			delete(t.known, name)
		}
	}
	t.some.Store(len(t.known) > 0)
	return ended
}
