package subscription

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/wiring"
)

// ErrClosed is returned by Subscribe after Close.
var ErrClosed = errors.New("subscriber is closed")

// Set is the subscriptions of one subscriber. It is safe for concurrent use.
type Set struct {
	closeTimeout time.Duration
	abandoned    atomic.Int64   // messages that were still in flight when patience ended
	running      sync.WaitGroup // has an entry for each subscription, also while it is opened

	mu     sync.Mutex // guards the rest, and running against a Wait that overtakes an Add
	closed bool
	stops  map[*Output]context.CancelFunc
}

// NewSet returns an empty set. closeTimeout is how long running handlers are waited for.
func NewSet(closeTimeout time.Duration) *Set {
	return &Set{closeTimeout: closeTimeout, stops: make(map[*Output]context.CancelFunc)}
}

// Run delivers messages until stopping ends, and returns when no handler is running any more, or
// when patience has ended. ctx is that of Subscribe.
type Run func(ctx, stopping, patience context.Context)

// Start opens a subscription and lets it run. Subscribe must call it directly. The context of open ends with ctx and
// at Close. The channel is closed last, so that a router that waits for it also waits for the acks.
func (s *Set) Start(ctx context.Context, open Open) (<-chan *message.Message, error) {
	told := feedback.SubscriptionOf(ctx)
	output := &Output{messages: make(chan *message.Message), abandoned: &s.abandoned, gate: told.Gate, told: told, doubted: make(chan struct{}, 1)}
	if told.InService && told.Brake == nil {
		output.brake = new(feedback.Brake)
	}
	output.wiring.Between = wiring.BeforeRouter(2)
	stopping, stop := context.WithCancel(ctx)
	if !s.enter(output, stop) {
		stop()
		return nil, fmt.Errorf("subscribe: %w", ErrClosed)
	}
	runs := false
	defer func() {
		if !runs { // also after a panic, which a deferred Close would hold up for ever
			s.leave(output)
		}
	}()
	opening, opened := context.WithCancel(stopping)
	run, err := open(opening, output)
	opened()
	if err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	runs = true
	go func() {
		defer s.leave(output)
		defer close(output.messages)
		s.run(ctx, stopping, output.unlessCutOff(run, open))
	}()
	return output.messages, nil
}

// enter adds a subscription, for Close to stop and to wait for. It returns false if the set is already closed.
func (s *Set) enter(output *Output, stop context.CancelFunc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.running.Add(1)
		s.stops[output] = stop
	}
	return !s.closed
}

func (s *Set) leave(output *Output) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stops[output]()
	delete(s.stops, output)
	s.running.Done()
}

func (s *Set) run(ctx, stopping context.Context, run Run) {
	stopping, stop := context.WithCancel(stopping)
	// Handlers outlive the cancel of ctx.
	patience, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	watching.Go(func() {
		<-stopping.Done()
		if deadline.Sleep(patience, s.closeTimeout) {
			giveUp()
		}
	})
	run(ctx, stopping, patience)
	stop()
	giveUp()
	watching.Wait()
}

// Close ends all subscriptions and waits for them. It returns an error when handlers were still
// running after the closeTimeout. Calling it again does no harm.
func (s *Set) Close() error {
	s.mu.Lock()
	s.closed = true
	for _, stop := range s.stops { // at once, so that a handler that ends now is followed by no request for more
		stop()
	}
	s.mu.Unlock()
	s.running.Wait()
	if count := s.abandoned.Load(); count > 0 {
		return fmt.Errorf("close: messages still in flight after %v: %d", s.closeTimeout, count)
	}
	return nil
}
