package service_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

var errSoldOut = dedup.Permanent(errors.New("it is sold out"))

// setupDatabase returns a further one for a test that has its bed.
func setupDatabase(t *testing.T) *pgtest.DB {
	b := &bed{t: t, db: pgtest.Migrated(t)}
	b.exec(bookTable)
	return b.db
}

// editRecord replaces a pattern in one of the records among the contracts.
func (b *bed) editRecord(name, pattern, with string) {
	b.t.Helper()
	b.exec(`UPDATE `+b.db.Schema+`.consumer_contract SET terms = convert_to(regexp_replace(convert_from(terms, 'UTF8'), $2, $3, 'g'), 'UTF8') WHERE name = $1`, name, pattern, with)
}

// startsOnACopy starts a service with all that can leave a database, after edit has made that look like a copy.
func startsOnACopy(t *testing.T, edit func(*bed)) *market {
	b := setup(t)
	deploy := func(job bool) *market {
		m := &market{shop: b.shop()}
		m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
		billAndPay(m.shop, "orders", "invoices")
		if job {
			oncebox.AddJob(m.Service, jobs.Config{Name: "counting", Every: time.Second}, func(ctx context.Context, tx pgx.Tx, _ time.Time) error { return write(ctx, tx, "counted") })
		}
		m.start()
		return m
	}
	m := deploy(false)
	m.begin("o1")
	m.awaitWaiting(1)
	require.NoError(t, m.stop())
	m.runOut(time.Hour)
	send(m.shop, "invoices", Invoiced{"unread"})
	require.NoError(t, pgx.BeginFunc(t.Context(), m.db.Pool, func(tx pgx.Tx) error {
		return m.PublishTx(t.Context(), tx, "invoices", Invoiced{"delayed"}, func(m *outbox.Message) { m.Delay = time.Millisecond })
	}))
	b.editRecord(" restore", `"home":"`, `"home":"1`)
	edit(b)
	return deploy(true)
}

func (m *market) awaitAllHasLeft() {
	m.t.Helper()
	m.until("all has left", func() bool {
		book := m.book()
		return !slices.ContainsFunc([]string{"paid unread", "paid delayed", "counted", "rejected o1 ."}, func(line string) bool { return !slices.Contains(book, line) })
	})
	require.Empty(m.t, m.letters("paying"))
}

func TestGoneBack_NothingLeavesUntilAnOperatorHasAnswered(t *testing.T) {
	t.Parallel()
	for name, pattern := range map[string]string{"in its place": "", "on another server": `("home":"[^"]*)"`, "under another name": `("server":"[^"]*)"`} {
		t.Run(name, func(t *testing.T) {
			m := startsOnACopy(t, func(b *bed) {
				if pattern != "" {
					b.editRecord(" restore", pattern, `\10"`)
				}
			})
			require.Contains(t, m.needs()[triage.GoneBack], "wait for an operator")
			m.await("paying busy", 2) // that is longer than several times of the job, and several polls
			require.Empty(t, m.book())
			require.Len(t, m.column(`SELECT message_id FROM `+m.db.Schema+`.outbox_delayed`), 1)
			_, err := repair.EndRestore{Order: asAnn}.Do(t.Context(), roles.Of(m.Store()))
			require.NoError(t, err)
			m.awaitAllHasLeft()
		})
	}
}

func TestRestore_AReleasedCommandDoesNotRunForASagaThatHasTurnedBack(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"its deadline has passed", "its compensation is held", "its compensation waits"} {
		t.Run(name, func(t *testing.T) {
			var runs atomic.Int32
			m := startMarket(t, receivesInTx, neverFails)
			reserve := m.buy("o1")
			release := m.cancel("o1")
			require.NoError(t, m.stop())

			till := marketOn(&bed{t: t, db: setupDatabase(t)})
			receivesLeased(consumer.SafeToRepeat(time.Hour))(till, func(context.Context) error { runs.Add(1); return nil })
			till.beginRestore()
			till.start()
			require.NoError(t, till.Store().Distrust(t.Context(), store.DistrustOrder{Consumer: "depot", Until: time.Now().Add(-restoredAgo), Who: "ann", Why: "restored"}))
			old := time.Now().Add(-2 * restoredAgo)
			reserve.Metadata[address.Sent], reserve.Metadata[headers.Origin] = old.Format(time.RFC3339), old.Format(time.RFC3339)
			release.Metadata[headers.Origin] = time.Now().Format(time.RFC3339)
			if name == "its deadline has passed" {
				reserve = overdue(reserve)
			}
			till.deliver(reserve)
			held := till.forecast("depot")
			switch name {
			case "its compensation is held":
				release.Metadata[headers.Origin] = old.Format(time.RFC3339)
				till.deliver(release)
				till.awaitHeld("depot", 2)
			case "its compensation waits":
				till.deliver(release)
				till.await("depot busy", 1)
			}
			till.resolve(held.Letter.ClaimID, store.ResolveReopened)
			if err := till.redrive(held, false); err != nil { // the compensation was faster
				require.ErrorIs(t, err, store.ErrClaimTaken)
			}
			if name == "its compensation is held" {
				till.await("depot duplicate", 1)
				held = till.forecast("depot")
				till.resolve(held.Letter.ClaimID, store.ResolveReopened)
				require.NoError(t, till.redrive(held, false))
			}
			till.awaitTopic("answers", 1)
			want := map[bool]string{true: address.Refused, false: "succeeded"}[name == "its deadline has passed"]
			require.Equal(t, []string{want}, till.column(`SELECT metadata->>'`+address.Outcome+`' FROM public.watermill_answers`))
			require.Zero(t, runs.Load())
		})
	}
}

