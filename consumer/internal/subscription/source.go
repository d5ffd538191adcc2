package subscription

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
)

// Source is what has one order and one reader: a partition, a durable, a queue or a stream. It is open for as long as
// this process owns it without a gap; each takeover needs a new one.
type Source[M any] struct {
	lanes                   *Lanes[M]
	ctx, stopping, patience context.Context //nolint:containedctx // they last as long as the source; see [Run]
	hooks                   Hooks[M]
	freed                   chan struct{} // has a value when there may be room
	running                 sync.WaitGroup

	// The mutex of lanes guards the rest.
	first, last *item[M] // the unfinished messages, in the broker's order
	open        int      // how many they are
	read        int      // how many were put
	newest      M        // the last that was put, until the floor has passed it
	keys        map[string]*lane[M]
	ready       byAge[M]   // lanes whose first message has not been nacked
	due         []*lane[M] // lanes whose first message is to be retried now
	waiting     int        // lanes that are due, or whose timer runs
	guarded     bool       // a consumer makes a second delivery harmless
	// unplaced is the first message whose ordering key is unavailable, or nil. Any later one may have the same key, so none of
	// them has a lane yet.
	unplaced *item[M]
}

// Hooks tell a broker what has been finished. Both are optional.
type Hooks[M any] struct {
	// Acked is called for each message, before the next of its key starts. Calls may overlap.
	Acked func(one M)
	// Floor is called when the floor has risen: all that came before one is finished, and if through is set, one as well.
	// Calls are in order. It must be quick, and must not use the lanes.
	Floor func(one M, through bool)
}

// Entry is a message as a broker puts it into a source.
type Entry[M any] struct {
	One M
	// Key is its ordering key. A message without one waits for no other.
	Key string
	// Stamp is the broker's timestamp, and Place the message's position there. Each is zero if unknown.
	Stamp time.Time
	Place feedback.Place

	deadly  error            // see feedback.Note
	decoded *decoded.Message // what was decoded for its key, until its first delivery
	// readAgain is nil unless Key is [feedback.KeyUnavailable]. It sets the keys of entries.
	readAgain func([]Entry[M])
}

// item is an unfinished message. While its lane is in a job, only that job uses One, nacks and note.
type item[M any] struct {
	Entry[M]
	number     uint64 // among those of all sources
	index      int    // among those of its source
	lane       *lane[M]
	prev, next *item[M]
	nacks      int
	note       *flow.Note // of the running delivery
	detached   bool
}

// lane is the unfinished messages of one key. It is ready, due, on a timer, or in a job.
type lane[M any] struct {
	key   string
	items []*item[M]
	timer *time.Timer

	// A job sets these for giveBack.
	nacked bool
	away   time.Duration
	over   bool // the source stops
}

