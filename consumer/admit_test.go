package consumer_test

import (
	"bytes"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestGuard_RetryInsideIsRefusedWithoutChain(t *testing.T) {
	t.Parallel()
	b, runs := setup(t, nil), 0
	flaky := middleware.Retry{MaxRetries: 3}.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if runs++; runs == 2 {
			return failing(errTax)(msg)
		}
		return bill(msg)
	})
	b.acked(order("1"), flaky)
	require.ErrorIs(t, b.nacked(order("2"), flaky), engine.ErrRanTwice)
	b.effects("1")
}

func TestGuard_RetryInsideIsOnlyLoggedIfTheFailedRunsHaveLeftNothing(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	b, runs := setup(t, nil), 0
	var err error
	b.Consumer, err = consumer.New(b.memory, consumer.Config{ // the bed's own store hides the role of its units
		Name: "billing", Key: consumer.Metadata("order_id"), NackDelay: -1, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	require.NoError(t, err)
	flaky := middleware.Retry{MaxRetries: 3}.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		switch runs++; runs {
		case 1, 2, 4:
			return nil, errTax
		case 5:
			return failing(errTax)(msg)
		}
		return bill(msg)
	})
	b.acked(order("1"), flaky)
	require.Contains(t, log.String(), "put Retry outside")
	require.ErrorIs(t, b.nacked(order("2"), flaky), engine.ErrRanTwice)
	b.effects("1")
}

// redriveOnly redrives the only letter of a consumer, and returns its copy.
func redriveOnly(t *testing.T, st *memory.Store, name string) *message.Message {
	t.Helper()
	all, err := st.Letters(t.Context(), name, 10)
	require.NoError(t, err)
	require.Len(t, all, 1)
	letter := all[0]
	redrive := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "mended"}, Topic: "orders"}
	_, err = st.Redrive(t.Context(), redrive)
	require.NoError(t, err)
	letter.Topic = "orders"
	sent, err := redrive.Message(letter, time.Since(letter.LastAt))
	require.NoError(t, err)
	msg := message.NewMessage(sent.ID, sent.Payload)
	maps.Copy(msg.Metadata, sent.Headers)
	return msg
}

func TestRedriven_TheLetterOfAConsumerInsideAnotherCanBeRun(t *testing.T) {
	t.Parallel()
	outer, inner := setup(t, nil), setup(t, func(c *consumer.Config) { c.Name = "mails" })
	outer.acked(order("1"), inner.Middleware(failing(dedup.Permanent(errTax))))
	require.Contains(t, outer.dead(dedup.ClassPermanent).Reason, "consumer mails, inside this one")
	outer.acked(redriveOnly(t, inner.memory, "mails"), inner.Middleware(bill))
	outer.acked(redriveOnly(t, outer.memory, "billing"), inner.Middleware(bill))
	inner.effects("1")
}

func TestRedriven_ARenamedConsumerKeepsTheCopyForItsFormerName(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		deliver := func(name string, msg *message.Message) {
			l.config.Name = name
			_, err := l.consumer().Middleware(l.handle)(msg)
			require.NoError(t, err)
			time.Sleep(time.Minute)
		}
		deliver("older", message.NewMessage("a1", []byte("a1")))
		l.fail("a1", dedup.Permanent(errNoAccount))
		deliver("former", message.NewMessage("a1", []byte("a1")))
		l.fail("a1", nil)
		deliver("from-the-start", message.NewMessage("a1", []byte("a1")))
		sent := redriveOnly(t, l.store, "former")
		for _, name := range []string{"older", "from-the-start", "renamed"} { // the last comes after its wait for the addressee
			deliver(name, sent.Copy())
		}
		require.Equal(t, 2, l.count(consumer.EventDuplicate))
		require.Equal(t, []string{"a1", "a1"}, l.after(0))
		deliver("renamed", redriveOnly(t, l.store, "renamed"))
		require.Equal(t, []string{"a1", "a1", "a1"}, l.after(0))

		l.fail("c1", dedup.Permanent(errNoAccount))
		deliver("former", message.NewMessage("c1", []byte("c1"))) // in the rollout
		l.fail("c1", nil)
		time.Sleep(10 * time.Minute)
		sent = redriveOnly(t, l.store, "former")
		time.Sleep(30 * time.Second)
		deliver("renamed", sent)
		deliver("renamed", redriveOnly(t, l.store, "renamed"))
		require.Equal(t, []string{"a1", "a1", "a1", "c1"}, l.after(0))
	})
}

