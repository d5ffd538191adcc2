package httpguard

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// observe runs next regardless of the record, and does not buffer its response.
func (g *Guard) observe(w http.ResponseWriter, r *http.Request, next http.Handler) {
	request, refused := g.glance(r)
	if refused != nil { // the handler may still call consumer.Settle
		g.wouldRefuse(r, refused.Code)
		request = consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: rand.Text()}}
	}
	// The settlement needs the context after the handler, however long that takes.
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	ctx, reuse := g.holdReuse(ctx)
	waiting := time.AfterFunc(storeTimeout, cancel)
	seen := &observed{ResponseWriter: w, request: r}
	ran := false
	var failure error
	_, err := g.leased.Do(ctx, request, func(ctx context.Context) (store.Answer, error) {
		if ran = waiting.Stop(); !ran {
			return store.Answer{}, store.ErrUnavailable
		}
		if reuse != nil && reuse.Verdict == dedup.KeyReused {
			if follows, _ := g.wasSentOn(r, request.Key); !follows { // in doubt it is reported
				g.tellReuse(r.Context(), reuse)
			}
		}
		g.watch(seen, r.WithContext(withValues{r.Context(), context.WithoutCancel(ctx)}), next)
		failure = g.meaning(cmp.Or(seen.code, http.StatusOK))
		if resends(seen.code) { // for wasSentOn
			return store.Answer{Code: seen.code}, failure
		}
		return store.Answer{}, failure
	})
	if !ran {
		next.ServeHTTP(w, r)
		return
	}
	if seen.code == 0 {
		g.wouldRefuse(r, codeNoAnswer)
	}
	if seen.code == http.StatusSwitchingProtocols {
		g.wouldRefuse(r, "hijack")
	}
	if err != nil && failure == nil {
		abort(w, r) // the settlement failed
	}
}

// glance is read for Observe. A body is left to the handler, and not compared, if its client may be waiting for an
// answer before it sends the rest.
func (g *Guard) glance(r *http.Request) (consumer.Request, *problem) {
	if r.ContentLength >= 0 && r.ContentLength <= g.config.MaxBodyBytes && !expects(r) {
		request, refused := g.read(r)
		return request.Request, refused
	}
	key, refused := g.keyOf(r)
	if refused == nil && r.ContentLength > g.config.MaxBodyBytes {
		refused = tooLarge()
	}
	return consumer.Request{Key: key}, refused
}

// watch runs the handler, and reports a body of unknown length that has turned out too large.
func (g *Guard) watch(seen *observed, inner *http.Request, next http.Handler) {
	r := seen.request
	if r.ContentLength >= 0 || r.Body == nil {
		call(next, seen.writer(), inner, r)
		return
	}
	body := &counted{ReadCloser: r.Body, inner: inner, outer: r}
	inner.Body = body
	call(next, seen.writer(), inner, r)
	if body.bytes.Load() > g.config.MaxBodyBytes {
		g.wouldRefuse(r, tooLarge().Code)
	}
}

func (g *Guard) wouldRefuse(r *http.Request, code string) {
	g.tally.Log(r.Context(), g.config.Logger, slog.LevelInfo, code, "request would be refused", "guard", g.config.Name, "code", code)
	g.tell(r.Context(), Answered{How: code, Observed: true})
}

// counted is a body of unknown length that the handler reads from the connection.
type counted struct {
	io.ReadCloser
	inner, outer *http.Request
	bytes        atomic.Int64
}

func (c *counted) Read(into []byte) (int, error) {
	n, err := c.ReadCloser.Read(into)
	c.bytes.Add(int64(n))
	if err == io.EOF && c.inner.Trailer == nil && c.outer.Trailer != nil {
		c.inner.Trailer = c.outer.Trailer // the server gives undeclared trailers only to its own request
	}
	return n, err
}

// withValues ends with one context, and has the values of another too.
type withValues struct {
	context.Context                 //nolint:containedctx // it is a context
	values          context.Context //nolint:containedctx // a part of it
}

func (c withValues) Value(key any) any {
	if value := c.values.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}
