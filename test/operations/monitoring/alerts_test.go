package monitoring_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/pgproxy"
	"github.com/oncebox/oncebox/test/operations/monitoring"
)

// One Prometheus sees how five services run, and then how each breaks in ways of its own.
func TestPrometheus_SeesWhatGoesWrong(t *testing.T) {
	t.Parallel()
	var cable *pgproxy.Proxy
	s := services{
		shop:     newService(t, scrapeEvery, nil),
		sender:   newService(t, scrapeEvery, nil),
		narrow:   newService(t, scrapeEvery, small(t, 1)),
		restored: newService(t, scrapeEvery, nil),
		lost:     newService(t, scrapeEvery, proxied(t, &cable)),
		cable:    func() *pgproxy.Proxy { return cable },
	}
	s.sender.beside = s.lost
	w := watch(t, scrapeEvery, map[string]*service{"shop": s.shop, "sender": s.sender, "narrow": s.narrow, "restored": s.restored, "lost": s.lost}, hasten)
	s.start()
	// A spike lasts only until it has raised the average, which takes half as long as the calm before it.
	w.finds(t, `count_over_time(oncebox:duplicates_blocked:rate5m[2m]) > 30`)
	w.seesNothingWrong(t)

	causes := s.causes()
	silence := causes["OnceboxSilent"]
	delete(causes, "OnceboxSilent") // after it nothing can be seen
	for _, begin := range causes {
		begin()
	}
	for _, name := range slices.Sorted(maps.Keys(causes)) {
		t.Run(name+" fires", func(t *testing.T) {
			w.finds(t, fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing", alertname=%q}[10m])`, name))
		})
	}
	t.Run("each panel has data", func(t *testing.T) { everyPanelHasData(t, w) })
	t.Run("a page shows them", func(t *testing.T) { everyPanelIsDrawn(t, w) })
	t.Run("what alerts say has no gap", func(t *testing.T) { everyTextIsWhole(t, w) })
	silence()
	w.finds(t, `ALERTS{alertstate="firing", alertname="OnceboxSilent"}`)

	causes["OnceboxSilent"] = silence
	for _, one := range alerts(t) {
		require.Contains(t, causes, one.Alert, "it has no cause here")
	}
}

func everyPanelHasData(t *testing.T, w *watcher) {
	for _, panel := range panels(t) {
		for _, query := range monitoring.Queries(panel, shortestWindow.String()) {
			w.finds(t, query.Expr)
		}
	}
}

func everyTextIsWhole(t *testing.T, w *watcher) {
	known, err := w.api.Alerts(t.Context())
	require.NoError(t, err)
	require.NotEmpty(t, known.Alerts)
	for _, one := range known.Alerts {
		for _, text := range one.Annotations {
			require.NotRegexp(t, `<error|no value|%!|  |^ `, string(text))
		}
	}
}

func everyPanelIsDrawn(t *testing.T, w *watcher) {
	board, err := monitoring.Read(folder + "dashboard.json")
	require.NoError(t, err)
	var drawn bytes.Buffer
	page := monitoring.Page{Board: board, Source: w.api, Last: time.Minute, Window: shortestWindow.String()}
	require.NoError(t, page.Draw(t.Context(), &drawn))
	require.Equal(t, len(panels(t)), strings.Count(drawn.String(), `<div class="panel"`))
	require.NotContains(t, drawn.String(), "NaN")
}
