package httpguard_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// at is an order that is sent to address.
func at(address string, header ...string) *http.Request {
	r := order(key, nil)
	sent := httptest.NewRequest(r.Method, address, r.Body)
	sent.Header = r.Header
	for i := 0; i < len(header); i += 2 {
		sent.Header.Set(header[i], header[i+1])
	}
	return sent
}

// sendingTo is an endpoint that has an effect, and then redirects.
func (b *bed) sendingTo(code int, location string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", location)
		b.answering(code)(w, r)
	}
}

func TestMiddleware_ARedirectAndTheRequestThatFollowsItEachRunOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, location, to string
		header             []string
	}{
		"without the slash":  {"/charges/", "/charges", "/charges", nil},
		"relative":           {"/v1/charges/", "../charges", "/v1/charges", nil},
		"another query":      {"/charges", "?b=2&a=1", "/charges?b=2&a=1", nil},
		"a longer path":      {"/charges", "/v2/charges", "/v2/charges", nil},
		"a shorter path":     {"/v1/charges", "/charges", "/charges", nil},
		"another host":       {"http://a.test/charges", "http://b.test/charges", "http://b.test/charges", nil},
		"HTTPS":              {"http://a.test/charges", "https://a.test/charges", "https://a.test/charges", nil},
		"HTTPS to the proxy": {"http://a.test/charges", "https://a.test/charges", "http://a.test/charges", []string{"X-Forwarded-Proto", "https"}},
		"a proxy's prefix":   {"/charges/", "/api/charges", "/charges", []string{"X-Forwarded-Prefix", "/api"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, code := range []int{http.StatusTemporaryRedirect, http.StatusPermanentRedirect} {
				b := setup(t, manual)
				redirect := b.send(at(c.from), b.sendingTo(code, c.location))
				replayed(t, redirect, withoutCacheControl(b.look(key, "ada")))
				placed := b.send(at(c.to, c.header...), b.charge)
				require.Equal(t, http.StatusCreated, placed.Code)
				replayed(t, redirect, b.send(at(c.from), b.charge))
				replayed(t, placed, b.send(at(c.to, c.header...), b.charge))
				replayed(t, placed, withoutCacheControl(b.look(key, "ada")))
				refused(t, b.send(at("/refunds"), b.charge), http.StatusUnprocessableEntity, "key_reused")
				b.charged(2)
			}
		})
	}
}

func TestMiddleware_ARedirectOpensItsKeyOnlyForWhereItLeads(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.send(at("/charges"), b.sendingTo(http.StatusTemporaryRedirect, "/v2/charges"))
	for _, r := range []*http.Request{at("/refunds"), at("/v2/charges?a=1"), order(key, with("text/plain", "other"))} {
		refused(t, b.send(r, b.charge), http.StatusUnprocessableEntity, "key_reused")
	}
	b.send(at("/v2/charges"), b.sendingTo(http.StatusPermanentRedirect, "/v3/charges"))
	replayed(t, b.send(at("/v3/charges"), b.charge), b.send(at("/v3/charges"), b.charge))
	b.charged(3)
}

func TestMiddleware_OtherRedirectsAreOutcomes(t *testing.T) {
	t.Parallel()
	for _, code := range []int{http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther} {
		b := setup(t, nil)
		replayed(t, b.send(at("/charges"), b.sendingTo(code, "/charges/1")), b.send(at("/charges"), b.charge))
		refused(t, b.send(at("/charges/1"), b.charge), http.StatusUnprocessableEntity, "key_reused")
		b.charged(1)
	}
}

func TestMiddleware_ARedirectWhoseLocationIsNotKeptIsFollowed(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Answers.Policy = consumer.KeepCode })
	b.send(at("/charges/"), b.sendingTo(http.StatusTemporaryRedirect, "/charges"))
	require.Equal(t, http.StatusCreated, b.send(at("/charges"), b.charge).Code)
	refused(t, b.send(at("/charges"), b.charge), http.StatusCreated, "answer_not_kept")
	refused(t, b.look(key, "ada"), http.StatusCreated, "answer_not_kept")
	b.charged(2)
}

func TestMiddleware_ARedirectToItselfEnds(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	for range 30 {
		require.Equal(t, http.StatusTemporaryRedirect, b.send(at("/charges"), b.sendingTo(http.StatusTemporaryRedirect, "/charges")).Code)
	}
	b.charged(21)
}

func TestMiddleware_TheKeyAfterARedirectNeverChanges(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.send(at("/charges/"), b.sendingTo(http.StatusTemporaryRedirect, "/charges"))
	b.send(at("/charges"), b.charge)
	require.Equal(t, "redirected-ddbfee392ac2188bf6578e4640310b280ad230af5b7c53657a3d142cb248e8f4", b.store.taken.Key.ID)
}

func TestMiddleware_ARedirectIsNoReusedKeyWhileTheStoreIsDown(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.send(at("/charges/"), b.sendingTo(http.StatusTemporaryRedirect, "/charges"))
	b.store.finds = []error{store.ErrUnavailable}
	refused(t, b.send(at("/charges"), b.charge), http.StatusServiceUnavailable, "unavailable")
	require.Equal(t, http.StatusCreated, b.send(at("/charges"), b.charge).Code)
}

func TestMiddleware_ARedirectIsNotReportedAsAReusedKey(t *testing.T) {
	t.Parallel()
	reused := 0
	b := setup(t, func(config *httpguard.Config) {
		config.OnEvent = func(_ context.Context, event consumer.Event) {
			if event.Class == dedup.ClassKeyReused {
				reused++
				panic("in the hook")
			}
		}
	})
	b.send(at("/charges/"), b.sendingTo(http.StatusTemporaryRedirect, "/charges"))
	replayed(t, b.send(at("/charges"), b.charge), b.send(at("/charges"), b.charge))
	require.Zero(t, reused)
	refused(t, b.send(at("/refunds"), b.charge), http.StatusUnprocessableEntity, "key_reused")
	require.Equal(t, 1, reused)
}

// withoutCacheControl removes what Lookup adds to an answer.
func withoutCacheControl(w *httptest.ResponseRecorder) *httptest.ResponseRecorder {
	w.Header().Del("Cache-Control")
	return w
}
