package oncebox_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

type booked struct {
	ID string `once:"key,nofingerprint"`
}

// booking returns a service that books the ID of each message, with the first keys or with other ones.
func (m *simulation) booking(rekeyed bool) *simulated {
	s := m.service()
	if rekeyed {
		oncebox.Describe(s, oncebox.Type[booked]{Key: func(one booked) string { return "new " + one.ID }})
		s.Configure(func(set *oncebox.Settings) { set.Accept = []string{"keys-76c2560e"} }) // programs hold such names, so they never change
	}
	if !m.leased {
		oncebox.Handle(s, "booking", "entries", func(_ context.Context, tx *memory.Tx, one booked) error { return tx.Append("books", one.ID) })
		return s
	}
	findsAll := consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
		return consumer.TookEffect(store.Answer{Body: []byte("1")}, "the bank has it"), nil
	}))
	oncebox.HandleLeased(s, "booking", "entries", findsAll, func(context.Context, booked) (int, error) { return 1, nil },
		func(_ context.Context, tx *memory.Tx, one booked, _ int) error { return tx.Append("books", one.ID) })
	return s
}

func (m *simulation) sendAfter(pause time.Duration, id string) {
	next := consumertest.Value(m.t, m.booking(false), booked{id})
	time.AfterFunc(pause, func() { m.broker.Send("entries", next()) })
}

// bookAroundBackup has "a" booked long before a backup, "b" just before it, "c" just after it, and "d" long after it.
func (m *simulation) bookAroundBackup(rekeyed bool) (backup *memory.Store) {
	const at = 10*time.Minute + 30*time.Second
	m.sendAfter(time.Minute, "a")
	m.sendAfter(at-time.Second, "b")
	taken := make(chan *memory.Store, 1)
	time.AfterFunc(at, func() { taken <- m.store.Clone() })
	m.sendAfter(at+time.Second, "c")
	m.sendAfter(at+5*time.Minute, "d")
	m.run(m.booking(rekeyed), 20*time.Minute)
	return <-taken
}

func (m *simulation) restore(backup *memory.Store) {
	m.store = backup
	_, err := repair.BeginRestore{Order: byAnn}.Do(m.t.Context(), roles.Of(m.store))
	require.NoError(m.t, err)
}

func (m *simulation) books() string {
	books, _ := m.store.Value("books")
	return books
}

func TestRestore_ToBeforeAChangeOfKeysHoldsWhatTheBackupMayHave(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*simulation){
		"in the first process": func(*simulation) {},
		"in a later one, after the restore was ended": func(m *simulation) {
			st := roles.Of(m.store)
			_, err := repair.PauseConsumer{Order: byAnn, Consumer: "booking"}.Do(m.t.Context(), st)
			require.NoError(m.t, err)
			m.run(m.booking(true), 10*time.Minute)
			_, err = repair.EndRestore{Order: byAnn}.Do(m.t.Context(), st)
			require.NoError(m.t, err)
			_, err = repair.ResumeConsumer{Order: byAnn, Consumer: "booking"}.Do(m.t.Context(), st)
			require.NoError(m.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				m.restore(m.bookAroundBackup(false))
				before(m)
				m.run(m.booking(true), time.Minute)
				require.Equal(t, "abd", m.books())

				held := m.forecasts()
				require.Len(t, held, 2)
				for _, one := range held {
					require.Equal(t, store.TooOld, one.Prospect)
					require.Contains(t, one.Letter.Reason, "under other keys")
					whole, err := m.store.FindLetter(t.Context(), one.Letter.ID)
					require.NoError(t, err)
					if string(whole.Payload) == `{"ID":"b"}` {
						m.do(repair.Drop{Order: byAnn, Letters: only(one)})
					} else {
						m.do(repair.Redrive{Order: byAnn, Letters: only(one), AsNew: true, Anyway: true})
					}
				}
				m.run(m.booking(true), time.Minute)
				require.Equal(t, "abdc", m.books())
				require.Empty(t, m.forecasts())
			})
		})
	}
}

func TestRestore_ToBeforeAChangeOfKeysLetsNoReconcilerBookAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		m.leased = true
		m.restore(m.bookAroundBackup(false))
		m.run(m.booking(true), 10*time.Minute)
		require.Equal(t, "abd", m.books())
		held := m.forecasts()
		require.Len(t, held, 2)
		for _, one := range held {
			require.Equal(t, store.OutcomeUnknown, one.Prospect)
		}
	})
}

func TestRestore_ToLongAfterAChangeOfKeysHoldsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		m.run(m.booking(false), time.Minute)
		m.restore(m.bookAroundBackup(true))
		m.run(m.booking(true), time.Minute)
		require.Equal(t, "abcd", m.books())
		require.Empty(t, m.forecasts())
	})
}

func TestRestore_HoldsNothingAtALaterChangeOfKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		m.restore(m.bookAroundBackup(false))
		m.run(m.booking(false), time.Minute)
		m.sendAfter(0, "e")
		m.run(m.booking(true), time.Minute)
		require.Equal(t, "abcde", m.books())
		require.Empty(t, m.forecasts())
	})
}
