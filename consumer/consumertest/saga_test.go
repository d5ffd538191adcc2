package consumertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

type (
	reserve struct {
		Pieces int `once:"same"`
	}
	release struct{ Pieces int }
	debit   struct {
		Cents int `once:"same"`
	}
	refund  struct{}
	cleared typedOrder
)

func createEntries(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, `CREATE TABLE entry (account text, amount int)`)
	return err
}

type executor interface {
	Exec(ctx context.Context, sql string, arguments ...any) (pgconn.CommandTag, error)
}

func enter(ctx context.Context, to executor, account string, amount int) error {
	_, err := to.Exec(ctx, `INSERT INTO entry VALUES ($1, $2)`, account, amount)
	return err
}

// mall is three services on one database. flaw names a mistake in them, or is empty.
type mall struct {
	*consumertest.Database
	t       *testing.T
	flaw    string
	bank    *consumertest.Provider
	balance atomic.Int64 // at the bank
}

func newMall(t *testing.T, flaw string) *mall {
	m := &mall{Database: consumertest.Postgres(t, createEntries), t: t, flaw: flaw}
	m.bank = consumertest.NewProvider(t, provider.StripeV1(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cents, _ := strconv.Atoi(r.FormValue("amount"))
		if cents == 0 {
			w.WriteHeader(http.StatusPaymentRequired)
		}
		m.balance.Add(int64(cents))
	}))
	return m
}

func (m *mall) service() *oncebox.Service[pgx.Tx] {
	return oncebox.New(oncebox.Pool(m.Pool, postgres.Config{}), oncebox.Config{Logger: slog.New(slog.DiscardHandler)})
}

// through returns the pool instead of tx, if that is the flaw.
func (m *mall) through(tx pgx.Tx, flaw string) executor {
	if m.flaw == flaw {
		return m.Pool
	}
	return tx
}

func keyOf(id string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: id} }

func (m *mall) shop() (*oncebox.Service[pgx.Tx], *saga.Saga[typedOrder]) {
	s := m.service()
	s.SagaAnswers("answering", "answers")
	return s, oncebox.AddSaga(s, saga.Definition[typedOrder]{
		Name: "checkout",
		Steps: []saga.Step[typedOrder]{{
			Name:       "reserve",
			Do:         oncebox.Send(s, "depot", func(*typedOrder) reserve { return reserve{2} }),
			Compensate: oncebox.Send(s, "depot", func(*typedOrder) release { return release{2} }),
		}, {
			Name:       "charge",
			Do:         oncebox.Send(s, "till", func(*typedOrder) debit { return debit{100} }),
			Compensate: oncebox.Send(s, "till", func(*typedOrder) refund { return refund{} }),
		}, {
			Name: "cleared", Timeout: time.Hour,
			Do: oncebox.Await[typedOrder](s, "clearing", "bank", func(e cleared) dedup.Key { return keyOf(e.ID) }, nil),
		}, {
			Name: "confirm", Pivot: true,
			Do: oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, _ *typedOrder) error {
				return errors.Join(enter(ctx, m.through(tx, "step"), "sold", 1), oncebox.Publish(ctx, "sales", []byte("sold")))
			}),
		}, {
			Name: "ship", Do: oncebox.Send(s, "shipping", func(*typedOrder) reserve { return reserve{2} }),
		}},
		RolledBack: oncebox.Step(s, func(context.Context, pgx.Tx, *typedOrder) error { return nil }),
	})
}

func (m *mall) depot() *oncebox.Service[pgx.Tx] {
	s := m.service()
	oncebox.HandleCommand[any](s, "shipping", "shipping", func(ctx context.Context, tx pgx.Tx, r reserve) (struct{}, error) {
		return struct{}{}, enter(ctx, tx, "shipped", r.Pieces)
	}, nil)
	if m.flaw == "no guard" {
		oncebox.Handle(s, "stock", "depot", func(ctx context.Context, tx pgx.Tx, msg *message.Message) (err error) {
			if msg.Metadata["name"] == "reserve" {
				err = enter(ctx, tx, "stock", -2)
			} else {
				_, err = tx.Exec(ctx, `DELETE FROM entry WHERE account = 'stock'`)
			}
			return errors.Join(err, oncebox.Publish(ctx, "answers", saga.Done(msg, nil)))
		})
		s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() }, "stock")
		return s
	}
	oncebox.HandleCommand(s, "stock", "depot", func(ctx context.Context, tx pgx.Tx, r reserve) (int, error) {
		err := enter(ctx, m.through(tx, "receiver"), "stock", -r.Pieces)
		if r.Pieces > 10 {
			err = dedup.Permanent(errors.New("out of stock"))
		}
		return r.Pieces, err
	}, func(ctx context.Context, tx pgx.Tx, _ release, pieces int) error {
		if m.flaw == "half" {
			pieces /= 2
		}
		return enter(ctx, tx, "stock", pieces)
	})
	return s
}

func (m *mall) till(recovery consumer.Recovery) *oncebox.Service[pgx.Tx] {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: m.bank.Transport()})
	require.NoError(m.t, err)
	client := &http.Client{Transport: transport}
	if m.flaw == "no key" {
		client.Transport = m.bank.Transport()
	}
	pay := func(ctx context.Context, cents int) (int, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint("http://127.0.0.1/pay?amount=", cents), nil)
		if err != nil {
			return 0, err
		}
		answer, err := client.Do(request)
		if err != nil {
			return 0, provider.Mark(ctx, err)
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return 0, provider.Mark(ctx, errors.New(answer.Status))
		}
		return cents, nil
	}
	s := m.service()
	oncebox.HandleCommandLeased(s, "till", "till", recovery, func(ctx context.Context, d debit) (int, error) { return pay(ctx, d.Cents) }, nil,
		func(ctx context.Context, _ refund, cents int) (int, error) { return pay(ctx, -cents) }, nil)
	return s
}

