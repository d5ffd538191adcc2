package consumer

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
)

// ErrSeveralHandlers means that a [Consumer] is on several handlers of a router, as after
// router.AddMiddleware. Nothing is acked, and no handler is run.
var ErrSeveralHandlers = errors.New("each would take the other's messages for duplicates: make a consumer for each, with a Name of its own, " +
	"and add it by handler.AddMiddleware instead of router.AddMiddleware; one function for several topics is wrapped by Middleware once, and then added for each")

var errTwice = errors.New("the consumer is around this handler twice: add its Middleware once, and not at all to a handler that HandleAll has made")

const (
	// settling is how long a handler's first message waits for the router to start the next handler, which
	// may use the same consumer.
	settling = 200 * time.Millisecond
	// compareAgain is how long an ErrSeveralHandlers result is cached.
	compareAgain = time.Second
	// sweepPlacesEvery is how often ended handlers are looked for while there seem to be several.
	sweepPlacesEvery = time.Minute
)

// handlerOf identifies a router's handler. Two routers in one process may use the same name.
type handlerOf struct{ name, topic string }

func (h handlerOf) String() string { return fmt.Sprintf("handler %q of topic %q", h.name, h.topic) }

// places tracks the handlers that use a consumer. Only a router's messages name their handler, so direct
// calls, as in tests, are unrestricted.
type places struct {
	mu sync.Mutex
	// known are the places that a router wrapped or delivered to. The pointers are weak, so that stopped
	// handlers disappear.
	known []weak.Pointer[place]
	// late is shared by handlers that are wrapped for each message, as by package cqrs. Each router handler
	// in it counts separately.
	late place
	// changed is when a router last added a place.
	changed time.Time
	// edition grows when there is more to compare.
	edition atomic.Int64
	// swept is when ended places were looked for last, and sweptEdition is what was known then.
	swept        time.Time
	sweptEdition int64
}

// place is a handler as [Consumer.Middleware] has wrapped it. A program may add it for several topics.
type place struct {
	known bool                        // it is in places.known
	seen  atomic.Pointer[[]handlerOf] // whose messages came here
	last  atomic.Pointer[comparison]
}

// comparison is the cached result of compare.
type comparison struct {
	err     error // ErrSeveralHandlers, or nil
	edition int64
	at      time.Time
}

func (c *comparison) holds(edition int64) bool {
	return c != nil && c.edition == edition && (c.err == nil || time.Since(c.at) < compareAgain)
}

func (p *place) handlers() []handlerOf {
	if seen := p.seen.Load(); seen != nil {
		return *seen
	}
	return nil
}

// enter returns the place of a handler that is being wrapped.
func (p *places) enter() *place {
	switch wrappedBy() {
	case aMessage:
		return &p.late
	case aRouter:
		p.mu.Lock()
		defer p.mu.Unlock()
		at := &place{}
		p.add(at)
		p.changed = time.Now()
		return at
	}
	return &place{}
}

func (p *places) add(at *place) {
	at.known = true
	p.known = append(p.known, weak.Make(at))
	p.edition.Add(1)
}

// wrapper is the kind of caller that wraps a handler.
type wrapper int

const (
	aProgram wrapper = iota
	aRouter          // when the handler starts, for middleware of the router as for that of the handler
	aMessage         // that is being handled
)

// wrappedBy identifies the caller of Middleware by searching the stack for Watermill's router.
func wrappedBy() wrapper {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, more := frames.Next()
		switch {
		case strings.HasSuffix(frame.Function, "watermill/message.(*handler).run"):
			return aRouter
		case strings.HasSuffix(frame.Function, "watermill/message.(*handler).handleMessage"):
			return aMessage
		case !more:
			return aProgram
		}
	}
}