func TestRestore_OneDecisionEndsAllSagasAndNewOrdersNeedNone(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"NATS", "Kafka"} {
		if on, has := brokers[name]; has {
			t.Run(name, func(t *testing.T) {
				b, neighbour := setup(t), &bed{t: t, db: setupDatabase(t)}
				orders, commands, answers, names := own("orders"), own("commands"), own("answers"), own("")
				depot := open(neighbour, neighbour.database(), neighbour.config(on(t)))
				oncebox.HandleCommand(depot.Service, "depot"+names, commands, func(ctx context.Context, tx pgx.Tx, r Reserve) (Reserved, error) {
					if strings.HasSuffix(r.ID, "sold out, second") {
						return Reserved{}, errSoldOut
					}
					return Reserved{}, bookReserve(ctx, tx, r, Reserved{})
				}, bookRelease)
				depot.start()
				deploy := func() *shop[pgx.Tx] {
					s := open(b, b.database(), b.config(on(t)))
					sellInTwoSteps(s.Service, names, orders, commands, answers)
					s.start()
					return s
				}
				s := deploy()
				require.NoError(t, s.stop())
				backup := b.db.Copy(t)
				s = deploy()
				send(depot, orders, OrderPlaced{"lost", 1})
				b.until("it is sold", func() bool { return len(b.book()) == 1 })
				require.NoError(t, s.stop())
				b.db = backup
				send(depot, orders, OrderPlaced{"unread", 1}, OrderPlaced{"sold out", 1})
				b.until("the broker has them", func() bool {
					state, err := depot.Store().State(t.Context())
					return err == nil && state.Oldest() == 0
				})

				st := roles.Of(b.shop().Store())
				_, err := repair.BeginRestore{Order: asAnn}.Do(t.Context(), st)
				require.NoError(t, err)
				s = deploy()
				send(depot, orders, OrderPlaced{"new", 1})
				b.until("the new order is sold", func() bool { return slices.Contains(b.book(), "confirmed new") })
				b.until("the others are parked", func() bool {
					return len(b.column(`SELECT '' FROM `+b.db.Schema+`.saga WHERE status = 'STUCK' OR status = 'UNKNOWN' AND step = 'first'`)) == 3 &&
						len(b.column(`SELECT '' FROM `+b.db.Schema+`.saga WHERE status = 'STUCK'`)) == 1
				})
				require.NoError(t, servicestate.EndRestore(t.Context(), st, time.Now()))
				_, err = repair.DecideRestoredSagas{Order: asAnn}.Do(t.Context(), st)
				require.NoError(t, err)
				b.until("all have ended", func() bool { return len(b.book()) == 4 })
				require.ElementsMatch(t, []string{"confirmed lost", "confirmed new", "confirmed unread", "rejected sold out"}, b.book())
				require.ElementsMatch(t, []string{
					"reserved lost, first", "reserved lost, second", "reserved new, first", "reserved new, second", "reserved unread, first", "reserved unread, second",
					"reserved sold out, first", "released sold out, first ",
				}, neighbour.book())
				require.NotContains(t, s.needs(), triage.ParkedSagas)
			})
		}
	}
}

func sellInTwoSteps(s *oncebox.Service[pgx.Tx], names, orders, commands, answers string) {
	step := func(name string) saga.Step[purchase] {
		return saga.Step[purchase]{
			Name: name, Do: oncebox.Send(s, commands, func(p *purchase) Reserve { return Reserve{p.ID + ", " + name} }),
			Compensate: oncebox.Send(s, commands, func(p *purchase) Release { return Release{p.ID + ", " + name} }),
		}
	}
	end := func(how string) saga.Action[purchase] {
		return oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, p *purchase) error { return write(ctx, tx, how, p.ID) })
	}
	checkout := oncebox.AddSaga(s, saga.Definition[purchase]{
		Name: "checkout", RolledBack: end("rejected"), Steps: []saga.Step[purchase]{step("first"), step("second"), {Name: "confirm", Do: end("confirmed")}},
	})
	s.SagaAnswers("answering"+names, answers)
	oncebox.Handle(s, "selling"+names, orders, func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		_, err := checkout.Start(ctx, keyOfPurchase(o.OrderID), purchase{ID: o.OrderID})
		return err
	})
}

func TestLateCopy_OfARelayIsADeadLetterOnceItsClaimMayBeSwept(t *testing.T) {
	b := setup(t)
	s := b.deploy(func(s *oncebox.Service[pgx.Tx]) { oncebox.Handle(s, "billing", "orders", notePlaced) })
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("billing claimed", 1)
	require.NoError(t, s.stop())
	require.NoError(t, s.Store().Distrust(t.Context(), store.DistrustOrder{Consumer: "billing", Until: time.Now().Add(-7 * day), Who: "ann", Why: "as a sweep does"}))
	b.insert(`{"name": "OrderPlaced", "`+headers.Stored+`": "`+time.Now().Add(-40*day).Format(time.RFC3339)+`"}`, `{"order_id": "o2", "cents": 1}`)
	s = b.deploy(func(s *oncebox.Service[pgx.Tx]) { oncebox.Handle(s, "billing", "orders", notePlaced) })
	require.Equal(t, store.TooOld, s.forecast("billing").Prospect)
	require.Len(t, b.book(), 1)
}
