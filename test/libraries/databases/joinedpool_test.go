package databases_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onpgx"
)

// joinedPool is a shop whose repositories have the handle of a store on pgx.
type joinedPool struct {
	*shop
	t     *testing.T
	st    *postgres.Store
	db    *postgres.JoinedPool
	log   bytes.Buffer
	calls int
}

func onPgxPool(t *testing.T) *joinedPool {
	j := &joinedPool{shop: open(t), t: t}
	var err error
	j.st, err = postgres.New(j.pool, postgres.Config{Schema: j.schema, Logger: slog.New(slog.NewTextHandler(&j.log, nil))})
	require.NoError(t, err)
	j.db = j.st.Joined()
	return j
}

func (j *joinedPool) consumer(config consumer.Config) *consumer.Consumer {
	config.Name, config.Key, config.NackDelay, config.Logger = "billing", consumer.MessageUUID(), -1, slog.New(slog.DiscardHandler)
	billing, err := consumer.New(j.st, config)
	require.NoError(j.t, err)
	return billing
}

func (j *joinedPool) handle(fn func(ctx context.Context) error) error {
	j.calls++
	return errorOf(j.consumer(consumer.Config{}).Do(j.t.Context(), dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(j.calls)}, fn))
}

func (j *joinedPool) has(want ...string) {
	j.t.Helper()
	(&joined{shop: j.shop, t: j.t}).has(want...)
}

func put(ctx context.Context, on onpgx.DBTX, id string) error {
	return onpgx.New(on).CreateInvoice(ctx, onpgx.CreateInvoiceParams{OrderID: id, Cents: 100})
}

func (j *joinedPool) ways() map[string]func(ctx context.Context, id string) error {
	return map[string]func(context.Context, string) error{
		"sqlc": func(ctx context.Context, id string) error { return put(ctx, j.db, id) },
		"row": func(ctx context.Context, id string) error {
			return j.db.QueryRow(ctx, insertInvoice+` RETURNING cents`, id).Scan(new(int))
		},
		"transaction": func(ctx context.Context, id string) error {
			return pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error { return put(context.Background(), tx, id) })
		},
		"nested": func(ctx context.Context, id string) error {
			return pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error {
				_ = pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return errors.Join(put(ctx, tx, id), io.EOF) })
				return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return put(ctx, tx, id) })
			})
		},
		"prepared": func(ctx context.Context, id string) error {
			return pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error {
				return errors.Join(errorOf(tx.Prepare(ctx, "bill", insertInvoice)), errorOf(tx.Exec(ctx, insertInvoice, id)))
			})
		},
		"batch": func(ctx context.Context, id string) error {
			var batch pgx.Batch
			batch.Queue(`SELECT 1`)
			batch.Queue(insertInvoice, id)
			return j.db.SendBatch(ctx, &batch).Close()
		},
		"copy of rows": func(ctx context.Context, id string) error {
			rows, _ := j.db.Query(ctx, `SELECT $1::text, 100`, id)
			defer rows.Close()
			return errorOf(j.db.CopyFrom(ctx, pgx.Identifier{"invoices"}, []string{"order_id", "cents"}, rows))
		},
	}
}

func TestJoinedPool_EachWayOfWritingCommitsWithTheClaimAndWorksOutside(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	var want []string
	for name, write := range j.ways() {
		require.ErrorIs(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, errors.Join(j.db.Ping(ctx), write(ctx, "undone")), name)
			return io.EOF
		}), io.EOF)
		require.NoError(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, write(ctx, name), name)
			refused, is := errors.AsType[*pgconn.PgError](write(ctx, name))
			require.True(t, is, name)
			require.Equal(t, "23505", refused.Code)
			return write(ctx, name+" after a violation")
		}), name)
		require.NoError(t, write(t.Context(), name+" outside"), name)
		want = append(want, name, name+" after a violation", name+" outside")
		j.has(want...)
	}
	require.Empty(t, j.log.String())
	require.Zero(t, j.pool.Stat().AcquiredConns())
}

