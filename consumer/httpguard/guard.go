package httpguard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// storeTimeout bounds how long a request waits for the store before its handler starts. During a failover, a client
// should retry rather than wait.
const storeTimeout = 5 * time.Second

// Guard makes requests take effect once per key. It is safe for concurrent use and does not need to be closed.
type Guard struct {
	config  Config
	leased  *consumer.Leased
	request dedup.Schema
	fields  dedup.Schema
	omitted map[string]bool
	floods  floods
	tally   logs.Tally
	asking  turns
	// chosen means that the program has said to which requests it applies.
	chosen bool
	// transact is nil unless it is transactional.
	transact *engine.Endpoint
}

// New returns a Guard that keeps its records in st, or an error that names every invalid field of config. Its
// handlers run under a lease, so they may call other services. For one that only writes to st, see [NewTransactional].
func New(st consumer.LeasedStore, config Config) (*Guard, error) {
	g, err := newGuard(st, config)
	if err != nil {
		return nil, fmt.Errorf("new HTTP guard: %w", err)
	}
	return g, nil
}

func newGuard(st consumer.LeasedStore, config Config) (*Guard, error) {
	chosen := config.Applies != nil
	config = config.withDefaults(st)
	leased, err := consumer.NewLeased(st, config.leased())
	if err := errors.Join(config.validate(), err); err != nil {
		return nil, err
	}
	return &Guard{
		config: config, leased: leased,
		request: newSchema(config.Pepper, requestFields...), fields: newSchema(config.Pepper, config.Fields...),
		omitted: omittedHeaders(config.OmitHeaders), floods: floods{store: st}, chosen: chosen,
	}, nil
}

// Middleware makes next take effect once per key. Handlers wrapped by the same Guard share its keys, so a key used
// with one is refused by the others. A handler must write at least a status. If it writes nothing, the guard
// responds with 500, since the handler may have left its error to a framework.
//
// Wrap a whole echo engine, since echo writes errors after its route middleware. Middleware outside the guard may
// parse a form, unless that is multipart/form-data. With compression inside the guard, a retry gets the first
// request's encoding.
//
// Trailers, interim responses, Push and the deadlines of http.ResponseController work as without the guard. The writer
// has no Unwrap, which would lead past the record. Under a lease, Flush sends text/event-stream, application/x-ndjson,
// application/jsonl and application/json-seq. It sends nothing with a Content-Length, or to HTTP/1.0.
//
// The request's context and CloseNotify report HandlerTimeout, but not a disconnect or the deadline of an outer
// http.TimeoutHandler. A stream that CloseNotify or a panic has stopped has an unknown outcome.
//
// A key can pass 20 redirects. The request that follows a 307 or 308 must have the path and query of Location, apart
// from a slash at the end. If only the redirect's status is still stored, a retry gets no Location.
func (g *Guard) Middleware(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch applies := g.config.Applies(r); {
		case !applies, g.mayLackKey(r) && g.transact == nil:
			g.pass(w, r, next, applies)
		case g.config.Mode == dedup.Observe:
			g.observe(w, r, next)
		default:
			g.answer(w, r, next)
		}
	})
}

// Format implements fmt.Formatter. It prints the name, and never the pepper.
func (g *Guard) Format(f fmt.State, _ rune) { _, _ = fmt.Fprintf(f, "HTTP guard %s", g.config.Name) }

// serve responds to the request and returns how, or returns the problem to refuse it with.
func (g *Guard) serve(w http.ResponseWriter, r *http.Request, next http.Handler) (how string, refused *problem) {
	if g.transact != nil {
		return g.serveInTransaction(w, r, next)
	}
	request, refused := g.read(r)
	if refused != nil {
		return "", refused
	}
	var made *recording
	var failure error
	returned := false
	defer func() {
		if !returned && made != nil && made.begun { // the handler has panicked
			cut(w)
		}
	}()
	reply, err := g.follow(r, request, func(ctx context.Context, _ store.Tracking) (answer store.Answer, _ error) {
		made = newRecording(w, r, g.leased.MaxAnswerBytes())
		made.request = r.WithContext(&handling{Context: ctx, of: made})
		answer, failure = g.record(made, next, r)
		return answer, failure
	})
	returned = true
	if made != nil && final(failure) && !reply.Recorded && err != nil {
		cause := mask.Pattern(err.Error())
		g.tally.Log(r.Context(), g.config.Logger, slog.LevelError, "settle", "request was handled, but its outcome is not recorded", "guard", g.config.Name, "cause", cause)
	} else if !final(failure) && !dedup.HadNoEffect(failure) {
		g.tally.Log(r.Context(), g.config.Logger, slog.LevelWarn, "failure", "a request has failed, and may have had an effect", "guard", g.config.Name, "cause", failure.Error())
	}
	switch {
	case made == nil:
		return AnsweredReplay, g.replay(w, reply.Answer, err)
	case errors.Is(failure, errStopped) && made.begun:
		abort(w, r)
	case errors.Is(failure, errStopped):
	case reply.Recorded || !final(failure):
		made.send()
		return AnsweredNew, nil
	case made.begun:
		abort(w, r)
	}
	return "", g.problemOf(err)
}

// record runs the handler, and returns its answer with what that means.
func (g *Guard) record(into *recording, next http.Handler, r *http.Request) (store.Answer, error) {
	call(next, g.writerOf(into), into.request, r)
	if into.finish(); into.stopped() {
		return into.answer(g.omitted), errStopped
	}
	answer, meaning := into.answer(g.omitted), g.meaningOf(into)
	if meaning != nil && answer.Code < http.StatusBadRequest { // without its body it would pass for a success
		return answer, meaning
	}
	return keepingHeaders(answer, g.leased.MaxAnswerBytes()), meaning
}

// intent is a request's key and fingerprint.
type intent struct {
	consumer.Request
	// former is another fingerprint by which its record may know it: that of its sorted form, or that of earlier releases.
	// Those ignored Config.Fields in a body above dedup.MaxJSONBytes.
	former dedup.Fingerprint
	// large means that its body exceeds largeBody.
	large bool
}

// read returns the request's key and fingerprint.
func (g *Guard) read(r *http.Request) (request intent, refused *problem) {
	if request.Key, refused = g.keyOf(r); refused != nil {
		return request, refused
	}
	body, refused := g.readBody(r)
	if refused != nil {
		return request, refused
	}
	if request.large = len(body) > largeBody; request.large && g.isOneTooMany(r.Context(), request.Key) {
		return request, g.problemOf(dedup.RetryAfter(store.ErrFlooded, time.Minute))
	}
	var err error
	if request.Fingerprint, err = g.fingerprint(r, body, len(body)); err != nil {
		return request, g.problemOf(err)
	}
	if len(body) > dedup.MaxJSONBytes && len(g.config.Fields) > 0 {
		if former, err := g.fingerprint(r, body, dedup.MaxJSONBytes); err == nil && !former.Equal(request.Fingerprint) {
			request.former = former
		}
	}
	if sorted := sortedForm(r, body); !bytes.Equal(sorted, body) {
		usual, err := g.fingerprint(r, sorted, len(sorted))
		if err != nil {
			return request, g.problemOf(err)
		}
		if both := engine.Respelled(request.Fingerprint, usual); g.transact != nil {
			request.Fingerprint = both
		} else { // a leased guard stores the call as it was sent, which is what its records of all releases hold
			request.former = both
		}
	}
	return request, nil
}
