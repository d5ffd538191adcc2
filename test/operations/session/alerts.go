package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/api"
	prometheus "github.com/prometheus/client_golang/api/prometheus/v1"

	"github.com/oncebox/oncebox/test/env/prometheusd"
)

// scrapeEvery is also how long the worker has for its answer, on a machine that may be busy.
const scrapeEvery = 400 * time.Millisecond

// rules are those that users load, in this module's parent.
const rules = "docs/monitoring/alerts.yaml"

// patience is how long an alert's condition must hold. Nobody waits for that here.
var patience = regexp.MustCompile(`(?m)^ *for: .*\n`)

// alerts is a Prometheus that scrapes the worker.
type alerts struct {
	server *prometheusd.Server
	api    prometheus.API
}

func watchAlerts(ctx context.Context, dir string, port int) (*alerts, error) {
	known, err := os.ReadFile(filepath.Join(root(), rules))
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "alerts.yaml"), patience.ReplaceAll(known, nil), 0o600); err != nil {
		return nil, err
	}
	server, err := prometheusd.Start(ctx, prometheusd.Config{Dir: dir, Settings: fmt.Appendf(nil, `
global: {scrape_interval: %[1]v, scrape_timeout: %[1]v, evaluation_interval: %[1]v}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: shop, static_configs: [{targets: ['127.0.0.1:%[2]d']}]}]
`, scrapeEvery, port)})
	if err != nil {
		return nil, err
	}
	client, err := api.NewClient(api.Config{Address: server.URL()})
	if err != nil {
		server.Kill()
		return nil, err
	}
	return &alerts{server, prometheus.NewAPI(client)}, nil
}

// firing waits until the rules know what is true now, and says which alerts fire. It starts over if a scrape has
// timed out meanwhile, since the rules have then seen no metrics.
func (a *alerts) firing(ctx context.Context) (said string, err error) {
	err = until(ctx, "rules have seen the metrics", func() (bool, error) {
		scraped, err := a.scraped(ctx, time.Now().Add(scrapeEvery)) // the worker's answer may be half as old
		if err != nil {
			return false, err
		}
		if err := until(ctx, "rules are evaluated", func() (bool, error) { return a.evaluated(ctx, scraped) }); err != nil {
			return false, err
		}
		known, err := a.api.Alerts(ctx)
		if err != nil {
			return false, err
		}
		said = describe(known.Alerts)
		now := time.Now()
		missed, _, _, err := a.api.Query(ctx, fmt.Sprintf("min_over_time(up[%dms]) == 0", (now.Sub(scraped)+scrapeEvery).Milliseconds()), now)
		return err == nil && missed.String() == "" && !strings.Contains(said, "OnceboxSilent"), err
	})
	return said, err
}

// describe lists alerts that fire, each as severe as it is, and what is to be done below those of a name.
func describe(known []prometheus.Alert) string {
	slices.SortFunc(known, func(a, b prometheus.Alert) int { // "page" comes before "warn"
		return cmp.Or(
			cmp.Compare(a.Labels["alertname"], b.Labels["alertname"]), cmp.Compare(a.Annotations["summary"], b.Annotations["summary"]),
			cmp.Compare(a.Labels["severity"], b.Labels["severity"]),
		)
	})
	known = slices.CompactFunc(known, func(a, b prometheus.Alert) bool { return a.Annotations["summary"] == b.Annotations["summary"] })
	var said strings.Builder
	for i, one := range known {
		fmt.Fprintf(&said, "%s  %s: %s\n", one.Labels["severity"], one.Labels["alertname"], one.Annotations["summary"])
		if i == len(known)-1 || known[i+1].Labels["alertname"] != one.Labels["alertname"] {
			fmt.Fprintf(&said, "      %s\n", one.Annotations["description"])
		}
	}
	return cmp.Or(said.String(), "no alert fires\n")
}

// scraped returns when the worker was scraped after an instant, and has answered.
func (a *alerts) scraped(ctx context.Context, after time.Time) (at time.Time, err error) {
	err = until(ctx, "metrics are scraped", func() (bool, error) {
		targets, err := a.api.Targets(ctx)
		if err != nil || len(targets.Active) == 0 {
			return false, err
		}
		at = targets.Active[0].LastScrape
		return at.After(after) && targets.Active[0].Health == prometheus.HealthGood, nil
	})
	return at.Add(scrapeEvery), err // it may have begun then, and not ended
}

func (a *alerts) evaluated(ctx context.Context, after time.Time) (bool, error) {
	known, err := a.api.Rules(ctx, nil)
	if err != nil {
		return false, err
	}
	for _, group := range known.Groups {
		for _, one := range group.Rules {
			if rule, is := one.(prometheus.AlertingRule); is && !rule.LastEvaluation.After(after) {
				return false, nil
			}
		}
	}
	return true, nil
}