func TestJoinedPool_ResultsAreThoseOfThePool(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	read := func(rows pgx.Rows, _ error) string {
		all, err := pgx.CollectRows(rows, pgx.RowToMap)
		return fmt.Sprintf("%#v %v %v", all, err, rows.CommandTag())
	}
	for _, query := range []string{
		`SELECT 1::int2, 'a'::varchar(7), '\x00ff'::bytea, ''::text AS e, NULL::text, '2026-01-02'::date, '{"a": 1}'::jsonb, ARRAY[n], '0/1'::pg_lsn FROM generate_series(1, 3) n`,
		`SELECT 1 WHERE false`, `SELECT 6 / (3 - n) FROM generate_series(1, 5) n`, `SELECT FROM missing`,
	} {
		for name, ask := range map[string]func(context.Context, *postgres.JoinedPool) string{
			"rows": func(ctx context.Context, db *postgres.JoinedPool) string { return read(db.Query(ctx, query)) },
			"row": func(ctx context.Context, db *postgres.JoinedPool) string {
				return fmt.Sprint(db.QueryRow(ctx, query).Scan(new(int)))
			},
			"batch": func(ctx context.Context, db *postgres.JoinedPool) (said string) {
				var batch pgx.Batch
				batch.Queue(`SELECT 1`)
				batch.Queue(query).Query(func(rows pgx.Rows) error { said += read(rows, nil); return nil })
				batch.Queue(`SELECT 2`).Exec(func(tag pgconn.CommandTag) error { said += tag.String(); return nil })
				results := db.SendBatch(ctx, &batch)
				said = read(results.Query())
				closed := fmt.Sprint(results.Close(), results.Close())
				return said + closed
			},
		} {
			want := ask(t.Context(), j.db)
			require.ErrorIs(t, j.handle(func(ctx context.Context) error {
				require.Equal(t, want, ask(ctx, j.db), "%s of %s", name, query)
				return io.EOF
			}), io.EOF)
		}
	}
}

func TestJoinedPool_ATransactionEndsAsOnThePool(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	ends := func(ctx context.Context) error {
		tx, err := j.db.Begin(ctx)
		require.NoError(t, err)
		nested, err := tx.Begin(ctx)
		require.NoError(t, errors.Join(err, tx.Commit(ctx)))
		for _, err := range []error{nested.Rollback(ctx), tx.Rollback(ctx), put(ctx, tx, "late")} {
			require.ErrorIs(t, err, pgx.ErrTxClosed)
		}
		require.ErrorIs(t, pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error {
			require.Error(t, errors.Join(put(ctx, tx, "undone"), put(ctx, tx, "undone")))
			return nil
		}), pgx.ErrTxCommitRollback)
		require.ErrorContains(t, pgx.BeginTxFunc(ctx, j.db, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error { return put(ctx, tx, "undone") }), "read-only")
		require.ErrorIs(t, pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error { return errors.Join(put(postgres.WithTx(ctx, tx), j.db, "undone"), io.EOF) }), io.EOF)
		return nil
	}
	require.NoError(t, errors.Join(ends(t.Context()), j.handle(ends)))
	j.has()
}

