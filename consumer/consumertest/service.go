package consumertest

import (
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox"
)

// Service returns a harness for the consumer of that name, as s has wired it: with its types, keys, fingerprints,
// settings and middleware. Build s as the program does, on the pool of a [Database], and don't run it; it needs no
// broker. Any mistake in s fails the test. to is the provider that a leased handler calls, as in [NewLeased], or nil.
func Service[Tx any](t testing.TB, s *oncebox.Service[Tx], name string, to *Provider) *Harness {
	t.Helper()
	config, handler, leased, err := s.Wiring(name)
	switch {
	case err != nil:
		t.Fatalf("consumertest: the service can't start:\n%v", err)
	case !leased && to != nil:
		t.Fatalf("consumertest: consumer %q is transactional, and a rollback does not undo a call to a provider: add it with HandleLeased", name)
	}
	var st LeasedStore = s.Store()
	if st == nil {
		st, _ = s.Backend().(LeasedStore)
	}
	if st == nil {
		t.Fatalf("consumertest: a %T is no LeasedStore: test the handler with a service on another store, or with NewLeased on store/memory", s.Backend())
	}
	var h *Harness
	if leased {
		h = NewLeased(t, st, config, to, handler)
	} else {
		h = New(t, st, config.Config, handler)
	}
	h.ofService = true
	return h
}

// Value returns a function for a [Case] that makes a message of value, as s would publish it.
func Value[Tx any](t testing.TB, s *oncebox.Service[Tx], value any) func() *message.Message {
	return func() *message.Message {
		t.Helper()
		msg, err := s.Encode(value)
		if err != nil {
			t.Fatalf("consumertest: %v", err)
		}
		return msg
	}
}