func TestRedriven_ANewConsumerWaitsForTheAddresseeAndMakesNoLetter(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		addressee := l.consumer().Middleware(l.handle)
		l.config.Name = "added"
		added := l.consumer().Middleware(l.handle)
		deliver := func(to message.HandlerFunc, msg *message.Message) error {
			time.Sleep(time.Second)
			_, err := to(msg)
			return err
		}
		l.fail("a1", dedup.Permanent(errNoAccount))
		require.NoError(t, deliver(addressee, message.NewMessage("a1", []byte("a1")))) // it reports, and is not due again for a minute
		l.fail("a1", nil)
		require.NoError(t, deliver(added, message.NewMessage("b1", []byte("b1"))))
		sent := redriveOnly(t, l.store, "books")
		require.ErrorContains(t, deliver(added, sent.Copy()), "has not come for it yet")
		require.NoError(t, deliver(addressee, sent.Copy()))
		require.NoError(t, deliver(added, sent.Copy()))
		letters, err := l.store.Letters(t.Context(), "added", 1)
		require.NoError(t, err)
		require.Empty(t, letters)
		require.Equal(t, []string{"b1", "a1"}, l.after(0))
	})
}

func TestRedriven_ACopyThatItsAddresseeDoesNotComeForIsKept(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		deliver := func(name string, msg *message.Message) error {
			l.config.Name = name
			_, err := l.consumer().Middleware(l.handle)(msg)
			return err
		}
		require.NoError(t, deliver("renamed", message.NewMessage("b1", []byte("b1"))))
		time.Sleep(3 * time.Hour) // both names share a group for so long
		l.fail("a1", dedup.Permanent(errNoAccount))
		require.NoError(t, deliver("former", message.NewMessage("a1", []byte("a1"))))
		l.fail("a1", nil)
		time.Sleep(10 * time.Minute)
		sent := redriveOnly(t, l.store, "former")
		require.ErrorContains(t, deliver("renamed", sent.Copy()), "has not come for it yet")
		time.Sleep(time.Minute)
		require.NoError(t, deliver("renamed", sent.Copy()))
		require.NoError(t, deliver("renamed", redriveOnly(t, l.store, "renamed")))
		require.Equal(t, []string{"b1", "a1"}, l.after(0))
	})
}

func TestRedriven_AWaitingCopyForAnotherConsumerDoesNotStandForTheOwn(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		deliver := func(name string, msg *message.Message) {
			l.config.Name = name
			_, err := l.consumer().Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(msg)
			require.NoError(t, err)
		}
		l.config.Key = consumer.Metadata("missing")
		deliver("mails", message.NewMessage("a1", []byte("a1")))
		deliver("books", message.NewMessage("a1", []byte("a1")))
		time.Sleep(10 * time.Minute)

		l.config.Key = consumer.MessageUUID()
		l.start()
		foreign := redriveOnly(t, l.store, "mails")
		l.from.copies.Store("foreign", foreign)
		l.from.copies.Store("own", redriveOnly(t, l.store, "books"))
		l.send("foreign", "own")
		require.Empty(t, l.after(5*time.Second), "the first copy waits for its addressee, and the second behind it")
		deliver("mails", foreign.Copy())
		require.Equal(t, []string{"a1"}, l.after(time.Minute))
	})
}

func TestDefer_WhatOneConsumerIgnoresDoesNotOvertakeInTheNext(t *testing.T) {
	eachLedger(t, func(_ *testing.T, l *ledger) {
		l.config.Wants = func(msg *message.Message) bool { return msg.UUID != "a2" }
		l.nextConsumerGetsInOrder("a1", "a2", "a3")
	})
}

func TestRedriven_ACopyForASilentConsumerIsKeptAlthoughTheClaimsAreSwept(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		deliver := func(name string, msg *message.Message) {
			l.config.Name = name
			_, err := l.consumer().Middleware(l.handle)(msg)
			require.NoError(t, err)
		}
		l.config.Retention = consumer.DefaultRetention
		deliver("billing", message.NewMessage("b1", []byte("b1")))
		time.Sleep(3 * time.Hour)
		l.fail("a1", dedup.Permanent(errNoAccount))
		deliver("former", message.NewMessage("a1", []byte("a1")))
		time.Sleep(time.Hour)
		deliver("billing", message.NewMessage("b2", []byte("b2")))
		forget(t, l.store, false)
		sent := redriveOnly(t, l.store, "former")
		l.store.Advance(time.Minute)
		deliver("billing", sent)
		letters, err := l.store.Letters(t.Context(), "billing", 2)
		require.NoError(t, err)
		require.Len(t, letters, 1)
		require.Contains(t, letters[0].Reason, "former, which has not come for it")
	})
}
