package consumer_test

import (
	"context"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// till is a store of payments, and what all processes on it have done.
type till struct {
	blind bool // its consumers have NoFingerprint
	t     *testing.T
	store *memory.Store
	typed bool // its messages have a type
	runs  atomic.Int32
	// recovery is that of new processes. Defaults to Manual.
	recovery *consumer.Recovery

	mu  sync.Mutex
	log strings.Builder
}

// tills runs a test for messages with a type, and for those without.
func tills(t *testing.T, test func(t *testing.T, at *till)) {
	t.Parallel()
	for name, typed := range map[string]bool{"typed": true, "untyped": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, &till{t: t, store: memory.New(), typed: typed})
		})
	}
}

func (at *till) Write(line []byte) (int, error) {
	at.mu.Lock()
	defer at.mu.Unlock()
	return at.log.Write(line)
}

func (at *till) logged(text string) (times int) {
	at.mu.Lock()
	defer at.mu.Unlock()
	return strings.Count(at.log.String(), text)
}

func (at *till) warned() bool { return at.logged("another handler has handled") > 0 }

// process returns the consumer of a new process.
func (at *till) process(fingerprint consumer.FingerprintFunc) *consumer.Leased {
	recovery := consumer.Manual()
	if at.recovery != nil {
		recovery = *at.recovery
	}
	paying, err := consumer.NewLeased(at.store, consumer.LeasedConfig{Recovery: recovery, Config: consumer.Config{
		NackDelay: -1, BusyHold: -1,
		Name: "paying", Key: consumer.Metadata("order_id"), Fingerprint: fingerprint, NoFingerprint: at.blind && fingerprint == nil, Logger: slog.New(slog.NewTextHandler(at, nil)),
	}})
	require.NoError(at.t, err)
	return paying
}

func (at *till) pay(*message.Message) ([]*message.Message, error) {
	at.runs.Add(1)
	return nil, nil
}

// inlet is a subscriber for one handler.
type inlet chan *message.Message

func (l inlet) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	context.AfterFunc(ctx, func() { close(l) })
	return l, nil
}

func (inlet) Close() error { return nil }

// serve runs a router with one handler until the test ends. The result delivers an order, which must be acked.
func (at *till) serve(name string, handler message.HandlerFunc, middleware ...message.HandlerMiddleware) (deliver func(id string)) {
	offer := at.route(name, name, handler, middleware...)
	return func(id string) { require.True(at.t, offer(id), "the message is nacked") }
}

// route is serve for a handler of any topic, whose messages may be nacked.
func (at *till) route(name, topic string, handler message.HandlerFunc, middleware ...message.HandlerMiddleware) (offer func(id string) (acked bool)) {
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(at.t, err)
	orders := make(inlet)
	router.AddConsumerHandler(name, topic, orders, func(msg *message.Message) error {
		_, err := handler(msg)
		return err
	}).AddMiddleware(middleware...)
	go func() { _ = router.Run(context.WithoutCancel(at.t.Context())) }()
	<-router.Running()
	at.t.Cleanup(func() {
		require.NoError(at.t, router.Close())
		runtime.KeepAlive(handler)
	})
	return func(id string) bool {
		msg := order(id)
		if at.typed {
			msg.Metadata.Set("name", "OrderPlaced")
		}
		orders <- msg
		select {
		case <-msg.Acked():
			return true
		case <-msg.Nacked():
			return false
		}
	}
}

// ended checks the number of runs, and that of dead letters, which are all for reused keys.
func (at *till) ended(runs, reused int) {
	at.t.Helper()
	require.EqualValues(at.t, runs, at.runs.Load(), "runs")
	letters, err := at.store.Letters(at.t.Context(), "paying", 10)
	require.NoError(at.t, err)
	require.Len(at.t, letters, reused, "dead letters")
	for _, letter := range letters {
		require.Equal(at.t, dedup.ClassKeyReused, letter.Class)
	}
}

// do is a call of Do for an order.
func (at *till) do(id string, fingerprint dedup.Fingerprint) error {
	request := consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: id}, Fingerprint: fingerprint}
	_, err := at.process(nil).Do(at.t.Context(), request, func(context.Context) (store.Answer, error) { return store.Answer{}, nil })
	return err
}

// ofHandler is the fingerprint with which release 1f313ed tells handlers apart.
func ofHandler(t *testing.T, name string) dedup.Fingerprint {
	t.Helper()
	fingerprint, err := dedup.Schema{Action: "handler", Fields: []dedup.Field{{Name: "name"}}}.Fingerprint(map[string]dedup.Value{"name": dedup.String(name)})
	require.NoError(t, err)
	return fingerprint
}

func TestLeased_OnHandlersThatTheProgramHasWrappedDropsNothing(t *testing.T) {
	tills(t, func(_ *testing.T, at *till) {
		paying := at.process(nil)
		card, bank := at.serve("card", paying.Middleware(at.pay)), at.serve("bank", paying.Middleware(at.pay))
		card("1")
		card("1")
		at.ended(1, 0)
		bank("1")
		at.ended(1, 1)

		card("2")
		other := at.process(nil) // whose first handler gets no message
		at.serve("card", other.Middleware(at.pay))
		at.serve("bank", other.Middleware(at.pay))("2")
		at.ended(2, 2)
	})
}

