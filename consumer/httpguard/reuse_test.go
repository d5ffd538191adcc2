package httpguard_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
)

func TestObserve_ARequestThatFollowsARedirectReusesNoKey(t *testing.T) {
	t.Parallel()
	for code, want := range map[int]int{http.StatusTemporaryRedirect: 0, http.StatusPermanentRedirect: 0, http.StatusCreated: 1} {
		reused := 0
		b := setup(t, func(c *httpguard.Config) {
			c.Mode = dedup.Observe
			c.OnEvent = func(_ context.Context, event consumer.Event) {
				if event.Verdict == dedup.KeyReused {
					reused++
				}
			}
		})
		b.send(order(key, func(r *http.Request) { r.URL.Path += "/" }), b.sendingTo(code, "/charges"))
		b.send(order(key, nil), b.charge)
		b.charged(2)
		require.Equal(t, want, reused, "after %d", code)
	}
}
