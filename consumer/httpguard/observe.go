package httpguard

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// observe runs next regardless of the record, and does not buffer its response.
func (g *Guard) observe(w http.ResponseWriter, r *http.Request, next http.Handler) {
	request, refused := g.read(r)
	if refused != nil { // the handler may still call consumer.Settle
		g.wouldRefuse(r, refused.Code)
		request.Request = consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: rand.Text()}}
	}
	// The settlement needs the context after the handler, however long that takes.
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	waiting := time.AfterFunc(storeTimeout, cancel)
	seen := &observed{ResponseWriter: w}
	ran := false
	_, err := g.leased.Do(ctx, request.Request, func(ctx context.Context) (store.Answer, error) {
		if ran = waiting.Stop(); !ran {
			return store.Answer{}, store.ErrUnavailable
		}
		next.ServeHTTP(seen, r.WithContext(ctx))
		return store.Answer{}, g.meaning(seen.code)
	})
	switch {
	case !ran:
		next.ServeHTTP(w, r)
	case seen.code == 0:
		g.wouldRefuse(r, codeNoAnswer)
	case err != nil && g.meaning(seen.code) == nil:
		panic(http.ErrAbortHandler) // the settlement failed, so the client must not see a complete response
	}
}

func (g *Guard) wouldRefuse(r *http.Request, code string) {
	g.tally.Log(r.Context(), g.config.Logger, slog.LevelInfo, code, "request would be refused", "guard", g.config.Name, "code", code)
	g.tell(r.Context(), Answered{How: code, Observed: true})
}

// observed notes the status of an answer.
type observed struct {
	http.ResponseWriter
	code int
}

func (o *observed) WriteHeader(code int) {
	if o.code == 0 && code >= 200 {
		o.code = code
	}
	o.ResponseWriter.WriteHeader(code)
}

func (o *observed) Write(part []byte) (int, error) {
	if o.code == 0 {
		o.code = http.StatusOK
	}
	return o.ResponseWriter.Write(part)
}

// Flush implements [http.Flusher]. Unwrap is for [http.ResponseController].
func (o *observed) Flush() { _ = http.NewResponseController(o.ResponseWriter).Flush() }

func (o *observed) Unwrap() http.ResponseWriter { return o.ResponseWriter }
