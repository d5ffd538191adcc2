package lifecycle_test

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

func keyOfEntry(e Entry) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: strconv.Itoa(e.Number)} }

// awaitEntries starts a service whose saga waits an hour for the entry of its number, and calls take with it.
func (b *bed) awaitEntries(take func()) (*process, *saga.Saga[Entry]) {
	on, err := b.broker()
	require.NoError(b.t, err)
	made := make(chan *saga.Saga[Entry], 1)
	p := b.begin(nil, func(ctx context.Context, _ program, p *process) error {
		config := oncebox.Config{Broker: on, NoSignals: true, NoSweeper: true, Logger: slog.New(slog.NewTextHandler(p, nil))}
		s := oncebox.New(oncebox.Pool(b.db.Pool, postgres.Config{Schema: b.Schema}), config)
		s.Configure(func(c *oncebox.Settings) { c.Group = b.groupOf(billing) })
		end := func(how string) saga.Action[Entry] {
			return oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, e *Entry) error {
				_, err := tx.Exec(ctx, writeLine, how, e.Number, 0, time.Now(), false)
				return err
			})
		}
		made <- oncebox.AddSaga(s, saga.Definition[Entry]{Name: "checkout", RolledBack: end("rejected"), Steps: []saga.Step[Entry]{
			{Name: "paid", Timeout: time.Hour, Do: oncebox.Await(s, billing, b.topic(), keyOfEntry, func(*Entry, Entry) error { take(); return nil })},
			{Name: "confirm", Do: end("confirmed")},
		}})
		return s.Run(ctx)
	})
	return p.says("service has started"), <-made
}

func TestTimeout_WaitsForTheBacklogOfAQueue(t *testing.T) {
	onEach(t, "RabbitMQ SQS", func(t *testing.T, b *bed) {
		const paid = 30
		first, checkout := b.awaitEntries(func() {})
		for number := range paid + 1 {
			_, err := checkout.Start(t.Context(), keyOfEntry(Entry{Number: number}), Entry{Number: number})
			require.NoError(t, err)
		}
		b.until("all wait", func() bool {
			return b.count(`SELECT count(*) FROM `+b.Schema+`.saga WHERE command = 'awaited'`) == paid+1
		})
		first.stop()
		b.send(paid)
		b.exec(`WITH moved AS (UPDATE ` + b.Schema + `.saga SET changed_at = now() - interval '1 hour' RETURNING id)
UPDATE ` + b.Schema + `.saga_timer SET due_at = now() WHERE saga_id IN (SELECT id FROM moved)`)

		slow := make(chan struct{})
		b.awaitEntries(func() {
			select {
			case <-slow:
			case <-t.Context().Done():
			}
		})
		b.until("timeouts wait behind the slow event", func() bool { return b.fact(billing).Held.Count > 0 })
		close(slow)
		b.until("all have ended", func() bool { return b.count(`SELECT count(*) FROM public.book`) == paid+1 })
		require.Equal(t, []int{0}, query(b, pgx.RowTo[int], `SELECT number FROM public.book WHERE consumer = 'rejected'`))
	})
}
