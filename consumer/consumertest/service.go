package consumertest

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/sagas/address"
)

// Service returns a harness for the consumer of that name, as s has wired it: with its types, keys, fingerprints,
// settings and middleware. Build s as the program does, on the pool of a [Database], and don't run it; it needs no
// broker. Any mistake in s fails the test. to is the provider that a leased handler calls, as in [NewLeased], or nil.
func Service[Tx any](t testing.TB, s *oncebox.Service[Tx], name string, to *Provider) *Harness {
	t.Helper()
	wired, err := rehearsal.ConsumerOf(s, name)
	if err != nil {
		t.Fatalf("consumertest: the service can't start:\n%v", err)
	} else if !wired.Leased && to != nil {
		t.Fatalf("consumertest: consumer %q is transactional, and a rollback does not undo a call to a provider: add it with HandleLeased", name)
	}
	wired.Config.Name = ownName(name)
	return harnessOf(t, partsOf(t, s), wired, to)
}

// harnessOf returns a harness for a consumer of a service. to is ignored unless it is leased.
func harnessOf(t testing.TB, of rehearsal.Service, wired rehearsal.Consumer, to *Provider) (h *Harness) {
	t.Helper()
	st, is := of.Store.(LeasedStore)
	switch {
	case !is:
		t.Fatalf("consumertest: a %T is no LeasedStore: test the handler with a service on another store, or with NewLeased on store/memory", of.Store)
	case wired.Leased:
		h = newLeased(t, st, wired.Config, to, wired.Handler, wired.Join)
	default:
		h = newTransactional(t, st, wired.Config.Config, wired.Handler)
	}
	h.keyOf = of.KeyOf
	for _, one := range of.Sagas {
		if !slices.Contains(h.sagas, one.Name) {
			h.sagas = append(h.sagas, one.Name)
		}
	}
	return h
}

// partsOf takes a service apart. Any mistake in it ends the test.
func partsOf(t testing.TB, s rehearsal.Holder) rehearsal.Service {
	t.Helper()
	parts, err := rehearsal.Of(s)
	if err != nil {
		t.Fatalf("consumertest: the service can't start:\n%v", err)
	}
	return parts
}

// Value returns a function for a [Case] that makes a message of value, as s would publish it.
func Value[Tx any](t testing.TB, s *oncebox.Service[Tx], value any) func() *message.Message {
	return func() *message.Message {
		t.Helper()
		msg, err := s.Encode(value)
		if err != nil {
			t.Fatalf("consumertest: %v", err)
		}
		msg.Metadata.Set(webhook.HeaderID, fmt.Sprintf("%x", sha256.Sum256(msg.Payload))) // the key of a handler on a webhook's topic
		return msg
	}
}

// Command is [Value] for the command of a saga. Each call of Command makes up another instance, so the result can be a case's
// Message or Poison, but not its Changed. The answer is among the messages of [Harness.Sent]. For compensations, see [SagaSurvives].
func Command[Tx any](t testing.TB, s *oncebox.Service[Tx], value any) func() *message.Message {
	t.Helper()
	instance, err := dedup.NewSagaID("consumertest", dedup.Key{Scope: dedup.Global, ID: rand.Text()})
	must(t, err)
	encode, now := Value(t, s, value), time.Now()
	to := address.Address{Instance: instance, Began: address.Began(now), Step: "command", Generation: 1}
	return func() *message.Message {
		t.Helper()
		msg := encode()
		msg.Metadata = to.Onto(msg.Metadata)
		msg.Metadata[address.AnswerTo], msg.Metadata[address.Sent] = "answers", now.UTC().Format(time.RFC3339)
		return msg
	}
}
