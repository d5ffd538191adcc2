package service_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
)

func TestService_LogsWhatNeedsAnOperatorAndCountsFromZero(t *testing.T) {
	b := setup(t)
	config := b.config(tables())
	config.LookEvery = 50 * time.Millisecond
	s := open(b, b.database(), config)
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	b.exec(`UPDATE ` + b.db.Schema + `.sweep SET done_at = now() - interval '2 hours'`)
	s.until("it has warned", func() bool { return strings.Contains(b.log.String(), `"needs an operator" rule=no_sweeper`) })

	scraped := httptest.NewRecorder()
	s.Handler().ServeHTTP(scraped, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	require.Contains(t, scraped.Body.String(), `oncebox_dead_letters_total{class="permanent",consumer="billing"} 0`)
	require.Contains(t, scraped.Body.String(), `oncebox_needs_operator{of="clean-up",rule="no_sweeper"}`)

	b.exec(`UPDATE ` + b.db.Schema + `.sweep SET done_at = now()`)
	s.until("it has ended", func() bool { return strings.Contains(b.log.String(), `"needs an operator no longer" rule=no_sweeper`) })
	require.Equal(t, 2, strings.Count(b.log.String(), "needs an operator"), b.log.String())
}
