package servers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/test/random/world/site"
)

const day = 24 * time.Hour

type order struct {
	ID string `once:"key,nofingerprint"`
}

// shop books each order, and publishes it again. The order "saga" also sends a command that nobody answers.
type shop struct {
	site.Site
	t *testing.T
}

// run runs a process during a scene.
func (s shop) run(scene func(site.Link)) {
	link := s.Link(0)
	defer link.Close()
	service := oncebox.New(link.Database().(oncebox.Database[pgx.Tx]), oncebox.Config{
		Broker: link.Broker(), NoSignals: true, NoMetrics: true, Logger: slog.New(slog.NewTextHandler(s.t.Output(), nil)),
	})
	same := func(o *order) order { return *o }
	checkout := oncebox.AddSaga(service, saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
		{Name: "charge", Do: oncebox.Send(service, "charges", same), Compensate: oncebox.Send(service, "refunds", same)},
	}})
	service.SagaAnswers("answering", "answers")
	oncebox.Handle(service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o order) (err error) {
		if o.ID == "saga" {
			_, err = checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, o)
		}
		return errors.Join(err, s.Book(ctx, tx, o.ID), oncebox.Publish(ctx, "billed", o))
	})
	ctx, stop := context.WithCancel(s.t.Context())
	done := make(chan error)
	go func() { done <- service.Run(ctx) }()
	defer func() {
		stop()
		s.t.Log("Run:", <-done)
	}()
	time.Sleep(5 * time.Second)
	scene(link)
}

func (s shop) send(id string) {
	s.Send("orders", site.Message{ID: id, Metadata: map[string]string{"name": "order"}, Payload: fmt.Appendf(nil, `{"ID":%q}`, id)})
}

// expect checks the books after a minute.
func (s shop) expect(books string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	require.Equal(s.t, books, strings.Join(s.Books(0), " "))
}

// readByLoop returns the IDs that the group "auditing" gets in a minute.
func (s shop) readByLoop() string {
	link := s.Link(0)
	defer link.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var ids []string
	link.Loop(ctx, "auditing", "orders", func(msg site.Message) error { ids = append(ids, msg.ID); return nil })
	return strings.Join(ids, " ")
}

var scenes = map[string]func(*testing.T, shop){
	"a saga times out after 15 minutes": func(t *testing.T, s shop) {
		s.run(func(site.Link) {
			s.send("saga")
			time.Sleep(16 * time.Minute)
		})
		require.NotEmpty(t, s.Stored("refunds"))
		require.WithinDuration(t, s.Stored("orders")[0].At.Add(15*time.Minute), s.Stored("refunds")[0].At, 5*time.Second)
	},
	"work waits during outages and after a kill": func(t *testing.T, s shop) {
		s.run(func(link site.Link) {
			s.DatabaseAway(0, true)
			s.send("a")
			s.expect("")
			s.DatabaseAway(0, false)
			s.expect("a")
			s.BrokerAway(true)
			s.send("b")
			s.expect("a")
			s.BrokerAway(false)
			s.expect("a b")
			link.KillAt(1, false)
			s.send("c")
			<-link.Killed()
			s.expect("a b")
		})
		s.run(func(site.Link) { s.expect("a b c") })
		require.Len(t, s.Stored("billed"), 3)
	},
	"a call that fails has its effect, unless the kill comes before": func(t *testing.T, s shop) {
		for name, fault := range map[string]func(site.Link){
			"before": func(link site.Link) { link.KillAt(1, true) },
			"after":  func(link site.Link) { link.KillAt(1, false) },
			"lost":   func(link site.Link) { link.LoseAnswer(1) },
		} {
			process := s.Link(1).(*link)
			fault(process)
			_, err := process.pool.Exec(t.Context(), `INSERT INTO books (line) VALUES ($1)`, name)
			process.Close()
			require.Error(t, err, name)
		}
		require.ElementsMatch(t, []string{"after", "lost"}, s.Books(1))
	},
	"time passes in a wait for a lock or a notification": func(t *testing.T, s shop) {
		ctx, process := t.Context(), s.Link(0).(*link)
		defer process.Close()
		waiter, holder := must(process.pool.Acquire(ctx)), must(process.pool.Begin(ctx))
		defer waiter.Release()
		must(holder.Exec(ctx, `LOCK books`))
		time.AfterFunc(time.Second, func() { check(holder.Commit(ctx)) })
		must(waiter.Exec(ctx, `LISTEN news; TABLE books`))
		time.AfterFunc(time.Minute, func() { must(process.pool.Exec(ctx, `NOTIFY news`)) })
		must(waiter.Conn().WaitForNotification(ctx))
		var began time.Time
		check(waiter.QueryRow(ctx, `SELECT xact_start FROM pg_stat_get_activity(pg_backend_pid())`).Scan(&began))
		require.WithinDuration(t, time.Now(), began, 30*time.Second)
	},
	"ten days end claims and messages": func(t *testing.T, s shop) {
		s.send("a")
		s.send("a")
		s.run(func(site.Link) { s.expect("a") })
		s.send("unread")
		s.Sleep(10 * day)
		s.run(func(site.Link) {
			s.send("b") // retention counts from the consumer's progress
			time.Sleep(11 * time.Minute)
			s.send("a")
			s.expect("a b a")
		})
		require.Len(t, s.Stored("orders"), 5)
	},
	"a service brings back what a restore has lost": func(t *testing.T, s shop) {
		s.run(func(site.Link) {
			s.send("a")
			s.expect("a")
			s.Backup(0)
			s.send("b")
			s.expect("a b")
			s.send("c")
			s.expect("a b c")
		})
		home, err := s.Store(0).Housed.Home(t.Context())
		require.NoError(t, err)
		s.Restore(0)
		s.run(func(site.Link) { s.expect("a b c") })
		restored, err := s.Store(0).Housed.Home(t.Context())
		require.NoError(t, err)
		require.NotEqual(t, home, restored)
	},
	"a rewind moves a loop back": func(t *testing.T, s shop) {
		for _, id := range []string{"a", "b", "c"} {
			s.send(id)
			time.Sleep(time.Minute)
		}
		require.Equal(t, "a b c", s.readByLoop())
		require.Empty(t, s.readByLoop())
		for ids, to := range map[string]time.Time{"c": s.Stored("orders")[2].At, "a b c": {}} {
			s.Rewind("auditing", "orders", to)
			require.Equal(t, ids, s.readByLoop())
		}
	},
}

func TestSite_KeepsTheTimeOfTheBubble(t *testing.T) {
	t.Parallel()
	open, stop, err := Start(t.Context())
	require.NoError(t, err)
	t.Cleanup(stop)
	for name, scene := range scenes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)))
				s := shop{open(3 * day), t}
				defer s.Close()
				scene(t, s)
			})
		})
	}
}
