package service_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

func TestSaga_ASecondStartWithOtherDataIsAReusedKey(t *testing.T) {
	type grown struct {
		OrderPlaced
		Coupon string
	}
	b := setup(t)
	s := b.shop()
	s.start()
	key := dedup.Key{Scope: dedup.Global, ID: "o1"}
	require.NoError(t, startSaga(t, s, key, dedup.Schema{}, OrderPlaced{"o1", 700}))
	require.NoError(t, startSaga(t, s, key, dedup.Schema{}, grown{OrderPlaced: OrderPlaced{"o1", 700}}), "a new field changes nothing")
	require.NoError(t, startSaga(t, s, key, dedup.Schema{Fields: []dedup.Field{{Name: "cents"}}}, OrderPlaced{"o1", 700}), "nor does a later choice of fields")
	reused := startSaga(t, s, key, dedup.Schema{}, OrderPlaced{"o1", 99900})
	require.ErrorIs(t, reused, saga.ErrKeyReused)
	require.True(t, dedup.ClassOf(reused).Final())
}

func startSaga[T any](t *testing.T, s *shop[pgx.Tx], key dedup.Key, fingerprint dedup.Schema, data T) error {
	t.Helper()
	checkout, err := saga.New(s.Store(), saga.Definition[T]{Name: "checkout", Fingerprint: fingerprint, Steps: []saga.Step[T]{
		{Name: "confirm", Do: saga.Local(func(context.Context, *T) error { return nil })},
	}})
	require.NoError(t, err)
	_, err = checkout.Start(t.Context(), key, data)
	return err
}

func TestSaga_RefusesWhatWouldNotComeBack(t *testing.T) {
	type (
		warned  struct{ Warning error }
		private struct{ shelf string }
	)
	b := setup(t)
	s := b.shop()
	oncebox.AddSaga(s.Service, saga.Definition[warned]{Name: "checkout", Steps: []saga.Step[warned]{
		{Name: "reserve", Do: saga.Local(func(context.Context, *warned) error { return nil })},
	}})
	oncebox.HandleCommand[any](s.Service, "stock", "depot", func(context.Context, pgx.Tx, Reserve) (warned, error) { return warned{}, nil }, nil)
	require.Regexp(t, `(?s)(warned\.Warning can't be read back.*){2}`, s.try())

	s = b.shop()
	checkout := oncebox.AddSaga(s.Service, saga.Definition[private]{Name: "checkout", Steps: []saga.Step[private]{
		{Name: "reserve", Do: oncebox.Step(s.Service, func(ctx context.Context, tx pgx.Tx, data *private) error {
			data.shelf = "s4"
			return write(ctx, tx, "reserved")
		})},
	}})
	s.start()
	key := dedup.Key{Scope: dedup.Global, ID: "o1"}
	_, err := checkout.Start(t.Context(), key, private{})
	require.NoError(t, err)
	instance, err := checkout.Wait(t.Context(), key)
	require.NoError(t, err)
	require.Contains(t, instance.Reason, "private.shelf would not come back")
	require.Empty(t, b.book())
}

func TestTimeout_WaitsForAnAnswerThatIsADeadLetter(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	send(m.shop, "answers", saga.Done(m.buy("o1"), []byte(`"no result"`)))
	m.await("answering dead", 1)
	m.runOut(15 * time.Minute)
	m.until("the timeout is held", func() bool { return m.needs()[triage.OverdueSagas] != "" })
	m.awaitWaiting(1)
}

func TestEncryption_SealsErrorsThatQuoteAMessage(t *testing.T) {
	b, keys := setup(t), newKeys(t)
	s := open(b, b.database(), b.encrypting(keys))
	quoting := func(p Personal) error { return dedup.Permanent(fmt.Errorf("no account for %q", p.Mail)) }
	onboarding := oncebox.AddSaga(s.Service, saga.Definition[Personal]{Name: "onboarding", Steps: []saga.Step[Personal]{
		{Name: "open", Do: saga.Local(func(_ context.Context, p *Personal) error { return quoting(*p) })},
	}})
	oncebox.Handle(s.Service, "welcoming", "users", func(_ context.Context, _ pgx.Tx, p Personal) error { return quoting(p) })
	oncebox.HandleLeased(s.Service, "mailing", "users", consumer.SafeToRepeat(time.Hour), func(_ context.Context, p Personal) (string, error) {
		return "", errors.New(quoting(p).Error()) // its first run leaves a record that is released
	}, nil)
	s.start()
	person, key := Personal{"p1", "a1", marker}, dedup.Key{Scope: dedup.Global, ID: "p1"}
	send(s, "users", person)
	_, err := onboarding.Start(t.Context(), key, person)
	require.NoError(t, err)
	instance, err := onboarding.Wait(t.Context(), key)
	require.NoError(t, err)
	s.await("welcoming dead", 1)
	s.await("mailing dead", 1)

	require.Empty(t, b.inClear())
	require.Equal(t, store.SagaRolledBack, instance.Status)
	for _, stored := range []string{s.reasons("welcoming"), s.reasons("mailing"), b.column(`SELECT reason FROM ` + b.db.Schema + `.saga_log WHERE reason <> ''`)[0]} {
		require.Contains(t, stored, "no account for #")
		require.Contains(t, parked.Opened(keys, stored), marker)
	}
}

func TestNamespace_ANewDatabaseHasItsOwnAndAnOlderOneKeepsToNone(t *testing.T) {
	namespaces := func(b *bed, names ...string) []string {
		s := b.shop()
		for _, name := range names {
			oncebox.Handle(s.Service, name, name, notePlaced)
		}
		s.start()
		for _, name := range names {
			send(s, name, OrderPlaced{"o1", 1})
			s.await(name+" claimed", 1)
		}
		require.NoError(t, s.stop())
		return b.column(`SELECT DISTINCT namespace FROM ` + b.db.Schema + `.consumer`)
	}
	seen := make(chan string, 2)
	t.Run("new", func(t *testing.T) {
		for range cap(seen) {
			t.Run("", func(t *testing.T) {
				own := namespaces(setup(t), "billing", "shipping")
				require.Len(t, own, 1)
				seen <- own[0]
			})
		}
	})
	close(seen)
	require.NotEqual(t, <-seen, <-seen)

	b := setup(t)
	b.exec(`INSERT INTO ` + b.db.Schema + `.consumer (name, shadow, retention) VALUES ('billing', false, '7 days')`) // as v0.7.0 does
	require.Equal(t, []string{""}, namespaces(b, "billing", "shipping"))
}
