package consumertest

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// Case holds a handler and its test messages for one scenario of [Survives].
type Case struct {
	// Harness holds the handler and a store that it has not used yet. Required.
	Harness *Harness
	// Message builds a message as its producer would; each call represents a resend. Required.
	Message func() *message.Message
	// Changed builds a message with the key of Message but another meaning, such as an order with a
	// different amount. If nil, that scenario is skipped.
	Changed func() *message.Message
	// Poison builds a message, with a different key, that the handler can't handle. If nil, a handler
	// failure is injected instead, or the scenario is skipped for a leased handler.
	Poison func() *message.Message
	// Effects returns the handler's effects, such as the rows that it wrote; see [Database.Rows]. Handling
	// a message once must always give the same result. Outbox messages and calls to a [Provider] are
	// compared automatically, so Effects is optional if there are no other effects. So are delayed messages and the
	// sagas that a [Service] starts, if each case has a database of its own.
	Effects func() any

	shared bool // its store had delayed messages or running sagas before, which the handler may cancel or join
}

// effects are all that a handler has done.
type effects struct {
	own     any
	sent    []string // topics
	charges int      // calls with an effect
	keys    int      // distinct keys across all calls
	ids     []string // see chosenIDs; only firstDelivery compares them
	made    []string // see publishedKeys; likewise
	refused []string // the reasons of a command's refusals
	batches bool     // its handler takes them
	later   *later   // nil if that can't be told from what other cases have left
}

// later is the work that a handler has left in the store.
type later struct{ delayed, started int }

func (h *Harness) later() (found later) {
	h.t.Helper()
	if operator := h.roles.Operator; operator != nil {
		state, err := operator.State(context.Background())
		must(h.t, err)
		found.delayed = int(state.Delayed)
	}
	if sagas := h.roles.Sagas; sagas != nil {
		for _, name := range h.sagas {
			live, err := sagas.ListSagas(context.Background(), name, store.SagasLive, 0, page.Messages)
			must(h.t, err)
			found.started += len(live)
		}
	}
	return found
}

// opened returns a case that is ready for its first delivery.
func opened(t *testing.T, open func(t *testing.T) Case) Case {
	t.Helper()
	c := open(t)
	c.shared = c.Harness != nil && c.Harness.later() != later{}
	return c
}

func (c Case) effects() effects {
	found := effects{}
	if c.Effects != nil {
		found.own = c.Effects()
	}
	for _, one := range c.Harness.Sent() {
		if one.Headers[address.Outcome] == address.Refused {
			found.refused = append(found.refused, one.Headers[address.Reason])
		} else {
			found.sent = append(found.sent, one.Topic)
		}
	}
	if !c.shared {
		found.later = new(c.Harness.later())
	}
	slices.Sort(found.sent)
	keys := make(map[string]bool)
	for _, one := range c.Harness.calls() {
		keys[one.Key] = true
		if one.Effect {
			found.charges++
		}
	}
	found.keys = len(keys)
	return found
}

func (e effects) equal(other effects) bool {
	e.ids, other.ids, e.made, other.made, e.batches = nil, nil, nil, nil, other.batches
	if e.later == nil || other.later == nil {
		e.later, other.later = nil, nil
	}
	return reflect.DeepEqual(e, other)
}

// derivedID matches a UUID of version 8. Such IDs differ between harnesses, whose consumers have names of their own.
var derivedID = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-`)

// chosenIDs returns the IDs that the handler has given to its messages.
func (h *Harness) chosenIDs() (ids []string) {
	for _, one := range h.Sent() {
		if !derivedID.MatchString(one.ID) {
			ids = append(ids, one.ID)
		}
	}
	return ids
}

// publishedKeys returns those of the typed messages that the handler has published.
func (h *Harness) publishedKeys() (keys []string) {
	if h.keyOf != nil {
		for _, one := range h.Sent() {
			keys = append(keys, h.keyOf(one))
		}
	}
	return keys
}

// String formats the effects for a failure message.
func (e effects) String() string {
	parts := []string{fmt.Sprintf("%+v", e.own)}
	if e.own == nil {
		parts = nil
	}
	if len(e.sent) > 0 {
		parts = append(parts, "sent to "+strings.Join(e.sent, ", "))
	}
	if len(e.refused) > 0 {
		parts = append(parts, "refused: "+strings.Join(e.refused, ", "))
	}
	if e.later != nil && e.later.delayed > 0 {
		parts = append(parts, fmt.Sprintf("delayed messages: %d", e.later.delayed))
	}
	if e.later != nil && e.later.started > 0 {
		parts = append(parts, fmt.Sprintf("sagas started: %d", e.later.started))
	}
	if e.charges > 0 {
		parts = append(parts, fmt.Sprintf("took effect at the provider: %d", e.charges))
	}
	if e.keys > 1 {
		parts = append(parts, fmt.Sprintf("called with different keys: %d", e.keys))
	}
	if len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, "; ")
}

// check fails the test if the case is unusable.
func (c Case) check(t *testing.T) {
	t.Helper()
	if c.Harness == nil || c.Message == nil {
		t.Fatal("consumertest: Case.Harness and Case.Message are required")
	}
	if c.Harness.config.Mode == dedup.Observe {
		t.Fatal("the consumer only observes, so that every duplicate is handled: test it with Config.Mode dedup.Enforce")
	}
	first, err := c.key(c.Message)
	if err != nil {
		return // the first delivery reports it
	}
	if again, err := c.key(c.Message); err != nil || again != first {
		t.Fatal("Config.Key gives another key each time that the message is made, so a message that is sent again is a new one, and " +
			"is handled again. Take the key from what names the intent, such as the order's id; or, if the producer keeps the " +
			"id of a message that it sends again, let Case.Message do so, too")
	}
	if c.Changed == nil {
		return
	}
	if changed, err := c.key(c.Changed); err != nil || changed != first {
		t.Fatal("consumertest: Case.Changed has not got the key of Case.Message")
	}
}

func (c Case) key(of func() *message.Message) (dedup.Key, error) {
	return c.Harness.config.Key.Key(of())
}

// outside returns advice for a write that was not rolled back.
func (h *Harness) outside() string {
	remedy := "Use the store's, and not the pool."
	switch h.store.(type) {
	case *postgres.Store:
		remedy = "Write through postgres.TxFrom(msg.Context()), and not through the pool."
	case *postgres.SQLStore:
		remedy = "Write through postgres.SQLTxFrom(msg.Context()), and not through the pool."
	case *memory.Store:
		remedy = "Let what stands for the database write through memory.TxFrom(msg.Context())."
	}
	return "The handler writes outside the claim's transaction. " + remedy
}

// attempts returns the number of deliveries within which a message must be acked.
func (h *Harness) attempts() int {
	return cmp.Or(h.config.MaxAttempts, defaults.MaxAttempts) + 1
}

// calls are those to the provider, if there is one.
func (h *Harness) calls() []Call {
	if h.provider == nil {
		return nil
	}
	return h.provider.Calls()
}
