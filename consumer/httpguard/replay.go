package httpguard

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
)

// ReplayedHeader is set to "true" on a response that is replayed from an earlier request.
const ReplayedHeader = "Idempotent-Replayed"

// replay writes the stored response, or returns a problem if err means that there is none.
func (g *Guard) replay(w http.ResponseWriter, answer store.Answer, err error) *problem {
	status := http.StatusOK
	if errors.Is(err, consumer.ErrFailedBefore) {
		status = http.StatusConflict
	} else if err != nil {
		return g.problemOf(err)
	}
	header := w.Header()
	header.Set(ReplayedHeader, "true")
	if answer.Code == 0 || answer.Omitted != "" { // an operator may resolve a record without a status
		if err != nil && answer.Code < http.StatusBadRequest { // only its body said that it had failed
			answer.Code = 0
		}
		notKept(cmp.Or(answer.Code, status)).write(w)
		return nil
	}
	maps.Insert(header, storable(answer.Header, g.omitted)) // it may have been stored under other rules
	writeHeader(w, answer.Code)
	_, _ = w.Write(answer.Body) // a client that has gone will ask again
	return nil
}

// Lookup is an HTTP handler that replays the stored response for the key in [Config.Header], and never runs the
// guarded handler. Clients use it to learn a request's outcome without resending it. It responds with 404 if the
// key is unused, or was used only by other scopes. After a 307 or 308 it replays the response to the request that
// followed, if there was one.
func (g *Guard) Lookup(w http.ResponseWriter, r *http.Request) {
	key, refused := g.keyOf(r)
	if refused == nil {
		ctx, cancel := context.WithTimeout(r.Context(), storeTimeout)
		defer cancel()
		reply, err := g.lookUp(ctx, key)
		refused = g.replay(uncached{w}, reply.Answer, err)
	}
	if refused != nil {
		refused.write(w)
	}
}

// uncached forbids caching, since these GET responses belong to one user.
type uncached struct{ http.ResponseWriter }

func (u uncached) WriteHeader(code int) {
	u.Header().Set("Cache-Control", "no-store")
	u.ResponseWriter.WriteHeader(code)
}
