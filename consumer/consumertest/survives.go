package consumertest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/sagas/address"
)

// Survives runs a subtest for each scenario in which handlers lose or repeat effects. A failure explains
// the handler's mistake and its fix. open must return a case whose store the handler has not used yet. It
// is called once to record the effects of a single delivery, and then for each scenario.
//
// For a harness from [New], the scenarios are a first delivery, a redelivery, crashes before and after
// COMMIT, a failure followed by success, a poison message, a reused key, and two concurrent deliveries. For
// [NewLeased] they include crashes before and after both the provider call and the recording of its
// success, lost responses, and a provider outage. A handler of oncebox.HandleAll also gets the message with three other
// keys, in one batch and one by one, which must have the same effects.
func Survives(t *testing.T, open func(t *testing.T) Case) {
	t.Helper()
	once, situations := compareWith(t, open)
	for _, one := range situations {
		one.run(t, open, once)
	}
	if once.batches {
		t.Run(inBatch, func(t *testing.T) {
			t.Helper()
			compareBatch(t, t, open)
		})
	}
}

// compareWith returns the effects of one delivery, and the situations for the handler.
func compareWith(t *testing.T, open func(t *testing.T) Case) (once effects, situations []situation) {
	t.Helper()
	c := opened(t, open)
	c.check(t)
	once = c.handledOnce(t)
	once.ids, once.made, once.batches = c.Harness.chosenIDs(), c.Harness.publishedKeys(), c.Harness.takesBatches()
	if c.Harness.recovery != nil {
		return once, leased
	}
	return once, transactional
}

// situation is what may happen to a message.
type situation struct {
	name  string
	play  func(*trial)
	fault Fault
	after string // the fault, in a sentence
}

// run runs the scenario. Failures are reported at the call of [Survives].
func (s situation) run(t *testing.T, open func(t *testing.T) Case, once effects) {
	t.Helper()
	t.Run(s.name, func(t *testing.T) {
		t.Helper()
		c := opened(t, open)
		none := c.effects()
		if c.shared && none.equal(once) {
			t.Fatal("The handler only starts sagas or delays messages, and the database has those of an earlier scenario: open a database for each case")
		}
		s.play(&trial{T: t, Case: c, situation: s, none: none, once: once})
		if !t.Failed() {
			t.Log(c.Harness.history())
		}
	})
}

var transactional = []situation{
	{"first delivery", (*trial).firstDelivery, 0, ""},
	{"redelivery", (*trial).redelivery, 0, "After a redelivery"},
	{"crash before COMMIT", (*trial).nothingCommitted, CrashBeforeCommit, "After a crash before COMMIT"},
	{"crash after COMMIT", (*trial).committed, CrashAfterCommit, "After a crash between COMMIT and the ack"},
	{"failure then success", (*trial).nothingCommitted, HandlerFails, "After a failure"},
	{"poison message", (*trial).poisonMessage, 0, ""},
	{"same key with another payload", (*trial).sameKey, 0, "After another message with its key"},
	{"two at once", (*trial).twoAtOnce, 0, "After it came twice at the same time"},
}

// handledOnce returns the effects of one delivery. It ends the test if there are none.
func (c Case) handledOnce(t *testing.T) effects {
	t.Helper()
	none := c.effects()
	d := c.Harness.Deliver(c.Message())
	letters := c.Harness.Letters()
	once := c.effects()
	switch {
	case len(letters) > 0:
		t.Fatalf("The first delivery ends as a dead letter (%s): %s", letters[0].Class, letters[0].Reason)
	case !d.Acked:
		t.Fatalf("The first delivery fails: %v", d.reason())
	case d.Event.Kind == consumer.EventIgnored:
		t.Fatal("The consumer ignores the message: it has no handler for its type")
	case len(once.refused) > 0 && c.Harness.Sent()[0].Headers[address.Guarded] != "": // other receivers may be tested for a refusal
		t.Fatalf("The first delivery is refused: %s", once.refused[0])
	case c.Harness.provider != nil && len(c.Harness.calls()) == 0:
		t.Fatal("The handler has not called the Provider: give its Transport to the client that the handler calls with")
	case once.equal(none):
		t.Fatalf("The message was handled, and nothing shows it. Let Case.Effects return what the handler has done\n\teffects before: %v\n\teffects now:    %v", none, once)
	}
	return once
}

// trial is a handler in one situation.
type trial struct {
	*testing.T
	Case
	situation
	none, once effects // before anything was delivered, and after one delivery
}

// fails reports a failure with the actual and the wanted effects.
func (s *trial) fails(now, wanted effects, format string, args ...any) {
	s.Helper()
	text := fmt.Sprintf(format, args...) + "\n\tdeliveries: " + s.Harness.history()
	if !now.equal(wanted) {
		text += fmt.Sprintf("\n\teffects:    %v\n\twanted:     %v", now, wanted)
	}
	s.Error(text)
}

func (s *trial) firstDelivery() {
	s.Helper()
	s.Harness.Deliver(s.Message())
	if now := s.effects(); !now.equal(s.once) {
		s.fails(now, s.once, "One message has other effects on another database, so that no situation can be compared with it. Leave out of "+
			"Case.Effects what differs from run to run, such as times and generated ids.")
	}
	s.wantsSameKeys()
	if !slices.Equal(s.Harness.chosenIDs(), s.once.ids) {
		s.Error("The handler gives its messages other IDs on each run. If a failover loses its commit, both runs are published, and receivers " +
			"that go by the ID take them for two. Leave the ID empty, and it is derived; for a bus of package cqrs, let its marshaler's NewUUID return \"\".")
	}
}

