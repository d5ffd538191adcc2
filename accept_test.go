package oncebox_test

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// refusalOf returns the error with which a service does not start.
func (m *simulation) refusalOf(s *simulated) error {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	err := s.Run(ctx)
	require.Error(m.t, err, "the service has started")
	return err
}

func (m *simulation) sendEntry(id string) {
	m.broker.Send("entries", message.NewMessage(id+time.Now().String(), []byte(`{"ID": "`+id+`", "ref": "r`+id+`", "shop": "s"}`)))
}

func accepting(s *simulated, names ...string) *simulated {
	s.Configure(func(set *oncebox.Settings) { set.Accept = names })
	return s
}

func (m *simulation) keyedBy(key consumer.Keyer) *simulated {
	s := m.booking(false)
	s.Configure(func(set *oncebox.Settings) { set.Key = key })
	return s
}

func TestRun_RefusesAnotherKey(t *testing.T) {
	t.Parallel()
	ownFunction := consumer.KeyOf(func(payload []byte, _ map[string]string) (string, error) { return string(payload), nil })
	for name, keys := range map[string][2]consumer.Keyer{
		"one more path":   {consumer.JSONFields("ID"), consumer.JSONFields("ID", "shop")},
		"the message ID":  {consumer.JSONFields("ID"), consumer.MessageUUID()},
		"to a function":   {consumer.JSONFields("ID"), ownFunction},
		"from a function": {ownFunction, consumer.JSONFields("ID")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				m.sendEntry("a")
				m.run(m.keyedBy(keys[0]), time.Minute)
				m.sendEntry("a")
				require.ErrorContains(t, m.refusalOf(m.keyedBy(keys[1])), "Configure the Key that it had")
				m.run(m.keyedBy(keys[0]), time.Minute)
				require.Equal(t, "a", m.books())
			})
		})
	}
}

func TestAccept_ThatIsForgottenAcceptsNoLaterChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		m.sendEntry("a")
		m.run(m.keyedBy(consumer.JSONFields("ID")), time.Minute)
		names := refusal.Names(m.refusalOf(m.keyedBy(consumer.JSONFields("ref"))))
		require.Len(t, names, 1)
		require.NotEqual(t, names, refusal.Names(m.refusalOf(accepting(m.keyedBy(consumer.JSONFields("shop")), names...))), "another key instead")

		m.run(accepting(m.keyedBy(consumer.JSONFields("ref")), names...), time.Minute)
		require.ErrorContains(t, m.refusalOf(accepting(m.keyedBy(consumer.JSONFields("shop")), names...)), `its key was JSONFields("ref")`)
		m.leased = true
		require.ErrorContains(t, m.refusalOf(accepting(m.keyedBy(consumer.JSONFields("ref")), names...)), "between Handle and HandleLeased")
		m.leased = false
		m.run(m.keyedBy(consumer.JSONFields("ref")), time.Minute) // the name is no longer needed
		m.run(m.keyedBy(consumer.JSONFields("ID")), time.Minute)  // nor does a rollback need one
	})
}

func TestAccept_TakesANameForEachConsumerAndType(t *testing.T) {
	t.Parallel()
	type refunded booked
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		program := func(rekeyed bool) *simulated {
			s := m.service()
			if rekeyed {
				oncebox.Describe(s, oncebox.Type[booked]{Key: func(entry booked) string { return "new " + entry.ID }})
				oncebox.Describe(s, oncebox.Type[refunded]{Key: func(entry refunded) string { return "new " + entry.ID }})
			}
			for _, name := range []string{"booking", "mailing"} {
				oncebox.Handle(s, name, "entries", func(context.Context, *memory.Tx, booked) error { return nil })
				oncebox.Handle(s, name, "entries", func(context.Context, *memory.Tx, refunded) error { return nil })
			}
			return s
		}
		m.run(program(false), time.Minute)
		names := refusal.Names(m.refusalOf(program(true)))
		require.Len(t, names, 4)
		for accepted := range names {
			require.Equal(t, names[accepted:], refusal.Names(m.refusalOf(accepting(program(true), names[:accepted]...))))
		}
		m.run(accepting(program(true), names...), time.Minute)
	})
}

func TestRun_RefusesClaimsOfFormerRulesUntilTheProgramAcceptsThat(t *testing.T) {
	t.Parallel()
	stored := func(terms string) func(*simulation) error {
		return func(m *simulation) error {
			return m.store.SaveContract(m.t.Context(), store.Contract{Consumer: "booking", Revision: 1, Terms: []byte(terms)})
		}
	}
	reported := func(shadow bool) func(*simulation) error {
		return func(m *simulation) error {
			return m.store.ReportConsumer(m.t.Context(), store.Report{
				Consumer: store.Consumer{Name: "booking", Retention: time.Hour, Shadow: shadow}, Process: [16]byte{1},
				Settings: store.Settings{Path: "transactional", Topics: "entries", Types: "booked\t\"ID\""},
			})
		}
	}
	for name, row := range map[string]struct {
		leave func(*simulation) error
		mark  string
	}{
		"marked by a migration": {stored(`{"reading":"lenient"}`), "lenient"},
		"reported by v0.3.0":    {reported(false), "lenient"},
		"signed by v0.4.0":      {stored(`{"deployments":[{"topic":"entries","keys":{"booked":"\"ID\""},"started":1}]}`), ""},
		"observed by v0.4.0":    {reported(true), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				require.NoError(t, row.leave(m))
				m.sendEntry("a")
				refused := m.refusalOf(m.booking(false))
				require.ErrorContains(t, refused, "docs/upgrading.md#rules-of-reading")
				require.Len(t, refusal.Names(refused), 1)
				require.Equal(t, refusal.Names(refused), refusal.Names(m.refusalOf(accepting(m.booking(false), "rules-00000000"))))
				require.Empty(t, m.books())

				observer := accepting(m.booking(false), refusal.Names(refused)...)
				observer.Configure(func(set *oncebox.Settings) { set.Mode = dedup.Observe })
				m.run(observer, time.Second) // too short for a renewal
				require.Equal(t, "a", m.books())
				m.run(m.booking(false), time.Minute)
				kept, err := m.store.Contract(t.Context(), "booking")
				require.NoError(t, err)
				var terms struct{ Reading string }
				require.NoError(t, json.Unmarshal(kept.Terms, &terms))
				require.Equal(t, row.mark, terms.Reading, "provider keys depend on the mark")
			})
		})
	}
}