// check returns ErrSeveralHandlers if a message delivered to at shows that several handlers use the consumer.
func (p *places) check(ctx context.Context, at *place) error {
	of := handlerOf{message.HandlerNameFromCtx(ctx), message.SubscribeTopicFromCtx(ctx)}
	if of.name == "" {
		return nil
	}
	if last := at.last.Load(); last.holds(p.edition.Load()) && slices.Contains(at.handlers(), of) {
		return last.err
	}
	for {
		early, err := p.compare(at, of)
		if early <= 0 {
			return err
		}
		if err := hold(ctx, early); err != nil {
			return err
		}
	}
}

// compare records that at received a message for the handler of, and searches for other handlers. If early
// is positive, the caller must wait that long and retry.
func (p *places) compare(at *place, of handlerOf) (early time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !at.known && at != &p.late {
		p.add(at)
	}
	if seen := at.handlers(); !slices.Contains(seen, of) {
		seen = append(slices.Clone(seen), of)
		at.seen.Store(&seen)
		p.edition.Add(1)
	}
	if early = settling - time.Since(p.changed); early > 0 {
		return early, nil
	}
	other := p.other(at, of)
	edition := p.edition.Load()
	if other != "" && (edition != p.sweptEdition || time.Since(p.swept) > sweepPlacesEvery) {
		runtime.GC() // a closed and replaced router may not have been collected yet
		p.swept, p.sweptEdition = time.Now(), edition
		other = p.other(at, of)
	}
	if other != "" {
		err = fmt.Errorf("is on %v and on %s: %w", of, other, ErrSeveralHandlers)
	}
	at.last.Store(&comparison{err, edition, time.Now()})
	return 0, err
}

// other names another handler that the consumer is on; empty when there is none.
func (p *places) other(at *place, of handlerOf) string {
	mine := at.handlers()
	if at == &p.late {
		mine = []handlerOf{of}
	}
	isMine := func(one handlerOf) bool { return slices.Contains(mine, one) }
	for _, seen := range p.late.handlers() {
		if !isMine(seen) {
			return seen.String()
		}
	}
	unknown := ""
	for _, one := range p.running() {
		switch seen := one.handlers(); {
		case one == at, slices.ContainsFunc(seen, isMine): // the latter when a router was recreated
		case len(seen) == 0:
			unknown = "another, which has had no messages yet"
		default:
			return seen[0].String()
		}
	}
	return unknown
}

// topics returns the topics of all messages received from routers, one per line.
func (p *places) topics() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var topics []string
	for _, one := range append(p.running(), &p.late) {
		for _, of := range one.handlers() {
			topics = append(topics, of.topic)
		}
	}
	slices.Sort(topics)
	return strings.Join(slices.Compact(topics), "\n")
}

// running returns the known places that are still referenced.
func (p *places) running() (running []*place) {
	p.known = slices.DeleteFunc(p.known, func(one weak.Pointer[place]) bool {
		at := one.Value()
		if at != nil {
			running = append(running, at)
		}
		return at == nil
	})
	return running
}

// misplaced refuses a message, without counting an attempt, if several handlers use the consumer. outcome is then the
// handler's result. Observe mode skips that check.
func (c *core) misplaced(msg *message.Message, at *place) (refused bool, outcome error) {
	ctx := stillThere(msg.Context(), msg)
	if seen, ok := ctx.Value(witnessKey{}).(*witness); ok && seen.by == c && seen.of == msg { // it would wait for its own claim
		return true, dedup.NotNow(errTwice)
	}
	if at == nil || c.identity.Shadow {
		return false, nil
	}
	err := c.places.check(ctx, at)
	if err == nil {
		return false, nil
	}
	d := c.newDelivery(nil)
	d.letter, d.from = c.letterOf(msg), arrivalOf(msg)
	event := d.event(EventFailed)
	event.Class = dedup.ClassInfrastructure
	if !errors.Is(err, ErrSeveralHandlers) {
		event.Class = dedup.ClassCanceled
	}
	return true, c.unlessAcked(ctx, d, msg, c.nack(ctx, d, event, err))
}
