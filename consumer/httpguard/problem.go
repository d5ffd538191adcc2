package httpguard

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

// problem is the guard's own response, in the format of RFC 9457. It never reveals a key or stored data.
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Code   string `json:"code"`
	Detail string `json:"detail"`

	wait time.Duration // Retry-After; zero omits the header
}

func refuse(status int, code, detail string) *problem {
	return &problem{Title: http.StatusText(status), Status: status, Code: code, Detail: detail}
}

func (p *problem) after(wait time.Duration) *problem {
	p.wait = max(wait, time.Second)
	return p
}

func (p *problem) write(w http.ResponseWriter) {
	body := p.render(w.Header())
	w.WriteHeader(p.Status)
	_, _ = w.Write(body)
}

// render sets the problem's headers, and returns its body.
func (p *problem) render(header http.Header) []byte {
	header.Set("Content-Type", "application/problem+json")
	header.Set("Cache-Control", "no-store")
	if p.wait > 0 {
		header.Set("Retry-After", strconv.Itoa(int((p.wait+time.Second-1)/time.Second)))
	}
	body, _ := json.Marshal(p) // texts and a number: can't fail
	return append(body, '\n')
}

func notKept(status int) *problem {
	return refuse(status, "answer_not_kept", "This request is done, with this status. The rest of its answer was not kept.")
}

// comeBack is the Retry-After while the store is unavailable.
const comeBack = 5 * time.Second

// problemOf returns the problem to send when err leaves no response for the client.
func (g *Guard) problemOf(err error) *problem {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(consumer.ErrKeyReused):
		return refuse(g.config.KeyReusedStatus, "key_reused", "This key was used for another request. Use a new key for a new request.")
	case is(consumer.ErrUnresolved):
		return refuse(http.StatusConflict, "needs_reconciliation", "It is not known yet whether this request has taken effect. Don't send it with another key.")
	case atWork(err), is(dedup.ErrLeaseLost):
		return refuse(http.StatusConflict, "in_progress", "A request with this key is in progress. Its answer comes with the same key later.").after(dedup.DelayOf(err))
	case is(consumer.ErrExpired):
		return refuse(http.StatusGone, "key_expired", "This key was used so long ago that its answer is gone.")
	case is(consumer.ErrForeignKey, consumer.ErrUnknownKey):
		return refuse(http.StatusNotFound, "key_unknown", "There is nothing for this key.")
	case is(store.ErrFlooded):
		return refuse(http.StatusTooManyRequests, "too_many_keys", "Too many new keys within a minute.").after(dedup.DelayOf(err))
	case is(conflict.ErrAtCommit):
		return refuse(http.StatusConflict, "commit_refused", "The database has refused the data of this request. It has had no effect.")
	case is(engine.ErrRolledBack):
		return refuse(http.StatusInternalServerError, "rolled_back", "This request has had no effect. Send it again, with the same key.")
	case is(store.ErrConflict):
		return refuse(http.StatusServiceUnavailable, "unavailable", "Send this request again, with the same key.").after(time.Second)
	case is(store.ErrUnavailable, store.ErrUnknownOutcome, context.DeadlineExceeded, context.Canceled):
		return refuse(http.StatusServiceUnavailable, "unavailable", "Send this request again, with the same key.").after(comeBack)
	}
	return refuse(http.StatusInternalServerError, "outcome_unknown", "This request may have taken effect. Send it again, with the same key.")
}
