package main

import (
	"context"
	"database/sql"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// option is a choice of the wiring, an addition to the schema, or a fault.
type option struct {
	part
	percent  int    // of the programs that draw it for its own sake
	up, down string // statements that add it to the schema and remove it
	wire     func(w *wiring)
}

func (o *option) likelihood() int { return o.percent }

// wiring is what the options of a program add up to.
type wiring struct {
	form
	formName    string
	sql, pooler bool
	joined      bool // its statements go through the handle of Joined
	direct      bool // it has new connections to the server itself
	mode        pgx.QueryExecMode
	connections int32
	// onConnect and onAcquire are hooks of the pool.
	onConnect, onAcquire func(ctx context.Context, conn *pgx.Conn) error
	store                postgres.Config
	consumer             consumer.Config
	owners               bool // each owner has keys and entities of its own
	lockKeys             bool
	batch                int
	slow                 time.Duration

	decorate        func(msg *message.Message)
	outside, inside []message.HandlerMiddleware
	// own is the program's own middleware, wherever it stands. The reference runs it too.
	own []message.HandlerMiddleware
	// mayFail means that any message may become a dead letter instead of taking effect.
	mayFail bool
	// reveal makes the outbox messages of a topic readable by SQL.
	reveal func(ctx context.Context, b *bed, topic string) error

	faulting
	flowing
}

// flowing is how messages pass each other; see flow.go.
type flowing struct {
	lanes      int
	manyKeys   bool // only the messages of one number keep their order
	unordered  bool // the setting of a service
	deferAfter time.Duration
	// disordered is nil unless messages can be stale.
	disordered func(msg *message.Message) (entity string, version int64, err error)
	// These are nil without their option. idle reports whether no message waits outside the broker.
	subscribing func(config *sqlqueue.Config)
	defers      func(s *service, group string, sub message.Subscriber) message.Subscriber
	idle        func(ctx context.Context, b *bed) (bool, error)
}

// maxAttempts leaves room for a passing error, its retry in the process, and a fault.
const maxAttempts = 4

func (p program) wiring() *wiring {
	w := &wiring{form: form{routes: billing, add: addMiddleware}, mode: pgx.QueryExecModeCacheStatement, connections: 4, batch: 1}
	w.reveal = func(context.Context, *bed, string) error { return nil }
	w.consumer = consumer.Config{
		Key: consumer.Metadata("order_id"), MaxAttempts: maxAttempts, NackDelay: -1, StoreRetries: -1, HandlerTimeout: patience,
	}
	for _, one := range p.options {
		if one.wire != nil {
			one.wire(w)
		}
	}
	return w
}

// options are in the order of their middleware, outermost first.
var options = []*option{
	// The database.
	{part: part{name: "database-sql", excludes: needsPgx}, percent: 30, wire: func(w *wiring) { w.sql = true }},
	{part: part{name: "joined", needs: "database-sql"}, percent: 15, wire: func(w *wiring) { w.joined = true }},
	{part: part{name: "pgbouncer", excludes: needsSession}, percent: 10, wire: func(w *wiring) { w.pooler, w.mode = true, pgx.QueryExecModeExec }},
	{part: part{name: "new-sessions"}, percent: 10, wire: func(w *wiring) { w.direct = true }},
	{part: only(isMode, "exec-mode"), percent: 10, wire: func(w *wiring) { w.mode = pgx.QueryExecModeExec }},
	{part: only(isMode, "simple-protocol"), percent: 10, wire: func(w *wiring) { w.mode = pgx.QueryExecModeSimpleProtocol }},
	{part: only(isMode, "cache-describe"), percent: 10, wire: func(w *wiring) { w.mode = pgx.QueryExecModeCacheDescribe }},
	{part: part{name: "describe-exec", has: isMode | needsSession, excludes: isMode}, percent: 5, wire: func(w *wiring) { w.mode = pgx.QueryExecModeDescribeExec }},
	{part: only(isPoolSize, "one-connection"), percent: 25, wire: func(w *wiring) { w.connections = 1 }},
	{part: only(isPoolSize, "two-connections"), percent: 20, wire: func(w *wiring) { w.connections = 2 }},
	{part: part{name: "short-end-timeout", has: disturbs, excludes: acksEarly}, wire: func(w *wiring) {
		w.store.EndTimeout, w.slow = 200*time.Millisecond, 400*time.Millisecond
	}},
	{part: part{name: "staging-table", has: leavesState | needsSession}, percent: 2, wire: func(w *wiring) {
		w.onConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `CREATE TEMP TABLE staging (book text, message text, step text, note text) ON COMMIT DELETE ROWS; GRANT ALL ON staging TO PUBLIC`)
			return err
		}
	}},
	{part: part{name: "tenant-hook", has: leavesState | needsSession | needsPgx, needs: "tenant-column tenant-outside"}, percent: 6, wire: func(w *wiring) {
		w.onAcquire = func(ctx context.Context, conn *pgx.Conn) error {
			tenant, _ := ctx.Value(tenantKey{}).(string)
			_, err := conn.Exec(ctx, `SELECT set_config('shop.tenant', $1, false)`, tenant)
			return err
		}
	}},

	// The consumer.
	{part: only(isBatch, "batch"), percent: 80, wire: func(w *wiring) { w.batch = 100 }},
	{part: only(isBatch, "batch-of-two"), percent: 15, wire: func(w *wiring) { w.batch = 2 }},
	{part: only(isFingerprint, "no-fingerprint"), percent: 20, wire: func(w *wiring) { w.consumer.NoFingerprint = true }},
	{part: only(isFingerprint, "fingerprint"), percent: 40, wire: func(w *wiring) {
		w.consumer.Fingerprint, _ = consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "amount"}}})
	}},
	{part: part{name: "owners"}, percent: 40, wire: func(w *wiring) {
		w.owners, w.consumer.Key = true, consumer.InScope(consumer.Metadata("owner"), w.consumer.Key)
	}},
	{part: only(isLevel, "serializable"), percent: 15, wire: func(w *wiring) { w.consumer.Isolation = sql.LevelSerializable }},
	{part: only(isLevel, "repeatable-read"), percent: 8, wire: func(w *wiring) { w.consumer.Isolation = sql.LevelRepeatableRead }},
	{part: part{name: "store-retries"}, percent: 10, wire: func(w *wiring) { w.consumer.StoreRetries = 1 }},
	{part: part{name: "wait"}, percent: 5, wire: func(w *wiring) { w.consumer.Wait = time.Second }},
	{part: part{name: "tracer"}, percent: 5, wire: func(w *wiring) { w.consumer.Tracer = noop.NewTracerProvider().Tracer("shop") }},
	{part: part{name: "lock-keys"}, percent: 10, wire: func(w *wiring) { w.lockKeys = true }},
	{part: part{name: "passes-through", excludes: readsMessages}, percent: 50, wire: func(w *wiring) { w.promise("OuterCodePassesThrough") }},
	{part: part{name: "leaves-no-state", excludes: leavesState}, percent: 60, wire: func(w *wiring) { w.promise("HandlerLeavesNoState") }},

	// Outside the consumer.
	{part: part{name: "lower-case-decorator", has: readsMessages}, percent: 5, wire: func(w *wiring) {
		w.decorate = func(msg *message.Message) {
			if key := msg.Metadata.Get("order_id"); key != "" {
				msg.Metadata.Set("order_id", strings.ToLower(key))
			}
		}
	}},
	{part: part{name: "instant-ack", has: acksEarly | readsMessages}, percent: 2, wire: func(w *wiring) {
		w.outside, w.mayFail = append(w.outside, middleware.InstantAck), true
	}},
	{part: part{name: "poison-queue", has: isOutside}, percent: 4, wire: outside(idlePoisonQueue())},
	{part: part{name: "retry", has: isOutside}, percent: 10, wire: outside(middleware.Retry{MaxRetries: 1, InitialInterval: time.Millisecond, ResetContextOnRetry: true}.Middleware)},
	{part: part{name: "recoverer-outside", has: isOutside}, percent: 15, wire: outside(middleware.Recoverer)},
	{part: part{name: "correlation-outside", has: isOutside}, percent: 8, wire: outside(middleware.CorrelationID)},
	{part: part{name: "timeout-outside", has: isOutside}, percent: 8, wire: outside(middleware.Timeout(time.Hour))},
	{part: part{name: "deadline-outside", has: isOutside}, percent: 2, wire: func(w *wiring) {
		w.outside, w.consumer.ShutdownGrace = append(w.outside, withDeadline), 10*time.Millisecond
	}},
	// Outside of Timeout, its second call would always get the context that Timeout has cancelled.
	{part: part{name: "duplicator", has: isOutside}, percent: 3, wire: outside(middleware.Duplicator)},
	{part: part{name: "filter", has: readsMessages}, percent: 4, wire: func(w *wiring) {
		w.outside, w.own = append(w.outside, filter), append(w.own, filter)
	}},
	{part: part{name: "tenant-outside", has: readsMessages}, percent: 4, wire: func(w *wiring) {
		w.outside, w.own = append(w.outside, withTenant), append(w.own, withTenant)
	}},
	{part: part{name: "copy-outside", has: readsMessages}, percent: 3, wire: outside(func(next message.HandlerFunc) message.HandlerFunc {
		return func(msg *message.Message) ([]*message.Message, error) { return next(msg.CopyWithContext()) }
	})},

	// Inside it.
	{part: part{name: "tenant-inside", has: isInside}, percent: 10, wire: func(w *wiring) {
		w.inside, w.own = append(w.inside, withTenant), append(w.own, withTenant)
	}},
	{part: part{name: "correlation-inside", has: isInside}, percent: 10, wire: inside(middleware.CorrelationID)},
	{part: part{name: "timeout-inside", has: isInside}, percent: 10, wire: inside(middleware.Timeout(time.Hour))},
	{part: part{name: "recoverer-inside", has: isInside}, percent: 30, wire: inside(middleware.Recoverer)},
}

