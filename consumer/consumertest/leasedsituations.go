package consumertest

import (
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

var leased = []situation{
	{"first delivery", (*trial).firstDelivery, 0, ""},
	{"redelivery", (*trial).redelivery, 0, "After a redelivery"},
	{"crash before the call", (*trial).unknown, CrashBeforeCall, "After a crash before the call"},
	{"crash after the call", (*trial).unknown, CrashAfterCall, "After a crash just after the call"},
	{"lost answer", (*trial).unknown, LostAnswer, "After a lost answer"},
	{"provider down", (*trial).providerDown, ProviderDown, "After the provider was down"},
	{"crash before the record", (*trial).unknown, CrashBeforeCommit, "After a crash before the success was recorded"},
	{"crash after the record", (*trial).committed, CrashAfterCommit, "After a crash between the record and the ack"},
	{"failure then success", (*trial).unknown, HandlerFails, "After a failure that followed the call"},
	{"poison message", (*trial).poisonCall, 0, ""},
	{"same key with another payload", (*trial).sameKey, 0, "After another message with its key"},
	{"two at once", (*trial).twoAtOnce, 0, "After it came twice at the same time"},
}

// unknown is for a fault after which the consumer does not know whether there is an effect.
func (s *trial) unknown() {
	s.Helper()
	s.needsProvider()
	s.Harness.Deliver(s.Message(), s.fault)
	last := s.untilAcked(s.Message)
	now, letters := s.effects(), s.Harness.Letters()
	switch {
	case s.calledAnew(now):
	case !last.Acked, now.equal(s.once) && len(letters) == 0:
		s.wantsOnce(last)
	case s.leavesTo(consumer.Abandon()) && len(letters) == 0:
	case s.leavesTo(consumer.Manual()) && len(letters) == 1 && letters[0].Class == dedup.ClassIndeterminate:
	case len(letters) > 0:
		s.fails(now, s.once, "%s the message is a dead letter (%s), and a person has to look: %s.\n\tIf this provider allows nothing better, say so by consumer.Manual.",
			s.after, letters[0].Class, letters[0].Reason)
	case s.Harness.provider == nil:
		s.fails(now, s.once, "%s the message has other effects than after one delivery. If the other side does not recognise what it gets again, use "+
			"consumer.Reconcile, which asks it, or consumer.Manual. Give what the handler writes in the database to consumer.Settle.", s.after)
	default:
		s.fails(now, s.once, "%s the message has other effects than after one delivery. Give what the handler writes in the database to consumer.Settle.", s.after)
	}
}

// needsProvider skips a call fault if there is no Provider.
func (s *trial) needsProvider() {
	s.Helper()
	if s.Harness.provider == nil && s.fault.ofCall() {
		s.Skip("NewLeased was given no Provider, so no call can go wrong")
	}
}

// leavesTo reports whether recovery is the consumer's recovery path.
func (s *trial) leavesTo(recovery consumer.Recovery) bool { return *s.Harness.recovery == recovery }

// calledAnew fails the test and returns true if a call was repeated in a way that the provider can't recognise.
func (s *trial) calledAnew(now effects) bool {
	s.Helper()
	const remedy = "Let provider.NewTransport set it, in the client that the handler calls with."
	switch calls := s.Harness.calls(); {
	case now.keys > s.once.keys:
		s.fails(now, s.once, "%s the provider is called with another idempotency key, and takes that for another payment. %s", s.after, remedy)
	case now.charges <= s.once.charges:
		return false
	case calls[0].Key == "":
		s.fails(now, s.once, "%s the provider has done it twice: the call has no idempotency key. %s", s.after, remedy)
	default:
		s.fails(now, s.once, "%s the provider has done it twice: it does not recognise the call any more. Use consumer.Reconcile, which asks it, or consumer.Manual.", s.after)
	}
	return true
}

// providerDown is for a provider that can't be reached, so that nothing has happened.
func (s *trial) providerDown() {
	s.Helper()
	s.needsProvider()
	s.Harness.Deliver(s.Message(), s.fault)
	last := s.untilAcked(s.Message)
	if now := s.effects(); last.Acked && now.equal(s.none) {
		s.fails(now, s.once, "The provider was down for a moment, and the message is dead-lettered. Return provider.Mark(ctx, err) for an error of the client: it "+
			"tells the consumer that nothing has happened.")
		return
	}
	s.wantsOnce(last)
}

// poisonCall is for a message that the provider refuses, or the handler before it calls.
func (s *trial) poisonCall() {
	s.Helper()
	if s.Poison == nil {
		s.Skip("Case.Poison is not set: it makes a message that the handler can't handle")
	}
	s.poisonMessage()
}
