package kafka

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store"
)

// rounds lets the pages that a relay hands out together leave together. One round is sent at a time, by one of its own callers.
type rounds[T any] struct {
	turn chan struct{} // held while a round is sent
	// most is the size from which a round takes no further caller. In a backlog, some buckets then read while others are sent.
	most int
	// crowded means that the last round had several callers, or kept one waiting. turn guards it.
	crowded bool

	mu      sync.Mutex // guards waiting
	waiting []*caller[T]
}

type caller[T any] struct {
	ctx  context.Context //nolint:containedctx // another goroutine works for it
	item T
	size int
	done chan struct{}
}

// linger is how long a round waits for further callers, if there were several last time.
const linger = time.Millisecond

func newRounds[T any](most int) *rounds[T] {
	return &rounds[T]{turn: make(chan struct{}, 1), most: most}
}

// join returns once send has had the item, or if ctx ends before that. The context of send ends with that of the last caller.
func (r *rounds[T]) join(ctx context.Context, item T, size int, send func(context.Context, []T)) {
	own := &caller[T]{ctx, item, size, make(chan struct{})}
	r.mu.Lock()
	r.waiting = append(r.waiting, own)
	r.mu.Unlock()
	select {
	case <-own.done:
	case <-ctx.Done():
		if !r.leave(own) {
			<-own.done
		}
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
		if r.leave(own) {
			r.lead(own, send)
		}
	}
}

// leave reports whether a caller was still waiting.
func (r *rounds[T]) leave(own *caller[T]) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := slices.Index(r.waiting, own)
	if at >= 0 {
		r.waiting = slices.Delete(r.waiting, at, at+1)
	}
	return at >= 0
}

func (r *rounds[T]) lead(first *caller[T], send func(context.Context, []T)) {
	if r.crowded && first.size < r.most/store.Buckets {
		time.Sleep(linger)
	}
	ctx, callers := first.ctx, []*caller[T]{first}
	r.mu.Lock()
	for size := first.size; size < r.most && len(r.waiting) > 0; r.waiting = r.waiting[1:] {
		callers, size = append(callers, r.waiting[0]), size+r.waiting[0].size
	}
	r.mu.Unlock()
	together, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var gone atomic.Int64
	items := make([]T, len(callers))
	for i, one := range callers {
		items[i] = one.item
		defer close(one.done)
		defer context.AfterFunc(one.ctx, func() {
			if gone.Add(1) == int64(len(callers)) {
				cancel()
			}
		})()
	}
	if len(callers) > 1 {
		ctx = together
	}
	send(ctx, items)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.crowded = len(callers)+len(r.waiting) > 1
}

// suspects are the topics, or buckets, that have spoiled a round. Each is kept out of the rounds until it has worked, and at least for
// [termsLast] after its last failure. The zero value is ready, and safe for concurrent use.
type suspects struct{ failed sync.Map }

func (s *suspects) add(name string) { s.failed.Store(name, time.Now()) }

func (s *suspects) has(name string) bool {
	_, has := s.failed.Load(name)
	return has
}

func (s *suspects) worked(name string) {
	if at, has := s.failed.Load(name); has && time.Since(at.(time.Time)) > termsLast {
		s.failed.CompareAndDelete(name, at)
	}
}
