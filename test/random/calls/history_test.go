package calls_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

const (
	// leaseOver is longer than any lease, and than any pause before a retry.
	leaseOver = 2 * time.Minute
	// forever is longer than any history.
	forever = 10 * 365 * 24 * time.Hour

	// troubledTurns is how many turns of a history may have faults, and in how many operators try what may not help.
	troubledTurns = 20
	// allTurns is enough to end each history.
	allTurns = troubledTurns + 40
)

// history is one intent or one instance of a saga, from its start to its end.
type history struct {
	*testing.T
	*books
	name    string // of its consumer
	random  *rand.Rand
	store   backend
	process *process
	story   []string

	moveClock func(by time.Duration)
	turn      int
	faults    int // how many more there may be
	// meanwhile is what others do while a run is between two calls.
	meanwhile func()
}

var discard = slog.New(slog.DiscardHandler)

// profiles differ in how long they remember a key, in whether they remember failures, and in how they decline.
var profiles = []provider.Profile{
	provider.StripeV1(), provider.StripeV1(), provider.Adyen(), provider.PayPalOrdersV2(), provider.CheckoutCom(), provider.GoCardless(),
}

func newHistory(t *testing.T, at site, seed uint64) *history {
	t.Helper()
	h := &history{T: t, name: fmt.Sprint("payments-", seed), random: rand.New(rand.NewPCG(seed, 0))}
	h.store, h.moveClock = at(t)
	h.process = &process{backend: h.store, of: h}
	h.books = openBooks(t, pick(h, profiles...))
	h.faults = 1 + h.random.IntN(8)
	h.tell("the provider is %s", h.profile.Name)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("\n" + strings.Join(h.story, "\n"))
		}
	})
	return h
}

func pick[T any](h *history, of ...T) T { return of[h.random.IntN(len(of))] }

func (h *history) oneIn(n int) bool { return h.random.IntN(n) == 0 }

func (h *history) troubled() bool { return h.turn < troubledTurns }

// unlucky reports whether a fault happens now, as it does once in n times while there are any left.
func (h *history) unlucky(n int) bool {
	if !h.troubled() || h.faults == 0 || !h.oneIn(n) {
		return false
	}
	h.faults--
	return true
}

func (h *history) tell(format string, args ...any) {
	h.story = append(h.story, fmt.Sprintf(format, args...))
}

// advance moves the clocks of the store and of the provider.
func (h *history) advance(by time.Duration) {
	h.moveClock(by)
	h.fake.Advance(by)
}

// play takes turns until one reports the end. Leases run out between them, and sometimes the provider's window.
func (h *history) play(turn func() (ended bool)) {
	for ; h.turn < allTurns; h.turn++ {
		ended := turn()
		for name, times := range h.effects() {
			require.LessOrEqual(h, times, 1, "%s has taken effect twice", name)
		}
		if ended {
			return
		}
		pause := leaseOver
		if h.oneIn(4) {
			pause += pick(h, h.profile.Window/2, h.profile.Window-h.profile.Margin, h.profile.Window, fakeprovider.Unpublished)
			h.tell("%v pass", pause)
		}
		h.advance(pause)
	}
	require.Fail(h, "it does not end, although the faults have")
}

// consumer draws a leased consumer. actionOf finds the action of a key for its reconciler.
func (h *history) consumer(key consumer.Keyer, actionOf func(key string) *action) *consumer.Leased {
	paths := map[string]consumer.Recovery{
		"SafeToRepeat": consumer.SafeToRepeat(forever), // which is more than any provider promises
		"Reconcile":    consumer.Reconcile(h.reconciler(actionOf)),
		"Manual":       consumer.Manual(),
		"Abandon":      consumer.Abandon(),
	}
	path, after := pick(h, "SafeToRepeat", "Reconcile", "Manual", "Abandon"), pick(h, consumer.ReplayFailure, consumer.RetryFailure)
	h.tell("Recovery is %s, and AfterFailure %s", path, after)
	leased, err := consumer.NewLeased(h.process, consumer.LeasedConfig{
		Config: consumer.Config{
			Name: h.name, Key: key, MaxAttempts: pick(h, 2, 4), BusyHold: -1, Retention: forever, Logger: discard,
		},
		Recovery: paths[path], AfterFailure: after,
	})
	require.NoError(h, err)
	return leased
}
