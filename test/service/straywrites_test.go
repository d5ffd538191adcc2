package service_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const strayLine = `INSERT INTO public.book (line) VALUES ('one') RETURNING number`

func errorOf[T any](_ T, err error) error { return err }

func TestService_ReportsWritesThroughAPoolOfPgx(t *testing.T) {
	b := setup(t)
	checkStrayWrites(b.shop(),
		func(ctx context.Context, tx pgx.Tx) error { return errorOf(tx.Exec(ctx, strayLine)) },
		func(ctx context.Context) error { return errorOf(b.db.Pool.Exec(ctx, strayLine)) },
		func(ctx context.Context) error { return b.db.Pool.QueryRow(ctx, strayLine).Scan(new(int)) },
		func(ctx context.Context) error { return b.db.Pool.QueryRow(ctx, `SELECT 1`).Scan(new(int)) })
}

func TestService_ReportsWritesThroughAPoolOfDatabaseSQL(t *testing.T) {
	b := setup(t)
	db := stdlib.OpenDB(*b.db.Pool.Config().ConnConfig)
	t.Cleanup(func() { _ = db.Close() })
	on, _ := tables().(sqlqueue.Broker)
	on.Pool = b.db.Pool
	checkStrayWrites(open(b, oncebox.SQL(db, postgres.Config{Schema: b.db.Schema}), b.config(on)),
		func(ctx context.Context, tx *sql.Tx) error { return errorOf(tx.ExecContext(ctx, strayLine)) },
		func(ctx context.Context) error { return errorOf(db.ExecContext(ctx, strayLine)) },
		func(ctx context.Context) error { return db.QueryRowContext(ctx, strayLine).Scan(new(int)) },
		func(ctx context.Context) error { return db.QueryRowContext(ctx, `SELECT 1`).Scan(new(int)) })
}

// checkStrayWrites gets three ways to write: in the transaction, and by Exec and by QueryRow on the pool. read uses the pool too.
func checkStrayWrites[Tx any](s *shop[Tx], inTx func(context.Context, Tx) error, exec, query, read func(context.Context) error) {
	t := s.t
	publish := func(ctx context.Context) error { return oncebox.Publish(ctx, "invoices", Invoiced{"o"}) }
	unseen := context.WithoutCancel
	requests := make(chan chan error)
	defer close(requests)
	go func() {
		for answer := range requests {
			answer <- exec(t.Context())
		}
	}()
	busy := func() error { // other code writes while the handler runs
		answer := make(chan error)
		requests <- answer
		return <-answer
	}
	handlers := map[string]func(context.Context, Tx) error{
		"wrong-exec":          func(ctx context.Context, _ Tx) error { return exec(ctx) },
		"wrong-exec-publish":  func(ctx context.Context, _ Tx) error { return errors.Join(exec(ctx), publish(ctx)) },
		"wrong-both":          func(ctx context.Context, tx Tx) error { return errors.Join(inTx(ctx, tx), exec(ctx)) },
		"wrong-query-publish": func(ctx context.Context, _ Tx) error { return errors.Join(query(ctx), publish(ctx)) },
		"wrong-unseen":        func(ctx context.Context, _ Tx) error { return exec(unseen(ctx)) },
		"right":               inTx,
		"right-idle":          func(context.Context, Tx) error { return nil },
		"right-busy-publish":  func(ctx context.Context, _ Tx) error { return errors.Join(busy(), publish(ctx)) },
		"right-busy-unseen":   func(ctx context.Context, tx Tx) error { return errors.Join(busy(), inTx(unseen(ctx), tx)) },
		"right-reads":         func(ctx context.Context, tx Tx) error { return errors.Join(inTx(ctx, tx), read(ctx)) },
	}
	for name, handle := range handlers {
		oncebox.Handle(s.Service, name, "orders", func(ctx context.Context, tx Tx, _ OrderPlaced) error { return handle(ctx, tx) })
	}
	for name := range handlers { // one at a time, so that no run sees the writes of another
		wired, err := rehearsal.ConsumerOf(s, name)
		require.NoError(t, err)
		protector, err := consumer.New(s.Store(), wired.Config.Config)
		require.NoError(t, err)
		protected := protector.Middleware(wired.Handler)
		warned := func() int { return strings.Count(s.log.String(), `outside of its claim" consumer=`+name+" ") }
		isWrong, runs := strings.HasPrefix(name, "wrong"), 21
		if strings.Contains(name, "busy") {
			runs = 200
		}
		for i := 0; i < 21 || i < runs && warned() == 0; i++ {
			msg, err := s.Encode(OrderPlaced{fmt.Sprint("o", i), 1})
			require.NoError(t, err)
			require.NoError(t, errorOf(protected(msg)))
		}
		require.Equal(t, strings.Count(name, "wrong"), warned(), "%s\n%s", name, &s.log)

		next, err := consumer.New(s.Store(), wired.Config.Config) // it reports with its first message
		require.NoError(t, err)
		msg, err := s.Encode(OrderPlaced{"last", 1})
		require.NoError(t, err)
		require.NoError(t, errorOf(next.Middleware(wired.Handler)(msg)))
		s.until("the doctor can see "+name, func() bool {
			reports, err := triage.ReportsOf(t.Context(), roles.Of(s.Store()), name, store.ReportsDistinct)
			require.NoError(t, err)
			return slices.ContainsFunc(reports, func(one store.Reported) bool {
				return one.Link.Units > 20 && one.Link.Unused == 0 && one.Link.Outside == isWrong
			})
		})
	}
}
