package httpguard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

// maxRedirects is how many redirects one key can pass: as many as browsers follow.
const maxRedirects = 20

// resends reports whether a status asks the client to send the same request, and so its key, elsewhere.
func resends(code int) bool {
	return code == http.StatusTemporaryRedirect || code == http.StatusPermanentRedirect
}

// keyAfter returns the key that holds the record of the request that follows key's redirect.
//
// Invariant: it never changes, or a retry would run again under a new release.
func keyAfter(key dedup.Key) dedup.Key {
	digest := sha256.Sum256([]byte(key.ID))
	return dedup.Key{Scope: key.Scope, ID: "redirected-" + hex.EncodeToString(digest[:])}
}

// follow runs a request under its key or, if that has been redirected to this request, under the key after it.
//
// Invariant: a redirect stays recorded, since its handler may have had an effect before it.
func (g *Guard) follow(r *http.Request, request intent, work engine.Run) (consumer.Reply, error) {
	ctx, reuse := g.holdReuse(r.Context())
	for passed := 0; ; passed++ {
		asked := time.Now()
		reply, err := g.do(ctx, request, work)
		if request.large && errors.Is(err, store.ErrFlooded) {
			g.floods.note(r.Context(), request.Key.Scope, asked)
		}
		if reply.Verdict == dedup.KeyReused && request.former.Declared() {
			earlier := request
			earlier.Fingerprint = request.former
			reply, err = g.do(ctx, earlier, work)
		}
		onward := false
		switch {
		case passed == maxRedirects:
		case reply.Verdict == dedup.Replay && resends(reply.Answer.Code):
			onward = hasArrived(r, reply.Answer)
		case reply.Verdict == dedup.KeyReused:
			var failed error
			onward, failed = g.wasSentOn(r, request.Key)
			err = cmp.Or(failed, err)
		}
		if !onward {
			if reply.Verdict == dedup.KeyReused && errors.Is(err, consumer.ErrKeyReused) {
				g.tellReuse(r.Context(), reuse)
			}
			return reply, err
		}
		request.Key = keyAfter(request.Key)
	}
}

// wasSentOn reports whether the request that holds key was redirected, to r or to a request that has a record.
func (g *Guard) wasSentOn(r *http.Request, key dedup.Key) (bool, error) {
	ctx, cancel := untilBegun(r.Context())
	defer cancel()
	first, err := g.leased.Lookup(ctx, key)
	if !resends(first.Answer.Code) {
		return false, unanswered(first, err)
	}
	if to := locationOf(first.Answer); to == nil || mayLeadTo(to, r) {
		return true, nil
	}
	second, err := g.leased.Lookup(ctx, keyAfter(key))
	return second.Verdict != "", unanswered(second, err)
}

// unanswered returns the error of a lookup if it is the store's, and not a statement about the key.
func unanswered(reply consumer.Reply, err error) error {
	if reply.Verdict != "" || errors.Is(err, consumer.ErrUnknownKey) {
		return nil
	}
	return err
}

// lookUp returns the result of the last request that key's redirects have led to.
func (g *Guard) lookUp(ctx context.Context, key dedup.Key) (consumer.Reply, error) {
	reply, err := g.leased.Lookup(ctx, key)
	for err == nil && resends(reply.Answer.Code) {
		key = keyAfter(key)
		next, failed := g.leased.Lookup(ctx, key)
		if errors.Is(failed, consumer.ErrUnknownKey) {
			break
		}
		reply, err = next, failed
	}
	return reply, err
}

// locationOf returns where a redirect leads, or nil if that was not stored.
func locationOf(redirect store.Answer) *url.URL {
	for name, values := range redirect.Header {
		if strings.EqualFold(name, "Location") && len(values) > 0 {
			to, _ := url.Parse(values[0]) // nil if no client can follow it
			return to
		}
	}
	return nil
}

// sentURL returns the path and the query that the client sent.
func sentURL(r *http.Request) *url.URL {
	if sent, err := url.ParseRequestURI(r.RequestURI); err == nil {
		return sent
	}
	return r.URL
}

// mayLeadTo reports whether a client that follows to could arrive with r. Of a relative path only the end is known.
func mayLeadTo(to *url.URL, r *http.Request) bool {
	sent := sentURL(r)
	if queryOf(to) != queryOf(sent) {
		return false
	}
	if to.Host != "" || strings.HasPrefix(to.Path, "/") {
		path, arrived := strings.TrimSuffix(to.Path, "/"), strings.TrimSuffix(sent.Path, "/") // a router may redirect once more
		return path == arrived || path == strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/")+arrived
	}
	return to.Path == "" || strings.HasSuffix(sent.Path, (&url.URL{Path: "/"}).ResolveReference(to).Path)
}

// hasArrived reports whether r, which equals the request that was redirected, is already where the redirect leads.
// They differ then in what is not compared, such as the scheme or the host.
func hasArrived(r *http.Request, redirect store.Answer) bool {
	to, sent := locationOf(redirect), sentURL(r)
	if to == nil {
		return false
	}
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	scheme, host := cmp.Or(r.Header.Get("X-Forwarded-Proto"), scheme), cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host)
	if !strings.EqualFold(cmp.Or(to.Scheme, scheme), scheme) || !strings.EqualFold(cmp.Or(to.Host, host), host) {
		return false
	}
	to = sent.ResolveReference(to)
	return to.Path == sent.Path && queryOf(to) == queryOf(sent)
}
