package routercheck_test

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
)

// feed is a subscriber for one handler.
type feed chan *message.Message

func (f feed) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	context.AfterFunc(ctx, func() { close(f) })
	return f, nil
}

func (feed) Close() error { return nil }

// handler is the only handler of a running router.
type handler struct {
	feed  feed
	found chan string
	stop  func()
}

// start runs a router. wrap is called as its middleware, and returns what checks a message.
func start(t *testing.T, name string, wrap func() func(context.Context) string) *handler {
	t.Helper()
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	h := &handler{feed: make(feed), found: make(chan string, 1), stop: func() { require.NoError(t, router.Close()) }}
	wrapped := make(chan struct{})
	router.AddConsumerHandler(name, "orders", h.feed, nil).AddMiddleware(func(message.HandlerFunc) message.HandlerFunc {
		defer close(wrapped)
		check := wrap()
		return func(msg *message.Message) ([]*message.Message, error) {
			h.found <- check(msg.Context())
			return nil, nil
		}
	})
	go func() { _ = router.Run(context.WithoutCancel(t.Context())) }()
	<-router.Running()
	<-wrapped
	t.Cleanup(h.stop) // which also keeps the router from being collected
	return h
}

// several delivers a message, and returns what the check has found.
func (h *handler) several() string {
	h.feed <- message.NewMessage("1", nil)
	return <-h.found
}

// at checks messages at a place, and keeps it from being collected.
func at(t *testing.T, places *routercheck.Places, place *routercheck.Place) func(context.Context) string {
	t.Cleanup(func() { runtime.KeepAlive(place) })
	return func(ctx context.Context) string {
		several, err := places.Several(ctx, place)
		if err != nil {
			return err.Error()
		}
		return several
	}
}

func byRouter(t *testing.T, places *routercheck.Places) func() func(context.Context) string {
	return func() func(context.Context) string { return at(t, places, places.Enter()) }
}

func byProgram(t *testing.T, places *routercheck.Places) func() func(context.Context) string {
	check := at(t, places, places.Enter())
	return func() func(context.Context) string { return check }
}

func byMessage(t *testing.T, places *routercheck.Places) func() func(context.Context) string {
	return func() func(context.Context) string { return at(t, places, places.Late()) }
}

var wrappers = map[string]func(*testing.T, *routercheck.Places) func() func(context.Context) string{
	"wrapped by the router": byRouter, "wrapped by the program": byProgram, "wrapped for each message": byMessage,
}

func TestEnter_KnowsTheFunctionsOfWatermillsRouter(t *testing.T) {
	t.Parallel()
	const changed = "has Watermill renamed the functions in stack.go?"
	var places routercheck.Places
	var atStart, inMessage *routercheck.Place
	start(t, "billing", func() func(context.Context) string {
		atStart = places.Enter()
		return func(context.Context) string {
			inMessage = places.Enter()
			return ""
		}
	}).several()
	require.True(t, atStart.OfRouter(), changed)
	require.Same(t, places.Late(), inMessage, changed)
	require.False(t, places.Enter().OfRouter())
	require.NotSame(t, places.Late(), places.Enter())
}

func TestSeveral_NamesAHandlerThatRuns(t *testing.T) {
	t.Parallel()
	for name, wrapped := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var places routercheck.Places
			billing := start(t, "billing", wrapped(t, &places))
			require.Empty(t, billing.several())
			shipping := start(t, "shipping", wrapped(t, &places))
			require.Equal(t, `on handler "shipping" of topic "orders" and on handler "billing" of topic "orders"`, shipping.several())
			require.NotEmpty(t, billing.several())
		})
	}
}

func TestSeveral_ForgetsAClosedRouterThatIsNotCollected(t *testing.T) {
	t.Parallel()
	for name, wrapped := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var places routercheck.Places
			start(t, "silent", wrapped(t, &places)).stop()
			for _, name := range []string{"first", "second", "third"} {
				billing := start(t, name, wrapped(t, &places))
				require.Empty(t, billing.several())
				billing.stop()
			}
		})
	}
}

func TestSeveral_SoonForgetsARouterThatOutlivedTheStartOfTheNext(t *testing.T) {
	t.Parallel()
	for name, wrapped := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var places routercheck.Places
			old := start(t, "billing", wrapped(t, &places))
			require.Empty(t, old.several())
			renamed := start(t, "invoicing", wrapped(t, &places))
			require.NotEmpty(t, renamed.several())
			old.stop()
			require.Eventually(t, func() bool { return renamed.several() == "" }, 45*time.Second, 20*time.Millisecond)
		})
	}
}

func TestSeveral_FollowsAWrappedHandlerToTheNextRouter(t *testing.T) {
	t.Parallel()
	var places routercheck.Places
	kept := byProgram(t, &places)
	billing := start(t, "billing", kept)
	require.Empty(t, billing.several())
	billing.stop()

	billing = start(t, "billing", kept)
	for began, late := time.Now(), false; !late; {
		late = time.Since(began) > routercheck.NoteAgain
		require.Empty(t, billing.several())
	}
	require.NotEmpty(t, start(t, "shipping", byProgram(t, &places)).several())
}

func TestSeveral_CountsAForgottenHandlerThatGetsMessagesAgain(t *testing.T) {
	t.Parallel()
	var places routercheck.Places
	kept := byProgram(t, &places)
	billing := start(t, "billing", kept)
	require.Empty(t, billing.several())
	billing.stop()
	shipping := start(t, "shipping", byProgram(t, &places))
	require.Empty(t, shipping.several())

	require.NotEmpty(t, start(t, "billing", kept).several())
	require.NotEmpty(t, shipping.several())
}

func TestSeveral_CountsAHandlerWhoseEndIsUnknown(t *testing.T) {
	t.Parallel()
	var places routercheck.Places
	check := at(t, &places, places.Enter())
	billing := start(t, "billing", func() func(context.Context) string {
		return func(ctx context.Context) string {
			found := make(chan string)
			go func() { found <- check(ctx) }()
			return <-found
		}
	})
	require.Empty(t, billing.several())
	require.NotEmpty(t, start(t, "shipping", byRouter(t, &places)).several())
}

func TestSeveral_AllocatesNothingForAKnownHandler(t *testing.T) {
	for name, wrapped := range wrappers {
		t.Run(name, func(t *testing.T) {
			var places routercheck.Places
			wrap, allocations := wrapped(t, &places), -1.0
			start(t, "billing", func() func(context.Context) string {
				check := wrap()
				return func(ctx context.Context) string {
					allocations = testing.AllocsPerRun(100, func() { check(ctx) })
					return ""
				}
			}).several()
			require.Zero(t, allocations)
		})
	}
}
