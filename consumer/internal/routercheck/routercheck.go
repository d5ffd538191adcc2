// Package routercheck finds out whether one consumer is on several handlers of a router, where each would take the
// messages of the others for duplicates.
//
// Watermill tells a middleware neither who applies it nor when its handler stops. Both are read from stacks, by the
// private function names in stack.go; a test fails if they change. A handler counts as running until its goroutine is
// known to have ended, or nothing refers to it any more. So doubt delays messages, and loses none.
package routercheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/ThreeDotsLabs/watermill/message"
)

const (
	// settling is how long a handler's first message waits for the router to start the next handler, which
	// may use the same consumer.
	settling = 200 * time.Millisecond
	// compareAgain is how long a finding of several handlers is cached.
	compareAgain = time.Second
	// lookAgain is how often stopped handlers are looked for while messages are refused. A look pauses the program,
	// so after a slow one the wait is lookShare times as long as it took, up to lookAtLast.
	lookAgain  = time.Second
	lookShare  = 50
	lookAtLast = 30 * time.Second
	// noteAgain is how often the messages of a place that no router has wrapped are asked for their loop. The program
	// may have added the place to another router under the same name, which nothing else shows.
	noteAgain = 10 * time.Millisecond
)

// handlerOf identifies a router's handler. Two routers in one process may use the same name.
type handlerOf struct{ name, topic string }

func (h handlerOf) String() string { return fmt.Sprintf("handler %q of topic %q", h.name, h.topic) }

// Places tracks the handlers that use a consumer. Only a router's messages name their handler, so direct
// calls, as in tests, are unrestricted. The zero value is ready, and safe for concurrent use.
type Places struct {
	// Allowed says that the consumer works on several handlers. No message then waits for one of them to stop, so
	// stopped handlers are looked for only when another has been added. Set it before the first use.
	Allowed bool

	// late stands for all handlers that are wrapped for each message, as by package cqrs. Each of them has its own
	// place in lates.
	late  Place
	lates sync.Map // handlerOf → *Place
	// edition grows when there is more to compare.
	edition atomic.Int64
	// silent is the number of places that a program has wrapped, and to which no router has delivered.
	silent atomic.Int64
	// namesakes is set once two places have been found that only share a handler's name.
	namesakes atomic.Bool

	mu sync.Mutex
	// known are the places that a router wrapped or delivered to, and that are not known to have stopped.
	known []weak.Pointer[Place]
	// changed is when a router last added a place.
	changed time.Time
	// nextLook is when stopped handlers may be looked for again; zero if a place has been added since the last look.
	nextLook time.Time
	stack    ownStack
}

// Place is a handler as a consumer has wrapped it. A program may add it for several topics.
type Place struct {
	wrapper wrapper
	sole    bool // see Sole
	wrapped time.Time
	noted   atomic.Int64                // when its loop was last noted, as time.Duration after wrapped
	seen    atomic.Pointer[[]handlerOf] // whose messages came here
	last    atomic.Pointer[comparison]

	// Guarded by Places.mu.
	known bool          // it is in Places.known
	loops map[loop]bool // that deliver to it
}

// Sole returns the place of a handler that is known to be its consumer's only one, on one router. No stack is read for it, and no
// message waits.
func Sole() *Place { return &Place{wrapper: aRouter, sole: true} }

// OfRouter reports whether a router wrapped the handler, as it does when it starts.
func (p *Place) OfRouter() bool { return p.wrapper == aRouter }

func (p *Place) handlers() []handlerOf {
	if seen := p.seen.Load(); seen != nil {
		return *seen
	}
	return nil
}

// Names returns the names of the handlers whose messages came here. It is empty for [Places.Late].
func (p *Place) Names() (names []string) {
	for _, of := range p.handlers() {
		names = append(names, of.name)
	}
	return names
}

// comparison is the cached result of compare.
type comparison struct {
	several string
	edition int64
	at      time.Time
}

func (c *comparison) holds(edition int64) bool {
	return c != nil && c.edition == edition && (c.several == "" || time.Since(c.at) < compareAgain)
}

// Late returns the place of all handlers that are wrapped for each message.
func (p *Places) Late() *Place { return &p.late }