func TestLeased_OnAHandlerThatIsFoundLaterDropsNothing(t *testing.T) {
	t.Parallel()
	for name, serve := range map[string]func(at *till, paying *consumer.Leased, name string) func(string){
		"added later": func(at *till, paying *consumer.Leased, name string) func(string) {
			return at.serve(name, at.pay, paying.Middleware)
		},
		"wrapped for each message": func(at *till, paying *consumer.Leased, name string) func(string) {
			return at.serve(name, func(msg *message.Message) ([]*message.Message, error) { return paying.Middleware(at.pay)(msg) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			tills(t, func(_ *testing.T, at *till) {
				paying := at.process(nil)
				card := serve(at, paying, "card")
				card("1")
				card("2")
				serve(at, paying, "bank")("1")
				card("2")
				at.ended(2, 1)
			})
		})
	}
}

func TestLeased_OnARenamedHandlerAcksDuplicatesAndWarns(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.serve("card", at.process(nil).Middleware(at.pay))("1")
		at.serve("card", at.process(nil).Middleware(at.pay))("1")
		require.False(t, at.warned())
		at.serve("credit card", at.process(nil).Middleware(at.pay))("1")
		at.ended(1, 0)
		require.True(t, at.warned())
	})
}

func TestLeased_OneFunctionForSeveralTopicsHandlesEachIntentOnce(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		paying := at.process(nil)
		once := paying.Middleware(at.pay)
		home, abroad := at.serve("home", once), at.serve("abroad", once)
		home("1")
		abroad("1")
		at.serve("bank", paying.Middleware(at.pay))("2")
		home("3")
		abroad("3")
		at.ended(3, 0)
		require.False(t, at.warned())
	})
}

func TestLeased_ClaimThatNamesItsHandlerMatchesALaterFingerprint(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.blind = true
		at.serve("card", at.process(nil).Middleware(at.pay))("1")
		several := at.process(nil)
		at.serve("bank", several.Middleware(at.pay))
		at.serve("card", several.Middleware(at.pay))("2")

		sameCents, err := consumer.JSONFingerprint(dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "cents"}}})
		require.NoError(t, err)
		at.serve("credit card", at.process(sameCents).Middleware(at.pay))("1")
		at.serve("card", at.process(sameCents).Middleware(at.pay))("2")
		at.ended(2, 0)
		require.NoError(t, at.do("1", ofHandler(t, "any fingerprint")))
	})
}

// The releases compare fingerprints as dedup.Decide does. They store none, or with several handlers that of ofHandler.
func TestLeased_OnSeveralHandlersAgreesWithEarlierReleases(t *testing.T) {
	t.Parallel()
	at := &till{t: t, store: memory.New(), blind: true}
	require.NoError(t, at.do("1", dedup.Fingerprint{}))
	require.NoError(t, at.do("2", ofHandler(t, "card")))
	paying := at.process(nil)
	card, bank := at.serve("card", paying.Middleware(at.pay)), at.serve("bank", paying.Middleware(at.pay))
	card("3")
	card("1")
	card("2")
	bank("1")
	at.ended(1, 0)
	bank("2")
	at.ended(1, 1)

	claim, err := dedup.NewClaimID("paying", dedup.Key{Scope: dedup.Global, ID: "3"})
	require.NoError(t, err)
	held, err := at.store.Find(t.Context(), claim, "")
	require.NoError(t, err)
	require.Equal(t, dedup.Replay, dedup.Decide(held.Record, ofHandler(t, "card"), time.Time{}))
	require.Equal(t, dedup.Replay, dedup.Decide(held.Record, dedup.Fingerprint{}, time.Time{}))
}

func TestLeased_WarnsOnceOfTwoFunctionsUnderOneHandlerName(t *testing.T) {
	t.Parallel()
	routers := func(fingerprint consumer.FingerprintFunc, topics ...string) func(at *till) {
		return func(at *till) {
			paying := at.process(fingerprint)
			for _, topic := range topics {
				require.True(at.t, at.route("pay", topic, paying.Middleware(at.pay))("1"))
			}
		}
	}
	for name, c := range map[string]struct {
		run      func(at *till)
		warnings int
	}{
		"routers of different topics": {routers(nil, "card", "bank", "voucher"), 1},
		"replicas":                    {routers(nil, "card", "card"), 0},
		"with a fingerprint":          {routers(func(*message.Message) (dedup.Fingerprint, error) { return ofHandler(t, "any"), nil }, "card", "bank"), 0},
		"one function for two topics": {func(at *till) {
			once := at.process(nil).Middleware(at.pay)
			at.route("pay", "home", once)("1")
			at.route("pay", "abroad", once)("1")
		}, 0},
		"selected in one handler": {func(at *till) {
			paying := at.process(nil)
			by := map[string]message.HandlerFunc{"1": paying.Middleware(at.pay), "2": paying.Middleware(at.pay)}
			deliver := at.serve("pay", func(msg *message.Message) ([]*message.Message, error) { return by[msg.Metadata.Get("order_id")](msg) })
			deliver("1")
			deliver("2")
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := &till{t: t, store: memory.New()}
			c.run(at)
			require.Equal(t, c.warnings, at.logged("under one handler name"))
		})
	}
}