func TestJoinedPool_AHandlerMayWriteWhileItReadsAndInManyGoroutines(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	want := []string{"o1"}
	require.NoError(t, j.handle(func(ctx context.Context) error {
		require.NoError(t, put(ctx, j.db, "o1"))
		rows, _ := j.db.Query(ctx, `SELECT generate_series(1, 9)::text`) //nolint:sqlclosecheck // they are left open
		var all sync.WaitGroup
		defer all.Wait()
		for range 8 {
			var id string
			require.True(t, rows.Next())
			require.NoError(t, rows.Scan(&id))
			want = append(want, id)
			require.NoError(t, put(ctx, j.db, id))
			all.Go(func() {
				assert.NoError(t, pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error {
					var cents int
					read := tx.QueryRow(ctx, `SELECT cents FROM invoices WHERE order_id = 'o1' FOR UPDATE`).Scan(&cents)
					return errors.Join(read, errorOf(tx.Exec(ctx, `UPDATE invoices SET cents = $1 WHERE order_id = 'o1'`, cents+100)))
				}))
				assert.Error(t, pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error { return put(ctx, tx, "o1") }))
			})
		}
		return nil
	}))
	j.has(want...)
	var cents int
	require.NoError(t, j.pool.QueryRow(t.Context(), `SELECT max(cents) FROM invoices`).Scan(&cents))
	require.Equal(t, 900, cents)
}

func TestJoinedPool_RefusesByNameWhatCanNotBeSafeAlsoIfTheErrorIsIgnored(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	undoing := func(beside func(ctx context.Context) error) func(context.Context) {
		return func(ctx context.Context) {
			_ = pgx.BeginFunc(ctx, j.db, func(pgx.Tx) error { return errors.Join(beside(ctx), io.EOF) })
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	for _, c := range []struct {
		says string
		does func(ctx context.Context)
	}{
		{"Serializable, which is stricter", func(ctx context.Context) { _, _ = j.db.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.Serializable}) }},
		{"no BeginQuery", func(ctx context.Context) { _, _ = j.db.BeginTx(ctx, pgx.TxOptions{BeginQuery: "BEGIN"}) }},
		{"use BeginTx", func(ctx context.Context) { _, _ = j.db.Exec(ctx, `COMMIT`) }},
		{"use BeginTx", func(ctx context.Context) {
			var batch pgx.Batch
			batch.BeginTx(pgx.TxOptions{})
			_ = j.db.SendBatch(ctx, &batch).Close()
		}},
		{"left a transaction of its own open", func(ctx context.Context) { _, _ = j.db.Begin(ctx) }},
		{"would commit apart", func(ctx context.Context) {
			_ = pgx.BeginFunc(t.Context(), j.db, func(tx pgx.Tx) error { return put(ctx, tx, "apart") })
		}},
		{"would also undo", undoing(func(ctx context.Context) error { return put(ctx, j.db, "beside") })},
		{"would also undo", undoing(func(ctx context.Context) error { return postgres.Queue(ctx, insertInvoice, "queued") })},
		{"would also undo", undoing(func(ctx context.Context) error { return outbox.Append(ctx, j.st, outbox.Message{Topic: "invoices"}) })},
		{"would also undo", undoing(func(ctx context.Context) error {
			own, _ := postgres.TxFrom(ctx)
			return put(ctx, own, "own")
		})},
		{"division by zero", func(ctx context.Context) { _ = j.db.QueryRow(ctx, `SELECT 1 / (cents - 100) FROM invoices`) }},
		{"a goroutine has outlived its handler", func(ctx context.Context) {
			running.Go(func() { _, _ = j.db.Exec(ctx, `INSERT INTO invoices SELECT 'slow', 1 FROM pg_sleep(3600)`) })
			await.True(t, patience, time.Millisecond, func() (sleeps bool) {
				const asleep = `SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()`
				return j.pool.QueryRow(t.Context(), asleep).Scan(&sleeps) == nil && sleeps
			}, "its statement runs")
		}},
	} {
		require.ErrorContains(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, put(ctx, j.db, "first"))
			c.does(ctx)
			return nil
		}), c.says)
		j.has()
	}
}

func TestJoinedPool_AWriteThatItsEndedContextHasStoppedDoesNotCommitTheClaim(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	billing := j.consumer(consumer.Config{ShutdownGrace: time.Millisecond})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	handle := func(ctx context.Context) error { _ = put(ctx, j.db, "o1"); return nil }
	require.Error(t, client.Deliver(ctx, billing, firstOrder, func(ctx context.Context) error {
		stop()
		<-ctx.Done()
		return handle(ctx)
	}))
	require.NoError(t, client.Deliver(t.Context(), billing, firstOrder, handle))
	j.has("o1")
}

