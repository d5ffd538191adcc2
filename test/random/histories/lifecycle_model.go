package main

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// model knows what each consumer of a lifecycle has to handle and publish. It asks oncebox nothing.
type model struct {
	stream   []*sent
	readers  []*reader
	holds    bool // a dead letter holds its key
	finished bool // all is fixed and redriven

	// Handlers use these.
	byUUID   sync.Map // the stream
	trespass atomic.Pointer[fault]
}

// reader is a consumer.
type reader struct {
	name, rebuilds      string
	startNow, republish bool
	startAt             time.Time

	voice            string // the consumers of one voice publish one event between them
	from             int    // how many messages of the stream it skips
	hasRun, replaced bool
	pause            atomic.Pointer[pause]
}

// pause begins when all processes have noticed it, so that a slow machine is no fault.
type pause struct {
	noticed time.Time
	sent    int        // the length of the stream then
	busy    []*replica // those in which a message may have been on its way to the handler
}

// obeyedWithin is what docs/lifecycle.md promises.
const obeyedWithin = 5 * time.Second

// entry is an effect, an event or a letter of one consumer, for one intent.
type entry struct {
	By string `once:"same"`
	ID string `once:"key"`
}

func (e entry) String() string { return e.ID + "@" + e.By }

// books are from one snapshot.
type books struct{ effects, events, letters []entry }

func (m *model) reader(name string) *reader {
	if i := slices.IndexFunc(m.readers, func(r *reader) bool { return r.name == name }); i >= 0 {
		return m.readers[i]
	}
	return nil
}

// noteStart returns the consumers of a process that starts.
func (m *model) noteStart() (all []*reader) {
	for _, r := range m.readers {
		if r.startNow && !r.hasRun {
			r.from = len(m.stream)
		}
		if r.hasRun = true; !r.replaced {
			all = append(all, r)
		}
	}
	return all
}

// noteRun is called when a handler starts.
func (m *model) noteRun(in *replica, r *reader, of *intent) {
	if p := r.pause.Load(); p != nil && (of.number > p.sent || !slices.Contains(p.busy, in) || time.Since(p.noticed) > obeyedWithin) {
		m.trespass.CompareAndSwap(nil, &fault{forbidden, "a handler has started in a pause", entry{r.name, of.id}.String()})
	}
}

// look returns the first fault. The consumers that are through have nothing left to do.
func (m *model) look(now books, through []*reader) error {
	if found := m.trespass.Load(); found != nil {
		return found
	}
	for _, r := range m.readers {
		missing, err := m.missing(r, now.effects)
		if err == nil && slices.Contains(through, r) {
			err = m.mayWait(r, missing, now.letters)
		}
		if err != nil {
			return err
		}
	}
	return m.publishedOnce(now)
}

// missing checks the effects of a consumer, and returns the intents that it still has to handle, in order.
func (m *model) missing(r *reader, effects []entry) (due []*intent, _ error) {
	for _, one := range m.stream[r.from:] {
		if !slices.Contains(due, one.intent) {
			due = append(due, one.intent)
		}
	}
	for n, got := range effects {
		switch i := slices.IndexFunc(due, func(one *intent) bool { return one.id == got.ID }); {
		case got.By != r.name:
		case slices.Contains(effects[:n], got):
			return nil, &fault{doubled, "an intent has taken effect twice in one consumer", got.String()}
		case i < 0:
			return nil, &fault{forbidden, "a message from before the start point is handled", got.String()}
		case m.isBehind(due[i], due[:i]):
			return nil, &fault{reordered, "a message has passed another, or that one is skipped", got.String()}
		default:
			due = slices.Delete(due, i, i+1)
		}
	}
	return due, nil
}

func (m *model) isBehind(one *intent, earlier []*intent) bool {
	return slices.ContainsFunc(earlier, func(other *intent) bool {
		return other.account() == one.account() && (m.holds || !other.Has("broken"))
	})
}

func (m *model) mayWait(r *reader, missing []*intent, letters []entry) error {
	for i, one := range missing {
		own := entry{r.name, one.id}
		switch isLetter := slices.Contains(letters, own); {
		case isLetter && (m.finished || !one.Has("broken")):
			return &fault{stalled, "a sound message is a dead letter", own.String()}
		case !isLetter && !m.isBehind(one, missing[:i]):
			return &fault{vanished, "a message from the start point on is skipped", own.String()}
		}
	}
	return nil
}

func (m *model) publishedOnce(now books) error {
	inVoice := func(one entry) entry { return entry{m.reader(one.By).voice, one.ID} }
	published := map[entry]bool{}
	for _, one := range now.events {
		if published[inVoice(one)] {
			return &fault{doubled, "an event is published twice", one.String()}
		}
		if published[inVoice(one)] = true; !slices.Contains(now.effects, one) {
			return &fault{vanished, "an event is published without its effect", one.String()}
		}
	}
	for _, one := range now.effects {
		if !published[inVoice(one)] {
			return &fault{vanished, "the event of a handled message is not published", one.String()}
		}
	}
	return nil
}