// Open adds a source. Its contexts are those of [Run]; end stopping to give it up, and then call [Source.Close].
func (l *Lanes[M]) Open(ctx, stopping, patience context.Context, hooks Hooks[M]) *Source[M] {
	s := &Source[M]{
		lanes: l, ctx: ctx, stopping: stopping, patience: patience, hooks: hooks,
		freed: make(chan struct{}, 1), keys: make(map[string]*lane[M]),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.brake == nil {
		l.brake = cmp.Or(feedback.SubscriptionOf(ctx).Brake, new(feedback.Brake))
	}
	l.sources = append(l.sources, s)
	return s
}

// Room waits until the window has room, and returns how much. It returns 0 when stopping has ended.
func (s *Source[M]) Room() int {
	for s.stopping.Err() == nil {
		s.lanes.mu.Lock()
		room := s.room()
		s.lanes.mu.Unlock()
		if room > 0 {
			return room
		}
		select {
		case <-s.freed:
		case <-s.stopping.Done():
		}
	}
	return 0
}

// room counts finished messages above the floor too, if a reread would run them again.
func (s *Source[M]) room() int {
	if s.first != nil && !s.guarded && s.hooks.Floor != nil {
		return s.lanes.Window - (s.read - s.first.index)
	}
	return s.lanes.Window - s.open
}

// Put adds messages in the broker's order. It takes all of them, also beyond the window.
func (s *Source[M]) Put(all ...Entry[M]) {
	l := s.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, one := range all {
		l.count++
		it := &item[M]{Entry: one, number: l.count, index: s.read, prev: s.last}
		if s.last == nil {
			s.first = it
		} else {
			s.last.next = it
		}
		s.last, s.newest, s.open, s.read = it, one.One, s.open+1, s.read+1
		switch {
		case s.unplaced != nil:
		case it.readAgain == nil:
			s.place(it)
		default:
			s.unplaced = it
			if s.stopping.Err() == nil { // or Close may be waiting already
				s.running.Go(func() { s.placeWhenReadable(it) })
			}
		}
	}
	l.dispatch()
}

// place appends a message to the lane of its key.
func (s *Source[M]) place(it *item[M]) {
	it.lane = s.keys[it.Key]
	if it.lane != nil {
		it.lane.items = append(it.lane.items, it)
		s.detach(it)
		return
	}
	it.lane = &lane[M]{key: it.Key, items: []*item[M]{it}}
	if it.Key != "" {
		s.keys[it.Key] = it.lane
	}
	heap.Push(&s.ready, it.lane)
}

func (s *Source[M]) detach(it *item[M]) {
	if s.lanes.Detach != nil && !it.detached {
		it.One, it.detached = s.lanes.Detach(it.One), true
	}
}

// Close waits for the running deliveries, or for the end of patience. stopping must have ended.
func (s *Source[M]) Close() {
	l := s.lanes
	l.mu.Lock()
	l.sources = slices.DeleteFunc(l.sources, func(other *Source[M]) bool { return other == s })
	l.mu.Unlock()
	s.running.Wait()

	l.mu.Lock()
	defer l.mu.Unlock()
	for it := s.first; it != s.unplaced; it = it.next {
		if it.lane.timer != nil {
			it.lane.timer.Stop()
		}
	}
	if len(l.sources) == 0 && l.alarm != nil && l.alarm.Stop() {
		l.alarm = nil
	}
}

// take makes a job of the oldest ready lanes, with at most so many lanes and messages.
func (s *Source[M]) take(lanes, messages int) *job[M] {
	j := &job[M]{of: s}
	for len(s.ready) > 0 && len(j.lanes) < lanes && len(j.items) < messages {
		next := s.ready[0].lane
		heap.Pop(&s.ready)
		j.lanes = append(j.lanes, next)
		j.items = append(j.items, next.items[:min(len(next.items), messages-len(j.items))]...)
	}
	return j
}

// takeProbe makes a job of a recent message, which is less like those that have failed than the oldest is.
func (s *Source[M]) takeProbe() *job[M] {
	next := s.ready[len(s.ready)-1].lane
	heap.Remove(&s.ready, len(s.ready)-1)
	return &job[M]{of: s, lanes: []*lane[M]{next}, items: []*item[M]{next.items[0]}}
}

// takeRetry makes a job of one message, which would roll a batch back again.
func (s *Source[M]) takeRetry() *job[M] {
	next := s.due[0]
	s.due[0], s.due, s.waiting = nil, s.due[1:], s.waiting-1
	return &job[M]{of: s, lanes: []*lane[M]{next}, items: []*item[M]{next.items[0]}, probe: feedback.Retry}
}

// finish removes an acked message, which is the first of its lane.
func (s *Source[M]) finish(it *item[M]) {
	it.lane.items[0], it.lane.items = nil, it.lane.items[1:]
	if it.next == nil {
		s.last = it.prev
	} else {
		it.next.prev = it.prev
	}
	if it.prev != nil {
		it.prev.next = it.next
	} else {
		s.first = it.next
		s.raiseFloor()
	}
	if s.open--; s.room() >= s.lanes.Window/4 { // else when the job ends
		s.askForMore()
	}
}

// askForMore wakes [Source.Room].
func (s *Source[M]) askForMore() {
	select {
	case s.freed <- struct{}{}:
	default:
	}
}

func (s *Source[M]) raiseFloor() {
	switch {
	case s.hooks.Floor == nil:
	case s.first != nil:
		s.hooks.Floor(s.first.One, false)
	default:
		s.hooks.Floor(s.newest, true)
	}
	if s.first == nil {
		s.newest = *new(M)
	}
}

// giveBack takes a lane back from its job.
func (s *Source[M]) giveBack(one *lane[M]) {
	switch {
	case one.over:
	case len(one.items) == 0:
		delete(s.keys, one.key)
	case one.nacked:
		s.detach(one.items[0])
		s.waiting++
		one.nacked, one.timer = false, s.lanes.after(one.away, func() { s.due = append(s.due, one) })
	default:
		heap.Push(&s.ready, one)
	}
}

// byAge is a heap of lanes, with the oldest message on top.
type byAge[M any] []aged[M]

// aged has the number of its lane's first message, so that a comparison follows no pointer.
type aged[M any] struct {
	number uint64
	lane   *lane[M]
}

func (h byAge[M]) Len() int           { return len(h) }
func (h byAge[M]) Less(i, j int) bool { return h[i].number < h[j].number }
func (h byAge[M]) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

func (h *byAge[M]) Push(one any) {
	added, _ := one.(*lane[M])
	*h = append(*h, aged[M]{added.items[0].number, added})
}

func (h *byAge[M]) Pop() any {
	last := len(*h) - 1
	(*h)[last], *h = aged[M]{}, (*h)[:last]
	return nil // its callers have looked before
}

// DefaultWindow returns the window that keeps all workers busy while the next fetch is under way.
func DefaultWindow(least, concurrency, batch int) int {
	return max(least, 2*max(concurrency, 1)*max(batch, 1))
}
