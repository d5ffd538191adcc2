package httpguard

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/url"
	"reflect"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// NewTransactional returns a Guard for handlers that only write to the store's database. The context of a request has a
// transaction, as that of a message has; on Postgres, get it with postgres.TxFrom. The key, the writes, the events and the
// answer commit together. The whole answer is held in memory until then.
//
// A 5xx, a status in NoEffect, a panic or a crash rolls all back, and a retry runs the handler again. So the handler must
// call no other service that has effects. Any other 4xx is stored without the writes. A failure that follows a success also rolls
// back: a second status, a body that is cut short, or an error of gRPC; see [Fail]. After a conflict the handler runs again.
//
// If a statement of the handler has met passing trouble, such as a timeout, its 4xx becomes a 503. The guard sees that with the
// driver of pgx, and on MongoDB if the store has a Guard. With lib/pq it sees only deadlocks, in the server's statistics
// (track_counts). So there, a 4xx after any failed statement is sent, and not stored.
//
// Its keys are those of a Guard from [New] with the same Name, so an endpoint can change from one kind to the other. Recovery
// and Lease must not be set, and Mode must not be Observe. If st lacks the role [store.Answering], the error wraps
// [errors.ErrUnsupported].
func NewTransactional(st consumer.LeasedStore, config Config) (*Guard, error) {
	var wrong []error
	if !reflect.ValueOf(config.Recovery).IsZero() || config.Lease != 0 {
		wrong = append(wrong, errors.New("Recovery, Lease: a transactional endpoint has neither; if its handler calls other services, use a leased guard"))
	}
	if config.Mode == dedup.Observe {
		wrong = append(wrong, errors.New("Mode: a transactional endpoint can't observe; until all clients send keys, set Optional"))
	}
	level := config.Isolation
	config.Recovery, config.Lease, config.Isolation = consumer.Manual(), 0, sql.LevelDefault // for the consumer of its records
	g, err := newGuard(st, config)
	if err == nil {
		g.transact, err = engine.NewEndpoint(engine.LeasedOf(g.leased), engine.EndpointConfig{BusyHold: g.config.BusyHold, StoreTimeout: storeTimeout, Isolation: level})
	}
	if err := errors.Join(append(wrong, err)...); err != nil {
		return nil, fmt.Errorf("new HTTP guard: %w", err)
	}
	return g, nil
}

// Handler is [Guard.Middleware] for the function of one endpoint. They differ only for a Guard from [NewTransactional]: here, a request
// to which the guard does not apply gets a transaction too. On pgx, that takes no connection until its first statement.
//
// The handler of such a GET may flush its answer, and take over the connection. Its context then ends with the client. It also ends with
// HandlerTimeout, unless the transaction is on pgx and unused.
func (g *Guard) Handler(handle http.HandlerFunc) http.Handler {
	if g.transact == nil {
		return g.Middleware(handle)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.answer(w, r, handle) })
}

// serveInTransaction is serve for a transactional guard.
func (g *Guard) serveInTransaction(w http.ResponseWriter, r *http.Request, next http.Handler) (how string, refused *problem) {
	var request intent
	applies := g.config.Applies(r)
	switch {
	case !applies:
		refused = g.admitUnguarded(r)
	case g.mayLackKey(r):
		refused = g.admitKeyless(r)
	default:
		request, refused = g.read(r)
	}
	if refused == nil && request.Key == (dedup.Key{}) {
		_, refused = g.readBody(r) // a slow client must not hold a connection
	}
	if refused != nil {
		return "", refused
	}
	all := &runs{guard: g, next: next, w: w, r: r, first: *r, streams: !applies && onlyReads(r)}
	returned := false
	defer func() {
		if !returned && all.last != nil && all.last.begun { // the handler has panicked
			cut(w)
		}
	}()
	reply, err := g.follow(r, request, all.run)
	returned = true
	made := all.last
	switch {
	case made == nil:
	case made.hijacked && reply.Verdict == "" && err != nil:
		g.logRollback(r, err)
		return AnsweredNew, nil
	case made.hijacked, reply.Verdict == dedup.Proceed && !made.stopped() && !all.astray:
		made.send()
		return AnsweredNew, nil
	case reply.Verdict == dedup.Proceed && all.astray:
		return "", g.problemOf(store.ErrConflict)
	case reply.Verdict == dedup.Proceed:
		err = fmt.Errorf("%w: %w", engine.ErrRolledBack, errStopped)
		fallthrough
	case reply.Verdict == "" && !errors.Is(err, store.ErrConflict):
		g.logRollback(r, err)
	}
	if made != nil && made.begun {
		abort(w, r)
	}
	return AnsweredReplay, g.replay(w, reply.Answer, err)
}

func (g *Guard) logRollback(r *http.Request, err error) {
	if r.Context().Err() != nil && errors.Is(err, errStopped) { // a stream ends with its client
		return
	}
	kind, facts := "commit", []any{"guard", g.config.Name, "cause", mask.Pattern(err.Error())}
	if errors.Is(err, conflict.ErrAtCommit) {
		kind, facts = "constraint", append(facts, "next", "to answer this yourself, run SET CONSTRAINTS ALL IMMEDIATE in the handler")
	}
	g.tally.Log(r.Context(), g.config.Logger, slog.LevelError, kind, "request was handled, but its transaction has failed", facts...)
}

// runs are those of one request's handler. After a conflict there is another, which must find the request as the first did.
type runs struct {
	guard   *Guard
	next    http.Handler
	w       http.ResponseWriter
	r       *http.Request
	first   http.Request // r before the first
	streams bool         // see [stream]

	last   *recording
	ctx    *handling
	header http.Header // of the request, as it came
	url    url.URL     // likewise
	// astray means that the last has found no handler, although an earlier one has. Its router keeps a place that can't be put back.
	astray bool
}

var errAstray = errors.New("the router has not taken the request a second time")

func (all *runs) run(ctx context.Context, tx store.Tracking) (store.Answer, error) {
	g, again := all.guard, all.last != nil
	if again && all.last.begun {
		all.last.broken = true
		return store.Answer{}, errStopped
	}
	all.rewind()
	made := newRecording(all.w, nil, math.MaxInt)
	if made.whole = true; all.streams {
		made.stream, made.limit = g.newStream(ctx, all.r, tx), g.leased.MaxAnswerBytes()
		defer made.stream.end(context.Canceled)
		ctx = made.stream
	}
	all.last, all.ctx = made, &handling{Context: ctx, of: made}
	made.request = all.first.WithContext(all.ctx)
	if body, has := all.first.Body.(*unread); has {
		made.asked, made.request.Body = body.read, &unread{ReadCloser: http.NoBody, read: body.read}
	}
	answer, meaning := g.record(made, all.next, all.r)
	if made.live && !all.streams {
		g.tally.Log(ctx, g.config.Logger, slog.LevelWarn, "flush", "a handler flushes a stream of events, which is held back until the commit",
			"guard", g.config.Name, "next", "to send events at once, use a leased guard")
	}
	if all.astray = again && (made.code == http.StatusNotFound || made.code == http.StatusMethodNotAllowed || made.silent); all.astray {
		return answer, errAstray
	}
	return answer, meaning
}

// rewind undoes what the last run has left in the request. Before the first, it notes how that is.
func (all *runs) rewind() {
	r := all.r
	if all.last == nil {
		all.header, all.url = r.Header.Clone(), *r.URL
		return
	}
	removeUploads(r)
	r.Form, r.PostForm, r.MultipartForm, *r.URL = all.first.Form, all.first.PostForm, nil, all.url
	replace(r.Header, all.header.Clone())
	all.ctx.rewind()
}