// Enter returns the place of a handler that the calling goroutine is wrapping.
func (p *Places) Enter() *Place {
	by := wrappedBy()
	if by == aMessage {
		return &p.late
	}
	at := &Place{wrapper: by, wrapped: time.Now()}
	if by == aProgram {
		p.silent.Add(1)
		return at
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(at)
	p.note(at)
	p.changed = time.Now()
	return at
}

// AnySilent reports whether a program has wrapped a handler that has had no message from a router. [Places.Several]
// ignores such a handler, since it may be on no router at all.
func (p *Places) AnySilent() bool { return p.silent.Load() > 0 }

func (p *Places) add(at *Place) {
	at.known, at.loops = true, make(map[loop]bool)
	p.known = append(p.known, weak.Make(at))
	p.nextLook = time.Time{}
	p.edition.Add(1)
}

// note records the loop for which the calling goroutine works.
func (p *Places) note(at *Place) {
	if at.known && !at.sole {
		at.loops[p.stack.loop()] = true
		at.noted.Store(int64(time.Since(at.wrapped)))
	}
}

// Several names two handlers, as in `on handler "a" … and on handler "b" …`, if a message delivered to at shows that
// several use the consumer. Otherwise it returns "". ctx is the message's; it fails if that ends while a router starts.
func (p *Places) Several(ctx context.Context, at *Place) (string, error) {
	of := handlerOf{message.HandlerNameFromCtx(ctx), message.SubscribeTopicFromCtx(ctx)}
	if of.name == "" {
		return "", nil
	}
	if at == &p.late {
		at = p.lateFor(of)
	}
	if at.wrapper != aRouter && time.Since(at.wrapped)-time.Duration(at.noted.Load()) >= noteAgain {
		p.mu.Lock()
		p.note(at)
		p.mu.Unlock()
	}
	if last := at.last.Load(); last.holds(p.edition.Load()) && slices.Contains(at.handlers(), of) {
		return last.several, nil
	}
	for {
		several, early := p.compare(at, of)
		if early <= 0 {
			return several, nil
		}
		select {
		case <-time.After(early):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// lateFor returns the place of a handler that is wrapped for each message.
func (p *Places) lateFor(of handlerOf) *Place {
	at, found := p.lates.Load(of)
	if !found {
		at, _ = p.lates.LoadOrStore(of, &Place{wrapper: aMessage, wrapped: time.Now()})
	}
	place, _ := at.(*Place)
	return place
}

// compare records that at received a message for the handler of, and searches for other handlers. If early
// is positive, the caller must wait that long and retry.
func (p *Places) compare(at *Place, of handlerOf) (several string, early time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !at.known {
		p.add(at)
		if at.wrapper == aMessage {
			p.lates.Store(of, at) // it may have been forgotten since lateFor
		}
	}
	if at.wrapper != aRouter || len(at.loops) == 0 {
		p.note(at)
	}
	if seen := at.handlers(); !slices.Contains(seen, of) {
		if len(seen) == 0 && at.wrapper == aProgram {
			p.silent.Add(-1)
		}
		seen = append(slices.Clone(seen), of)
		at.seen.Store(&seen)
		p.edition.Add(1)
	}
	if early = settling - time.Since(p.changed); early > 0 {
		return "", early
	}
	other := p.other(at)
	if now := time.Now(); other != "" && (p.nextLook.IsZero() || !p.Allowed && now.After(p.nextLook)) {
		p.dropStopped(at) // the other may be of a router that was closed and replaced
		p.nextLook = now.Add(min(max(lookAgain, lookShare*time.Since(now)), lookAtLast))
		other = p.other(at)
	}
	if other != "" {
		several = fmt.Sprintf("on %v and on %s", of, other)
	}
	if slices.ContainsFunc(p.running(), func(one *Place) bool { return one.isNamesake(at, of) }) {
		p.namesakes.Store(true)
	}
	at.last.Store(&comparison{several, p.edition.Load(), time.Now()})
	return several, 0
}

// other names another handler that the consumer is on; empty when there is none.
func (p *Places) other(at *Place) string {
	isMine := func(one handlerOf) bool { return slices.Contains(at.handlers(), one) }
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

// isNamesake reports whether p has the name of the handler that has delivered to at, and is no replica of at: it has
// another topic, or the very same loop delivers to both. Places.mu is held.
func (p *Place) isNamesake(at *Place, of handlerOf) bool {
	if p == at {
		return false
	}
	for id := range at.loops {
		if id != unknownLoop && p.loops[id] {
			return true
		}
	}
	seen := p.handlers()
	return !slices.Contains(seen, of) && slices.ContainsFunc(seen, func(one handlerOf) bool {
		return one.name == of.name && !slices.Contains(at.handlers(), one)
	})
}

// AnyNamesakes reports whether two wrapped functions that are not replicas have had messages under one handler name.
func (p *Places) AnyNamesakes() bool { return p.namesakes.Load() }

// dropStopped forgets the places whose loops have all ended, except for at, which has a message. A place that gets
// another message is added again.
func (p *Places) dropStopped(at *Place) {
	others := slices.DeleteFunc(p.running(), func(one *Place) bool { return one == at || one.loops[unknownLoop] })
	if len(others) == 0 {
		return
	}
	live, sure := liveLoops()
	if !sure {
		return
	}
	for _, one := range others {
		maps.DeleteFunc(one.loops, func(id loop, _ bool) bool { return !live[id] })
		if len(one.loops) == 0 {
			one.known = false
			one.last.Store(nil)
			for _, of := range one.handlers() {
				p.lates.CompareAndDelete(of, one)
			}
		}
	}
}

// running returns the known places, after it has removed those that have stopped or were collected.
func (p *Places) running() (running []*Place) {
	p.known = slices.DeleteFunc(p.known, func(one weak.Pointer[Place]) bool {
		at := one.Value()
		if at == nil || !at.known {
			return true
		}
		running = append(running, at)
		return false
	})
	return running
}

// Names returns the names of the running handlers that have had a message.
func (p *Places) Names() (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, one := range p.running() {
		names = append(names, one.Names()...)
	}
	return names
}

// Topics returns the topics of all messages received from routers, one per line.
func (p *Places) Topics() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var topics []string
	for _, one := range p.running() {
		for _, of := range one.handlers() {
			topics = append(topics, of.topic)
		}
	}
	slices.Sort(topics)
	return strings.Join(slices.Compact(topics), "\n")
}
