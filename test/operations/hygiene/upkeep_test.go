package hygiene_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store/postgres"
)

// keepUp sweeps, and asks for the health, with a database and without.
func (s *shop) keepUp(t *testing.T) {
	for _, st := range []*postgres.Store{s.store, s.on(s.away())} {
		sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{OnEvent: s.metrics.Sweeper, Pause: -1})
		require.NoError(t, err)
		_, err = sweeper.Once(t.Context())
		require.Equal(t, st == s.store, s.Error("sweeper", err) == nil)

		state, err := health.New(st, health.Config{OutboxAge: 1, SweepAge: 1, ParkedAge: 1, TransactionAge: 1})
		require.NoError(t, err)
		for _, probe := range []http.HandlerFunc{state.Live, state.Ready, state.Details} {
			w := httptest.NewRecorder()
			probe(w, httptest.NewRequest(http.MethodGet, "/", http.NoBody))
			s.Hear("health", w.Body.String())
		}
	}
}

// measure hears all metrics and spans.
func (s *shop) measure(t *testing.T) {
	blind := prometheus.NewRegistry()
	m, err := metrics.New(metrics.Config{Registerer: blind})
	require.NoError(t, err)
	require.NoError(t, m.WatchStore(s.on(s.away()), metrics.StoreConfig{}))
	for _, registry := range []*prometheus.Registry{s.registry, blind} {
		families, err := registry.Gather()
		_ = s.Error("metrics", err)
		for _, one := range families {
			s.Hear("metrics", one.String())
		}
	}
	for _, one := range s.spans.GetSpans() {
		s.Hear("spans", fmt.Sprintf("%+v", one))
	}
}
