package oncebox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/text/mistake"
)

// Route makes Run run a router of your own, in place of router.Run. Add its handlers and middleware before Run. The router starts first, and its
// consumers get messages once the service has started. If it is closed, the service stops.
func (s *Service[Tx]) Route(router *message.Router) {
	s.add(func() error {
		if router == nil {
			return errors.New("Route: its router is nil")
		}
		if !slices.Contains(s.routers, router) {
			s.routers = append(s.routers, router)
		}
		return nil
	})
}

var errNotRouted = errors.New("its Subscriber must be that of a handler whose router was given to the service's Route, in place of router.Run")

// routedKey is the context key of the *run that starts a router. A router gives a subscriber nothing else.
type routedKey struct{}

// wrapWithin is how long a router that runs may take to apply the middleware of a handler.
const wrapWithin = 10 * time.Second

// startRouters runs the program's routers until stop is called. Their subscriptions tell the consumers their topics.
func (r *run) startRouters(ctx context.Context) (stop func(), err error) {
	routing, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), routedKey{}, r))
	var running sync.WaitGroup
	stop = func() { cancel(); running.Wait() }
	r.refusals = make(chan error, 1)
	for _, router := range r.routers {
		if len(router.Handlers()) == 0 {
			return stop, errors.New("Route: its router has no handlers")
		}
		router.AddMiddleware(innermost)
		ended := make(chan error, 1)
		running.Go(func() { ended <- router.Run(routing) })
		select {
		case <-router.Running():
		case err := <-ended:
			return stop, mistake.Within("Route", err)
		case <-ctx.Done():
			return stop, ctx.Err()
		}
	}
	wrapping, cancelWait := context.WithTimeout(ctx, wrapWithin)
	defer cancelWait()
	for _, sub := range r.consumers {
		if sub.route != nil && sub.route.hasSubscriber && sub.route.hasMiddleware { // wireRoute names what else is missing
			err = errors.Join(err, mistake.Within(mistake.Consumer(sub.name), sub.route.awaitHandler(wrapping)))
		}
	}
	return stop, err
}

// awaitHandler returns an error unless a router has both the subscriber and the middleware.
func (r *route) awaitHandler(ctx context.Context) error {
	if r.in.Load() == nil {
		return errNotRouted
	} else if r.isShared {
		return errSharedRoute
	}
	select {
	case <-r.wrapped:
		return nil
	case <-ctx.Done():
		return errors.New("its Middleware is on no handler: pass it to the handler's AddMiddleware")
	}
}

// errRouterClosed stops a service without an error.
var errRouterClosed = errors.New("the program has closed its router")

// watch fails if the handler stops before ctx ends.
func (r *route) watch(ctx context.Context, routers []*message.Router) error {
	select {
	case <-ctx.Done():
		return nil
	case <-r.ended:
	}
	if slices.ContainsFunc(routers, (*message.Router).IsClosed) {
		return errRouterClosed
	}
	return fmt.Errorf("%s: its handler was stopped; to hold its messages, use `oncebox consumers pause`", mistake.Consumer(r.of.name))
}

// refuseWiring stops the service for a mistake that only a message can show.
func (r *route) refuseWiring(why error) error {
	why = mistake.Within(mistake.Consumer(r.of.name), why)
	r.isRefused.Store(true)
	if in := r.in.Load(); in != nil {
		select {
		case in.refusals <- why:
		default:
		}
	}
	return why
}

// awaitRefusal returns the first such mistake, or nil when ctx has ended.
func (r *run) awaitRefusal(ctx context.Context) error {
	select {
	case err := <-r.refusals:
		return err
	case <-ctx.Done():
		return nil
	}
}