// only is an option of a group of which a program has one at most.
func only(group trait, name string) part { return part{name: name, has: group, excludes: group} }

func outside(m message.HandlerMiddleware) func(*wiring) {
	return func(w *wiring) { w.outside = append(w.outside, m) }
}

func inside(m message.HandlerMiddleware) func(*wiring) {
	return func(w *wiring) { w.inside = append(w.inside, m) }
}

// promise sets a field of consumer.Config by its name, so that the test also compiles with releases that lack it.
func (w *wiring) promise(name string) {
	if field := reflect.ValueOf(&w.consumer).Elem().FieldByName(name); field.IsValid() {
		field.SetBool(true)
	}
}

type nowhere struct{}

func (nowhere) Publish(string, ...*message.Message) error { return nil }
func (nowhere) Close() error                              { return nil }

func filter(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		if strings.Contains(msg.Metadata.Get("marks"), unwanted) {
			return nil, nil
		}
		return next(msg)
	}
}

type tenantKey struct{}

func withTenant(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		msg.SetContext(context.WithValue(msg.Context(), tenantKey{}, msg.Metadata.Get("tenant")))
		return next(msg)
	}
}

// withDeadline is middleware.Timeout with a deadline that passes when a handler hangs, and never for a handler that
// is merely slow on a busy machine.
func withDeadline(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		parent := msg.Context()
		ctx := &deadline{Context: parent, done: make(chan struct{})}
		defer context.AfterFunc(parent, func() { ctx.end(parent.Err()) })()
		defer ctx.end(context.Canceled)
		msg.SetContext(ctx)
		defer msg.SetContext(parent)
		return next(msg)
	}
}

type deadline struct {
	context.Context //nolint:containedctx // it is a context
	once            sync.Once
	done            chan struct{}
	err             error // set before done is closed
}

type deadlineKey struct{}

func (d *deadline) end(err error) { d.once.Do(func() { d.err = err; close(d.done) }) }

func (d *deadline) Done() <-chan struct{} { return d.done }

func (d *deadline) Err() error {
	if closed(d.done) {
		return d.err
	}
	return nil
}

func (d *deadline) Value(key any) any {
	if key == (deadlineKey{}) {
		return d
	}
	return d.Context.Value(key)
}

// passDeadline lets the deadline of withDeadline pass. The reference has none, and gets a context that has expired.
func passDeadline(ctx context.Context, msg *message.Message) context.Context {
	d, has := msg.Context().Value(deadlineKey{}).(*deadline)
	if !has {
		return expired(ctx)
	}
	d.end(context.DeadlineExceeded)
	return ctx
}

func closed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// idlePoisonQueue takes no message, since it would take them at their first error.
func idlePoisonQueue() message.HandlerMiddleware {
	poison, _ := middleware.PoisonQueueWithFilter(nowhere{}, "poison", func(error) bool { return false }) // it has a topic
	return poison
}
