package httpguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"reflect"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// NewTransactional returns a Guard for handlers that only write to the store's database. The context of a request has a
// transaction, as that of a message has; on Postgres, get it with postgres.TxFrom. The key, the writes, the events and the
// answer commit together. The whole answer is held in memory until then.
//
// A 5xx, a status in NoEffect, a panic or a crash rolls all back, and a retry runs the handler again. So the handler must
// call no other service that has effects. Any other 4xx is stored without the writes.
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
	config.Recovery, config.Lease = consumer.Manual(), 0
	g, err := newGuard(st, config)
	if err == nil {
		g.transact, err = engine.NewEndpoint(engine.LeasedOf(g.leased), engine.EndpointConfig{BusyHold: g.config.BusyHold, StoreTimeout: storeTimeout})
	}
	if err := errors.Join(append(wrong, err)...); err != nil {
		return nil, fmt.Errorf("new HTTP guard: %w", err)
	}
	return g, nil
}

// Handler is [Guard.Middleware] for the function of one endpoint. They differ only for a Guard from [NewTransactional]:
//
//   - After a deadlock or a write conflict, handle is called again. Middleware answers 503 instead, since a router behind
//     it may not take one request twice.
//   - A request to which the guard does not apply, such as a GET, gets a transaction too.
//
// The guard sees a conflict in the handler's own statements on pgx, and on MongoDB if the store has a Guard. On
// database/sql it sees only deadlocks, in the server's statistics (track_counts). That adds three round trips to a 4xx
// or 5xx. The handler's status counts for other errors there, such as a lock_timeout, and after the handler's own
// Rollback.
func (g *Guard) Handler(handle http.HandlerFunc) http.Handler {
	if g.transact == nil {
		return g.Middleware(handle)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.answer(w, r, repeatable(handle)) })
}

// repeatable is a handler that may be called again for one request.
type repeatable http.HandlerFunc

func (f repeatable) ServeHTTP(w http.ResponseWriter, r *http.Request) { f(w, r) }

// serveInTransaction is serve for a transactional guard.
func (g *Guard) serveInTransaction(w http.ResponseWriter, r *http.Request, next http.Handler) (how string, refused *problem) {
	var request intent
	if g.config.Applies(r) && !g.mayLackKey(r) {
		request, refused = g.read(r)
	} else {
		_, refused = g.readBody(r) // a slow client must not hold a connection
	}
	if refused != nil {
		return "", refused
	}
	_, request.repeatable = next.(repeatable)
	var made *recording
	form, postForm := r.Form, r.PostForm
	reply, err := g.follow(r, request, func(ctx context.Context) (store.Answer, error) {
		if made != nil { // the last run has left its forms in r
			removeUploads(r)
			r.Form, r.PostForm, r.MultipartForm = form, postForm, nil
		}
		inner := r.WithContext(ctx)
		if body, has := r.Body.(*unread); has && request.repeatable {
			inner.Body, inner.Header = &unread{ReadCloser: http.NoBody, read: body.read}, r.Header.Clone()
		}
		made = newRecording(w, inner, math.MaxInt)
		made.whole = true
		return g.record(made, next, r)
	})
	switch {
	case reply.Verdict == dedup.Proceed && made.stopped():
		return "", g.problemOf(engine.ErrRolledBack)
	case reply.Verdict == dedup.Proceed:
		made.send()
		return AnsweredNew, nil
	case reply.Verdict == "" && made != nil && !errors.Is(err, store.ErrConflict):
		g.tally.Log(r.Context(), g.config.Logger, slog.LevelError, "commit", "request was handled, but its transaction has failed",
			"guard", g.config.Name, "cause", mask.Pattern(err.Error()))
	}
	return AnsweredReplay, g.replay(w, reply.Answer, err)
}
