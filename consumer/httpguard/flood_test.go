package httpguard_test

import (
	"crypto/rand"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/httpguard"
)

func TestMiddleware_AScopeAboveNewKeysGetsNoLargeBodyParsed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(c *httpguard.Config) { c.NewKeys = 1 })
		large := func(key, user string) *http.Request {
			r := order(key, from(user))
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader("["+strings.Repeat(`"item",`, 10_000)+"0]")), -1
			return r
		}
		time.Sleep(50 * time.Second)
		first := b.send(large(key, "ada"), b.charge)
		for _, one := range []string{otherKey, rand.Text()} {
			refused(t, b.send(large(one, "ada"), b.charge), http.StatusTooManyRequests, "too_many_keys")
		}
		require.Equal(t, otherKey, b.store.taken.Key.ID, "the last that got a fingerprint")
		replayed(t, first, b.send(large(key, "ada"), b.charge))
		b.send(large(otherKey, "bob"), b.charge)
		time.Sleep(10 * time.Second)
		b.send(large(otherKey, "ada"), b.charge)
		b.charged(3)
	})
}
