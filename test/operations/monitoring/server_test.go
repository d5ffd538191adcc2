package monitoring_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/api"
	prometheus "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/env/prometheusd"
)

const (
	// scrapeEvery is how often tests look.
	scrapeEvery = time.Second
	// quicker is by how much time passes faster for alerts in a test: an hour is 12 seconds.
	quicker = 300
	// shortestWindow holds enough scrapes to see a counter rise.
	shortestWindow = 4 * scrapeEvery
	patience       = 3 * time.Minute
)

var (
	waits   = regexp.MustCompile(`\bfor: (\w+)`)
	windows = regexp.MustCompile(`\[(\w+)\]`)
	ages    = regexp.MustCompile(`\* (60|3600)\b`)
)

// hasten divides all times of rules: how long a condition must hold, the windows that rates are of,
// and the ages that alerts.yaml writes as 5 * 60. Nothing else is changed.
func hasten(t *testing.T, rules string) string {
	t.Helper()
	divide := func(written string) time.Duration {
		long, err := model.ParseDuration(written)
		require.NoError(t, err)
		return time.Duration(long) / quicker
	}
	rules = waits.ReplaceAllStringFunc(rules, func(found string) string {
		return "for: " + model.Duration(divide(found[len("for: "):])).String()
	})
	rules = windows.ReplaceAllStringFunc(rules, func(found string) string {
		return "[" + model.Duration(max(divide(strings.Trim(found, "[]")), shortestWindow)).String() + "]"
	})
	return ages.ReplaceAllStringFunc(rules, func(found string) string {
		unit, err := strconv.ParseFloat(found[len("* "):], 64)
		require.NoError(t, err)
		return fmt.Sprint("* ", unit/quicker)
	})
}

// watcher is a Prometheus that scrapes services and knows the alerts of docs/monitoring.
type watcher struct {
	t   *testing.T
	url string
	api prometheus.API
}

// watch starts one that scrapes so often. change is applied to the alerts.
func watch(t *testing.T, every time.Duration, services map[string]*service, change func(t *testing.T, rules string) string) *watcher {
	t.Helper()
	dir := t.TempDir()
	rules, err := os.ReadFile(rulesFile)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), []byte(change(t, string(rules))), 0o600))
	settings := fmt.Sprintf("global: {scrape_interval: %[1]v, evaluation_interval: %[1]v}\nrule_files: [alerts.yaml]\nscrape_configs:\n", every)
	for name, one := range services {
		targets := one.address
		if one.beside != nil {
			targets += "', '" + one.beside.address
		}
		settings += fmt.Sprintf("  - {job_name: %s, static_configs: [{targets: ['%s']}]}\n", name, targets)
	}
	server, err := prometheusd.Start(t.Context(), prometheusd.Config{Dir: dir, Settings: []byte(settings)})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	client, err := api.NewClient(api.Config{Address: server.URL()})
	require.NoError(t, err)
	return &watcher{t, server.URL(), prometheus.NewAPI(client)}
}

// ask returns what a query finds now.
func (w *watcher) ask(query string) model.Vector {
	w.t.Helper()
	found, _, _, err := w.api.Query(w.t.Context(), query, time.Now())
	require.NoError(w.t, err, query)
	return found.(model.Vector)
}

// finds waits until a query finds something.
func (w *watcher) finds(t *testing.T, query string) {
	t.Helper()
	require.Eventually(t, func() bool { return len(w.ask(query)) > 0 }, patience, scrapeEvery/2, "nothing is found by %s", query)
}

// seesNothingWrong waits until no alert fires.
func (w *watcher) seesNothingWrong(t *testing.T) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		require.Empty(t, w.ask(`ALERTS{alertstate="firing"}`))
	}, patience, scrapeEvery/2)
}