func TestJoinedPool_RefusesALateGoroutineAndEachWriteWithoutTheContext(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	var late func() error
	require.NoError(t, j.handle(func(ctx context.Context) error {
		late = func() error { return put(context.WithoutCancel(ctx), j.db, "late") }
		return nil
	}))
	require.ErrorIs(t, late(), store.ErrTxClosed)
	require.Contains(t, j.log.String(), "a statement was refused, since its handler has returned")
	for name := range j.ways() {
		j := onPgxPool(t)
		refusal := j.handle(func(context.Context) error { _ = j.ways()[name](context.Background(), "stray"); return nil })
		require.Regexp(t, `the handler has run (INSERT|COPY) invoices without its context`, fmt.Sprint(refusal), name)
		require.Zero(t, j.invoices(t), name)
	}
}

func TestJoinedPool_AnEventSharesTheFateOfItsTransactionAndHasTheSameIDOnEachRun(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	var ids []string
	for _, end := range []error{io.EOF, nil} {
		j.calls = 0
		require.ErrorIs(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, errors.Join(outbox.Append(ctx, j.st, outbox.Message{Topic: "before"}), postgres.Queue(ctx, insertInvoice, "queued")))
			for _, own := range []error{io.EOF, nil} {
				require.ErrorIs(t, pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error {
					return errors.Join(j.st.Tx(tx).Append(ctx, store.Message{Topic: "invoices"}), own)
				}), own)
			}
			var all string
			require.NoError(t, j.db.QueryRow(ctx, `SELECT string_agg(message_id, ' ' ORDER BY topic) FROM (SELECT message_id, topic FROM `+j.schema+`.outbox
UNION ALL SELECT message_id, topic FROM `+j.schema+`.outbox_staged) AS appended`).Scan(&all))
			ids = append(ids, all)
			return end
		}), end)
	}
	require.Len(t, strings.Fields(ids[0]), 2)
	require.Equal(t, ids[0], ids[1])
	j.has("queued")
}

func TestJoinedPool_TheHandlersOfABatchShareOneTransaction(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	seen := make(map[string]bool)
	batch := consumer.NewBatch(t.Context(), nil, []*message.Message{message.NewMessage("o1", nil), message.NewMessage("o2", nil), message.NewMessage("o3", nil)})
	require.NoError(t, errorOf(j.consumer(consumer.Config{}).Middleware(func(msg *message.Message) ([]*message.Message, error) {
		ctx, id := msg.Context(), ""
		require.NoError(t, j.ways()["transaction"](ctx, msg.UUID))
		require.Error(t, put(ctx, j.db, "o1"))
		require.NoError(t, j.db.QueryRow(ctx, `SELECT pg_current_xact_id()::text`).Scan(&id))
		seen[id] = true
		return nil, nil
	})(batch)))
	j.has("o1", "o2", "o3")
	require.Len(t, seen, 1)
	require.Empty(t, j.log.String())
}

func TestJoinedPool_ALeasedHandlerWritesInItsSettlementOrIsRefused(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	paying, err := consumer.NewLeased(j.st, consumer.LeasedConfig{Config: consumer.Config{Name: "paying", Key: consumer.MessageUUID()}, Recovery: consumer.Manual()})
	require.NoError(t, err)
	require.NoError(t, client.Deliver(t.Context(), paying, consumer.Delivery{Topic: "invoices", ID: "1"}, func(outer context.Context) error {
		require.ErrorContains(t, put(outer, j.db, "wrong"), "outside of its settlement")
		return consumer.Settle(outer, func(own context.Context) error { return put(own, j.db, "right") })
	}))
	require.Equal(t, 1, j.invoices(t))
}
