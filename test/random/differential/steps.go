package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
)

// step is something that users' handlers do.
type step struct {
	part
	weight int
	rarely bool // only for messages with a mark, since it mostly fails them
	// erratic means that it writes nothing, and that it depends on the driver or on timing whether the transaction
	// survives it. The reference leaves it out.
	erratic bool
	run     func(ctx context.Context, t *turn) error
}

const (
	insertLine  = `INSERT INTO public.line (book, message, step, note) VALUES ($1, $2, $3, $4)`
	insertBytes = `INSERT INTO public.line (book, message, step, note) VALUES ($1, $2, $3, convert_from($4, 'UTF8'))`
	takeSeat    = `INSERT INTO public.seat VALUES ($1, $2)`
)

var (
	lineColumns = []string{"book", "message", "step", "note"}
	errHandler  = errors.New("no such customer")
)

var steps = []*step{
	// Statements.
	{part: part{name: "insert", has: waits}, weight: 14, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, insertLine, t.row("insert", string(t.msg.Payload))...)
	}},
	{part: part{name: "read", has: meetsOthers | waits}, weight: 8, run: func(ctx context.Context, t *turn) error {
		lines, err := t.value(ctx, `SELECT count(*)::text FROM public.line WHERE book = $1`, t.book)
		if err != nil {
			return err
		}
		return t.exec(ctx, insertLine, t.row("read", lines)...)
	}},
	{part: part{name: "update", has: waits}, weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `UPDATE public.line SET note = note || '+' WHERE book = $1 AND message = $2`, t.book, t.msg.UUID)
	}},
	{part: part{name: "copy", has: waits | needsPgx}, weight: 4, run: func(ctx context.Context, t *turn) error {
		_, err := t.pgx.CopyFrom(ctx, pgx.Identifier{"public", "line"}, lineColumns, pgx.CopyFromRows([][]any{t.row("copy", 1), t.row("copy", 2)}))
		return err
	}},
	{part: part{name: "send-batch", has: waits | needsPgx}, weight: 4, run: func(ctx context.Context, t *turn) error {
		var batch pgx.Batch
		batch.Queue(insertLine, t.row("send-batch", 1)...)
		batch.Queue(insertLine, t.row("send-batch", 2)...)
		return t.pgx.SendBatch(ctx, &batch).Close()
	}},
	{part: part{name: "read-nothing", has: waits}, weight: 2, run: func(ctx context.Context, t *turn) error {
		if _, err := t.value(ctx, `SELECT note FROM public.line WHERE book = $1`, "none"); !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		return nil
	}},
	{part: part{name: "take-seat", has: meetsOthers | waits}, weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, takeSeat, t.book, t.tenant()) // a unique violation from the tenant's second message on
	}},
	{part: part{name: "bad-statement", has: waits}, weight: 2, rarely: true, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT 1 / $1::int`, 0)
	}},
	{part: part{name: "bad-argument", has: waits}, weight: 4, rarely: true, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT $1::int`, int64(1)<<40)
	}},
	{part: part{name: "late-savepoint"}, weight: 3, run: func(ctx context.Context, t *turn) error {
		_, err := t.inSavepoint(expired(ctx), func(context.Context) error { return nil })
		return t.ignore(err)
	}},
	{part: part{name: "interrupted-query"}, weight: 1, rarely: true, erratic: true, run: func(ctx context.Context, t *turn) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		return t.ignore(t.exec(ctx, `SELECT pg_sleep(0.1)`))
	}},
	{part: part{name: "open-rows"}, weight: 1, rarely: true, erratic: true, run: func(ctx context.Context, t *turn) error {
		rows, err := t.query(ctx, `SELECT generate_series(1, 3)`)
		if err == nil {
			rows.Next()
		}
		return err
	}},

	// Queue.
	{part: part{name: "queue"}, weight: 14, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, insertLine, t.row("queue", string(t.msg.Payload))...)
	}},
	{part: part{name: "queue-seat", has: meetsOthers}, weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, takeSeat, t.book, t.tenant())
	}},
	{part: part{name: "queue-bad-argument"}, weight: 1, rarely: true, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, `SELECT $1::int`, int64(1)<<40)
	}},
	{part: part{name: "queue-slow", needs: "short-end-timeout"}, weight: 1, rarely: true, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, `SELECT pg_sleep($1)`, t.slow.Seconds())
	}},
	{part: part{name: "queue-reused-args"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, insertLine, append(t.args[:0], t.row("queue-reused-args", "")...)...)
	}},
	{part: part{name: "queue-reused-buffer"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, insertBytes, t.book, t.msg.UUID, "queue-reused-buffer", t.reused())
	}},
	{part: part{name: "queue-reused-pointer"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		t.text = t.msg.UUID
		return t.queue(ctx, insertLine, t.book, t.msg.UUID, "queue-reused-pointer", &t.text)
	}},
	{part: part{name: "queue-named-args", has: needsPgx}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, `INSERT INTO public.line VALUES (@book, @id, 'queue-named-args')`, pgx.NamedArgs{"book": t.book, "id": t.msg.UUID})
	}},

	// Messages.
	{part: part{name: "publish"}, weight: 10, run: func(ctx context.Context, t *turn) error {
		return t.publish(ctx, t.event([]byte("published")))
	}},
	{part: part{name: "publish-reused-buffer"}, weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.publish(ctx, t.event(t.reused()))
	}},
	{part: part{name: "delay-and-cancel", has: waits}, weight: 2, run: func(ctx context.Context, t *turn) error {
		canceled, err := t.takeBack(ctx)
		if t.mayFail = t.mayFail || err != nil; err != nil {
			return err
		}
		return t.exec(ctx, insertLine, t.row("delay-and-cancel", canceled)...)
	}},
	{part: part{name: "start-saga", has: waits}, weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.startSaga(ctx, t.msg.UUID)
	}},
	{part: part{name: "join-saga", has: waits | meetsOthers}, weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.startSaga(ctx, t.tenant()) // the tenant's first message starts it
	}},
	{part: part{name: "return"}, weight: 5, run: func(_ context.Context, t *turn) error {
		t.returned = append(t.returned, t.event([]byte("returned")))
		return nil
	}},
	{part: part{name: "return-nil"}, weight: 1, rarely: true, run: func(_ context.Context, t *turn) error {
		t.returned = append(t.returned, nil)
		return nil
	}},
	{part: part{name: "edit-message"}, weight: 2, run: func(ctx context.Context, t *turn) error {
		t.msg.Metadata.Set(t.book, t.msg.Metadata.Get(t.book)+"edited")
		return t.exec(ctx, insertLine, t.row("edit-message", t.msg.Metadata.Get(t.book))...)
	}},
	{part: part{name: "context-value", has: waits}, weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, insertLine, t.row("context-value", t.msg.Context().Value(tenantKey{}))...)
	}},

	// Settings.
	{part: setting("set-local", ""), weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SET LOCAL shop.tenant = '`+t.tenant()+`'`)
	}},
	{part: setting("set-config", ""), weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT set_config('shop.tenant', $1, true)`, t.tenant())
	}},
	{part: setting("set-second", ""), weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT 1; SET LOCAL shop.tenant = '`+t.tenant()+`'`)
	}},
	{part: setting("set-in-do", ""), weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `DO $$ BEGIN SET LOCAL shop.tenant = '`+t.tenant()+`'; END $$`)
	}},
	{part: setting("set-in-function", "tenant-function"), weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT public.enter_tenant($1)`, t.tenant())
	}},
	{part: setting("set-in-procedure", "tenant-procedure"), weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `CALL public.become_tenant($1)`, t.tenant())
	}},
	{part: setting("set-in-trigger", "tenant-trigger"), weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, insertLine, t.row("set-in-trigger", t.tenant())...)
	}},
	{part: setting("set-in-view", "tenant-view"), weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT * FROM public.entered`)
	}},
	{part: setting("set-in-inner-function", "outer-function"), weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT public.log_in($1)`, t.tenant())
	}},
	{part: part{name: "set-by-copy", has: leavesState | waits | needsPgx, needs: "tenant-column tenant-trigger"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		_, err := t.pgx.CopyFrom(ctx, pgx.Identifier{"public", "line"}, lineColumns, pgx.CopyFromRows([][]any{t.row("set-in-trigger", t.tenant())}))
		return err
	}},
	{part: part{name: "set-in-batch", has: leavesState | waits | needsPgx, needs: "tenant-column"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		var batch pgx.Batch
		batch.Queue(`SELECT set_config('shop.tenant', $1, true)`, t.tenant())
		return t.pgx.SendBatch(ctx, &batch).Close()
	}},
	{part: part{name: "set-prepared", has: leavesState | waits | needsPgx | needsSession, needs: "tenant-column"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		if _, err := t.pgx.Prepare(ctx, "log_in", `SELECT set_config('shop.tenant', $1, true)`); err != nil {
			return err
		}
		return t.exec(ctx, "log_in", t.tenant())
	}},
	{part: part{name: "queue-set-config", has: leavesState, needs: "tenant-column"}, weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.queue(ctx, `SELECT set_config('shop.tenant', $1, true)`, t.tenant())
	}},
	{part: part{name: "queue-search-path", has: leavesState}, weight: 2, run: func(ctx context.Context, t *turn) error {
		if err := t.queue(ctx, `SELECT set_config('search_path', $1, true)`, "tenant"); err != nil {
			return err
		}
		return t.queue(ctx, `INSERT INTO ledger VALUES ($1, $2, $3, $4)`, t.row("queue-search-path", "")...)
	}},

	// The end of writing. It is rare, since any later write fails the message.
	{part: part{name: "read-only", has: needsMessage | leavesState | waits}, weight: 3, rarely: true, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, []string{`SET TRANSACTION READ ONLY`, `SET LOCAL transaction_read_only = on`}[t.number()%2])
	}},
	{part: part{name: "read-only-unseen", has: needsMessage | leavesState | waits}, weight: 2, rarely: true, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT set_config($1, 'on', true)`, "transaction_read_only")
	}},

	// Roles.
	{part: part{name: "set-local-role", has: leavesState | waits}, weight: 4, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SET LOCAL ROLE `+t.role)
	}},
	{part: part{name: "set-role", has: leavesState | waits}, weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SET ROLE `+t.role)
	}},
	{part: part{name: "role-in-function", has: leavesState | waits, needs: "role-function"}, weight: 2, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT public.enter($1, $2)`, t.role, t.number()%2 == 0) // for the transaction or the session
	}},

	// Temporary tables, cursors and deferred checks.
	{part: part{name: "stage", has: leavesState | waits, needs: "staging-table"}, weight: 2, run: func(ctx context.Context, t *turn) error {
		if err := t.exec(ctx, `INSERT INTO staging VALUES ($1, $2, $3, $4)`, t.row("stage", "")...); err != nil {
			return err
		}
		return t.exec(ctx, `INSERT INTO public.line (book, message, step, note) SELECT * FROM staging`)
	}},
	{part: part{name: "temporary-table", has: leavesState | waits}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `CREATE TEMP TABLE scratch (n int) ON COMMIT DROP`)
	}},
	{part: part{name: "table-in-function", has: leavesState | waits, needs: "scratch-function"}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SELECT public.begin_import()`)
	}},
	{part: part{name: "cursor", has: leavesState | waits}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `DECLARE pages CURSOR FOR SELECT 1`)
	}},
	{part: part{name: "pay", has: meetsOthers | leavesState | waits, needs: "deferred-check"}, weight: 3, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, insertLine, t.row("pay", []int{900, 10, -500}[t.number()%3])...)
	}},
	{part: part{name: "refer-to-next", has: meetsOthers | leavesState | waits, needs: "deferred-key"}, weight: 2, run: func(ctx context.Context, t *turn) error {
		// An even number refers to the next message, and an odd one to itself.
		return t.exec(ctx, `INSERT INTO public.link VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, t.book, t.number(), t.number()|1)
	}},
	{part: part{name: "check-now", has: leavesState | waits}, weight: 1, run: func(ctx context.Context, t *turn) error {
		return t.exec(ctx, `SET CONSTRAINTS ALL IMMEDIATE`)
	}},

	// Ends.
	{part: part{name: "fail", has: ends}, weight: 2, rarely: true, run: func(context.Context, *turn) error {
		return errHandler
	}},
	{part: part{name: "fail-until-mended", has: ends}, weight: 3, rarely: true, run: func(_ context.Context, t *turn) error {
		if !t.mended {
			return dedup.Permanent(errHandler)
		}
		return nil
	}},
	{part: part{name: "fail-once", has: ends}, weight: 5, rarely: true, run: func(_ context.Context, t *turn) error {
		if t.stumbles() {
			return []error{errHandler, dedup.NotNow(errHandler), dedup.RetryAfter(errHandler, time.Millisecond)}[t.number()%3]
		}
		return nil
	}},
	{part: part{name: "panic", has: ends}, weight: 2, rarely: true, run: func(context.Context, *turn) error {
		panic(errHandler)
	}},
	{part: part{name: "panic-once", has: ends}, weight: 1, rarely: true, run: func(_ context.Context, t *turn) error {
		if t.stumbles() {
			panic(errHandler)
		}
		return nil
	}},
	{part: part{name: "own-deadline", has: ends}, weight: 1, rarely: true, run: func(ctx context.Context, _ *turn) error {
		return expired(ctx).Err()
	}},
	{part: part{name: "own-cancel", has: ends}, weight: 1, rarely: true, run: func(ctx context.Context, _ *turn) error {
		ctx, cancel := context.WithCancel(ctx)
		cancel() // as an errgroup does when Wait returns
		return ctx.Err()
	}},
	{part: part{name: "hang", has: needsMessage | ends, needs: "deadline-outside"}, weight: 1, rarely: true, run: func(ctx context.Context, t *turn) error {
		ctx = passDeadline(ctx, t.msg)
		<-ctx.Done()
		return ctx.Err()
	}},
	{part: part{name: "ack", has: ends | acksEarly | answersBroker}, weight: 2, rarely: true, run: func(_ context.Context, t *turn) error {
		t.msg.Ack()
		return errReturn
	}},
	{part: part{name: "nack-once", has: ends | answersBroker}, weight: 3, rarely: true, run: func(_ context.Context, t *turn) error {
		if t.stumbles() {
			t.msg.Nack()
			return errReturn
		}
		return nil
	}},
}

// setting is a step that sets the tenant, which a column's default then reads.
func setting(name, needs string) part {
	return part{name: name, has: leavesState | waits, needs: "tenant-column " + needs}
}