func (m *mall) books() any {
	return fmt.Sprint(m.Rows(`SELECT account, sum(amount) FROM entry GROUP BY account HAVING sum(amount) <> 0`)(), m.balance.Load())
}

func checkoutWith(flaw string) func(t *testing.T) consumertest.SagaCase[typedOrder] {
	return func(t *testing.T) consumertest.SagaCase[typedOrder] {
		m := newMall(t, flaw)
		shop, checkout := m.shop()
		return consumertest.SagaCase[typedOrder]{
			Services: []any{shop, m.depot(), m.till(consumer.SafeToRepeat(time.Hour))},
			Saga:     checkout, Key: keyOf("o1"), Data: typedOrder{"o1"},
			Events:   map[string]func() *message.Message{"cleared": consumertest.Value(t, shop, cleared{"o1"})},
			Provider: m.bank, Effects: m.books,
		}
	}
}

func TestSagaSurvives_TriesEachStepInBothDirections(t *testing.T) {
	t.Parallel()
	var scenarios []string
	consumertest.SagaSurvives(t, func(t *testing.T) consumertest.SagaCase[typedOrder] {
		scenarios = append(scenarios, t.Name())
		return checkoutWith("")(t)
	})
	for _, one := range []string{"reserve/late_command", "charge/late_answer", "cleared/late_event", "confirm/refusal", "ship/late_command", "undo_charge/crashes",
		"charge/pause", "charge/outage", "cleared/outage"} {
		require.Contains(t, scenarios, t.Name()+"/"+one)
	}
	require.NotContains(t, scenarios, t.Name()+"/ship/refusal")
}

// verdict records the failure of a scenario.
type verdict struct {
	testing.TB
	said string
}

func (v *verdict) Errorf(format string, args ...any) { v.said = fmt.Sprintf(format, args...) }

func TestSagaSurvives_SaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for flaw, one := range map[string]struct{ what, step, says string }{
		"no guard": {"late command", "reserve", "receive both with oncebox.HandleCommand"},
		"half":     {"refusal", "charge", "Does each compensation undo all of its step"},
		"step":     {"crashes", "confirm", "write outside its transaction"},
		"receiver": {"crashes", "reserve", "write outside its transaction"},
		"no key":   {"crashes", "charge", "without a provider key"},
	} {
		t.Run(flaw, func(t *testing.T) {
			judge := &verdict{TB: t}
			consumertest.SagaIn(t, judge, one.what, one.step, checkoutWith(flaw))
			require.Contains(t, judge.said, one.says)
		})
	}
}

func withPayload(command func() *message.Message, payload string) func() *message.Message {
	return func() *message.Message {
		msg := command()
		msg.Payload = []byte(payload)
		return msg
	}
}

func TestCommand_Survives(t *testing.T) {
	t.Parallel()
	t.Run("transactional", func(t *testing.T) {
		m := newMall(t, "")
		consumertest.Survives(t, func(t *testing.T) consumertest.Case {
			_, err := m.Pool.Exec(t.Context(), `TRUNCATE entry`)
			require.NoError(t, err)
			s := m.depot()
			command := consumertest.Command(t, s, reserve{2})
			return consumertest.Case{
				Harness: consumertest.Service(t, s, "stock", nil), Effects: m.books,
				Message: command, Changed: withPayload(command, `{"Pieces": 3}`), Poison: consumertest.Command(t, s, reserve{11}),
			}
		})
	})
	t.Run("leased", func(t *testing.T) {
		consumertest.Survives(t, func(t *testing.T) consumertest.Case {
			m := newMall(t, "")
			s := m.till(consumer.SafeToRepeat(time.Hour))
			command := consumertest.Command(t, s, debit{100})
			return consumertest.Case{
				Harness: consumertest.Service(t, s, "till", m.bank), Effects: m.books,
				Message: command, Changed: withPayload(command, `{"Cents": 999}`), Poison: consumertest.Command(t, s, debit{0}),
			}
		})
	})
}

// leaving makes a case of a handler whose only effect comes later. It has that effect in the context that in returns.
func leaving(what string, in func(context.Context) context.Context) func(*testing.T, *consumertest.Database, *consumertest.Case) {
	return func(t *testing.T, _ *consumertest.Database, c *consumertest.Case) {
		s, checkout := newMall(t, "").shop()
		oncebox.Handle(s, "selling", "orders", func(ctx context.Context, _ pgx.Tx, o typedOrder) error {
			if what == "reminder" {
				return oncebox.Publish(ctx, "reminders", o, func(m *outbox.Message) { m.Delay = time.Hour })
			}
			_, err := checkout.Start(in(ctx), keyOf(o.ID), o)
			return err
		})
		*c = consumertest.Case{Harness: consumertest.Service(t, s, "selling", nil), Message: consumertest.Value(t, s, typedOrder{"o1"})}
	}
}

func TestSurvives_CountsSagasAndDelayedMessages(t *testing.T) {
	t.Parallel()
	for _, what := range []string{"saga", "reminder"} {
		consumertest.SurvivesIn(t, "crash before COMMIT", func(t *testing.T) (c consumertest.Case) {
			leaving(what, func(ctx context.Context) context.Context { return ctx })(t, nil, &c)
			return c
		})
	}
}
