package calls_test

import (
	"errors"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestCalls_OfAHandlerTakeEffectOnceWhateverIsRepaired(t *testing.T) {
	playAll(t, "ONCEBOX_PAY_SEEDS", func(h *history) { h.play(newOrder(h).takeTurn) })
}

// order is an intent that arrives as a message.
type order struct {
	*history
	action *action
	handle message.HandlerFunc
	// queued says that the broker has a message of it.
	queued bool
}

func newOrder(h *history) *order {
	o := &order{history: h, action: h.drawAction("pay"), queued: true}
	leased := h.consumer(consumer.Metadata("order_id"), func(string) *action { return o.action })
	o.handle = leased.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, h.run(msg.Context(), o.action) })
	h.meanwhile = func() { pick(h, o.repair, func() { o.deliver() })() }
	return o
}

// takeTurn delivers the message or a duplicate, or lets an operator work.
func (o *order) takeTurn() (ended bool) {
	switch {
	case o.troubled() && o.oneIn(4):
		o.repair()
	case o.queued || o.troubled() && o.oneIn(3):
		o.queued = !o.deliver()
		o.process.dead = false
	case len(o.unresolved()) > 0 || len(o.letters()) > 0:
		o.repair()
	default:
		o.checkEnd()
		return true
	}
	return false
}

func (o *order) deliver() (acked bool) {
	defer func() {
		if fault := recover(); fault != nil {
			require.Equal(o, errOwn, fault)
		}
	}()
	o.tell("a message is delivered")
	msg := message.NewMessage("message", nil)
	msg.Metadata.Set("order_id", "order")
	consumer.WithNackDelay(msg) // so that nothing waits
	_, err := o.handle(msg)
	o.tell("  its error: %v", err)
	return err == nil && !o.process.dead
}

func (o *order) letters() []store.StoredLetter {
	letters, err := o.store.ListLetters(o.Context(), store.LetterQuery{Consumer: o.name}, 100)
	require.NoError(o, err)
	return letters
}

func (o *order) record() store.RecordState {
	for _, which := range []store.RecordChoice{store.ChooseCompleted, store.ChooseFailed, store.ChooseProcessing} {
		found, err := o.store.ListRecords(o.Context(), store.RecordQuery{Consumer: o.name, Which: which}, 1)
		require.NoError(o, err)
		if len(found) > 0 {
			return found[0]
		}
	}
	require.FailNow(o, "the order has no record")
	return store.RecordState{}
}

// repair is an operator who resolves the record, or redrives the letters and relies on the store to refuse what is not safe.
func (o *order) repair() {
	if open := o.unresolved(); len(open) > 0 && (!o.troubled() || !o.oneIn(5)) {
		o.resolve(open[0], o.action)
		o.queued = o.queued || len(o.letters()) == 0 // an abandoned message is sent again
		return
	}
	for _, letter := range o.letters() {
		asked := store.LetterOrder{Letter: letter.ID, Who: "ada", Why: "the cause is fixed"}
		_, err := o.store.Redrive(o.Context(), store.RedriveOrder{LetterOrder: asked, Topic: "orders"})
		o.tell("an operator redrives a letter of class %s: %v", letter.Class, err)
		if err == nil {
			o.queued = true
			continue
		}
		require.True(o, errors.Is(err, store.ErrClaimTaken), "%v", err)
		if record := o.record().Record; record.Status.Terminal() && record.Failure != dedup.ClassIndeterminate && (!o.troubled() || o.oneIn(3)) {
			if record.Status == dedup.Failed {
				o.tell("an operator makes the missing calls by hand")
				o.finishByHand(o.action)
			}
			o.tell("an operator drops the letter")
			require.NoError(o, o.store.DropLetter(o.Context(), asked))
		}
	}
}

// checkEnd checks an order of which no message, letter or unknown outcome is left.
func (o *order) checkEnd() {
	require.True(o, o.record().Record.Status.Terminal(), "its record waits, and nothing says so")
	require.Equal(o, o.action.calls, o.done(o.action), "calls are missing, and nothing says so")
}
