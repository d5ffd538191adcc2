package oncebox_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

type accountMoved struct {
	ID      string `json:"id" once:"key,nofingerprint"`
	Account string `json:"account" once:"order"`
}

type accountFrozen accountMoved

// ledgerOf returns a service that handles moves, and perhaps freezes.
func (m *simulation) ledgerOf(onDead consumer.DeadPolicy, freezes bool) *simulated {
	s := m.service()
	oncebox.Handle(s, "ledger", "accounts", func(_ context.Context, tx *memory.Tx, e accountMoved) error { return tx.Append(e.Account, e.ID) })
	if freezes {
		oncebox.Handle(s, "ledger", "accounts", func(_ context.Context, tx *memory.Tx, e accountFrozen) error { return tx.Append(e.Account, e.ID) })
	}
	s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead = onDead })
	return s
}

// heldKeys returns how many there are, and how many messages wait behind them.
func (m *simulation) heldKeys() [2]int64 {
	all, err := triage.DeferredKeysOf(m.t.Context(), roles.Of(m.store))
	require.NoError(m.t, err)
	return [2]int64{all[0].Held, all[0].Behind}
}

func (m *simulation) lines(key string) string {
	lines, _ := m.store.Value(key)
	return lines
}

func TestHoldKey_NoMessagePassesOneOfANewType(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*message.Message){
		"as sent":                  func(*message.Message) {},
		"sent without a key":       func(msg *message.Message) { delete(msg.Metadata, outbox.MetadataKey) },
		"sent with some other key": func(msg *message.Message) { msg.Metadata[outbox.MetadataKey] = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				s := m.ledgerOf(consumer.HoldKey, false)
				for _, event := range []any{accountMoved{"1", "a"}, accountFrozen{"2", "a"}, accountMoved{"3", "a"}, accountFrozen{"4", "a"}, accountMoved{"5", "b"}} {
					msg := consumertest.Value(t, s, event)()
					edit(msg)
					m.broker.Send("accounts", msg)
				}
				m.run(s, time.Minute)
				require.Equal(t, []string{"1", "5"}, []string{m.lines("a"), m.lines("b")})
				require.Equal(t, [2]int64{1, 2}, m.heldKeys())
				require.Regexp(t, `message is dead-lettered.* cause=.* has no handler: add one`, m.log.String())

				m.do(repair.Redrive{Order: byAnn, Letters: only(m.forecasts()[0]), Anyway: true})
				m.run(m.ledgerOf(consumer.HoldKey, true), time.Minute)
				require.Equal(t, "1234", m.lines("a"))
				require.Empty(t, m.forecasts())
			})
		})
	}
}

func TestHoldKey_ARebuildPublishesNothingForADroppedLetterOfANewType(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s := m.ledgerOf(consumer.HoldKey, false)
		m.broker.Send("accounts", consumertest.Value(t, s, accountFrozen{"1", "a"})())
		m.broker.Send("accounts", consumertest.Value(t, s, accountFrozen{"2", "a"})())
		m.run(s, time.Minute)
		m.do(repair.Drop{Order: byAnn, Letters: only(m.forecasts()[0])})

		s = m.service()
		for _, name := range []string{"ledger", "ledger-2"} {
			oncebox.Handle(s, name, "accounts", func(context.Context, *memory.Tx, accountMoved) error { return nil })
			oncebox.Handle(s, name, "accounts", func(ctx context.Context, _ *memory.Tx, e accountFrozen) error {
				return oncebox.Publish(ctx, "notices", e)
			})
		}
		oncebox.Handle(s, "notifying", "notices", func(_ context.Context, tx *memory.Tx, e accountFrozen) error { return tx.Append("notices", e.ID) })
		s.Configure(func(c *oncebox.Settings) { c.Rebuilds = "ledger" }, "ledger-2")
		m.run(s, time.Minute)
		require.Equal(t, "2", m.lines("notices"))
	})
}

func TestHoldKey_WarnsOfANewTypeWhoseKeyIsUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		msg := message.NewMessage("1", []byte(`{"parcel":"p"}`))
		msg.Metadata.Set("name", "parcelScanned")
		m.broker.Send("accounts", msg)
		m.run(m.ledgerOf(consumer.HoldKey, false), time.Minute)
		require.Contains(t, m.log.String(), "later ones may pass it in spite of HoldKey")
	})
}

func TestNewType_HoldsNoKeyWithoutHoldKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s := m.ledgerOf(consumer.ContinueKey, false)
		for _, event := range []any{accountFrozen{"1", "a"}, accountFrozen{"2", "b"}, accountMoved{"3", "a"}} {
			m.broker.Send("accounts", consumertest.Value(t, s, event)())
		}
		m.run(s, time.Minute)
		require.Equal(t, "3", m.lines("a"))
		require.Len(t, m.forecasts(), 1)
		require.Zero(t, m.heldKeys())
	})
}