// wantsSameKeys also finds a key from a sequence, if a run was rolled back before.
func (s *trial) wantsSameKeys() {
	s.Helper()
	if keys := s.Harness.publishedKeys(); len(keys) == len(s.once.made) && !slices.Equal(keys, s.once.made) {
		s.Error("The handler gives its events other keys on each run, as random IDs and the numbers of a sequence are. After a restore it runs again, " +
			"and its events then take effect twice. Take such keys from the message, or make them with oncebox.StableID.")
	}
}

func (s *trial) redelivery() {
	s.Helper()
	s.Harness.Deliver(s.Message())
	s.wantsOnce(s.Harness.Deliver(s.Message()))
}

// committed tests a fault that occurs after the effect is committed.
func (s *trial) committed() {
	s.Helper()
	s.Harness.Deliver(s.Message(), s.fault)
	s.wantsOnce(s.Harness.Deliver(s.Message()))
}

// wantsOnce compares the effects with those of one delivery.
func (s *trial) wantsOnce(last Delivery) {
	s.Helper()
	now := s.effects()
	switch {
	case !last.Acked:
		s.fails(now, s.once, "%s the message can't be handled: %v", s.after, last.reason())
	case now.equal(s.none):
		s.fails(now, s.once, "%s the message is acked, and its effect is lost. Does the handler remember by itself what it has seen? Leave that to the consumer.", s.after)
	case !now.equal(s.once):
		s.fails(now, s.once, "%s the message has other effects than after one delivery.", s.after)
	}
}

// nothingCommitted tests a fault that must leave no effect.
func (s *trial) nothingCommitted() {
	s.Helper()
	s.Harness.Deliver(s.Message(), s.fault)
	left := s.effects()
	again := s.Harness.Deliver(s.Message())
	now := s.effects()
	switch {
	case left.equal(s.none):
		s.wantsOnce(again)
		s.wantsSameKeys()
	case !again.Acked:
		s.fails(now, s.once, "%s the message can't be handled any more, since a part of its effect is there already: %v.\n\t%s", s.after, again.reason(), s.Harness.outside())
	case now.equal(s.once):
		s.fails(left, s.none, "%s the effect is there, although nothing was committed. %s", s.after, s.Harness.outside())
	default:
		s.fails(now, s.once, "%s the message takes effect twice. %s", s.after, s.Harness.outside())
	}
}

func (s *trial) poisonMessage() {
	s.Helper()
	poison, faults := s.Poison, []Fault(nil)
	if poison == nil {
		poison, faults = s.Message, []Fault{HandlerFails}
	}
	last := s.untilAcked(poison, faults...)
	now, letters := s.effects(), s.Harness.Letters()
	now.keys = s.none.keys // a declined call has a key, but no effect
	refused := len(now.refused) > 0
	now.refused = nil
	switch {
	case refused && last.Acked && now.equal(s.none):
	case refused && last.Acked:
		s.fails(now, s.none, "A command was refused, and its effect has stayed. %s", s.Harness.outside())
	case !last.Acked:
		s.fails(now, s.none, "A message that always fails is never dead-lettered: its error is taken for an outage of something else, and is not counted. %v", last.reason())
	case len(letters) == 0 && !now.equal(s.none):
		s.fails(now, s.none, "Case.Poison was handled, and has taken effect. Let the handler refuse it, or choose a message that it refuses.")
	case len(letters) == 0:
		s.fails(now, s.none, "A message that can't be handled is acked and gone, without a dead letter: the handler returns nil. Return the error instead.")
	case !now.equal(s.none):
		s.fails(now, s.none, "A message was dead-lettered, and its effect has stayed. %s", s.Harness.outside())
	}
}

// untilAcked redelivers a message until it is acked or its attempts run out.
func (s *trial) untilAcked(of func() *message.Message, faults ...Fault) (last Delivery) {
	s.Helper()
	for range s.Harness.attempts() {
		if last = s.Harness.Deliver(of(), faults...); last.Acked {
			break
		}
	}
	return last
}

func (s *trial) sameKey() {
	s.Helper()
	if s.Changed == nil {
		s.Skip("Case.Changed is not set: it makes a message with the key of Message that means something else")
	}
	s.Harness.Deliver(s.Message())
	last := s.Harness.Deliver(s.Changed())
	now, letters := s.effects(), s.Harness.Letters()
	const gone = "Another message has the key of the first: it is acked and gone, as if it were the same. "
	switch {
	case len(letters) == 1 && now.equal(s.once):
	case last.Event.Kind == consumer.EventDuplicate && s.Harness.config.NoFingerprint:
		s.fails(now, s.once, gone+"Remove Config.NoFingerprint, and it is kept as a dead letter.")
	case last.Event.Kind == consumer.EventDuplicate:
		s.fails(now, s.once, gone+"Config.Fingerprint does not see the difference: add the field in which Case.Changed differs.")
	default:
		s.wantsOnce(last)
	}
}

func (s *trial) twoAtOnce() {
	s.Helper()
	s.Harness.DeliverTogether(s.Message(), s.Message())
	s.wantsOnce(s.Harness.Deliver(s.Message()))
}
