package monitoring_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/operations/monitoring"
)

var chosenRules = regexp.MustCompile(`^max without \(instance, pod\) \(oncebox_needs_operator\{rule=~"([^"]*)"\}\) > 0$`)

// An alert either reads the gauge of its rules, or compares a measure with their threshold.
func TestRules_EachHasAnAlertWithItsThreshold(t *testing.T) {
	t.Parallel()
	all, ofGauge := alerts(t), make(map[string]string)
	for _, one := range all {
		if found := chosenRules.FindStringSubmatch(one.Expr); found != nil {
			for name := range strings.SplitSeq(found[1], "|") {
				ofGauge[name] = one.Alert
			}
		}
	}
	for _, one := range triage.Rules {
		if alert, reads := ofGauge[string(one.Kind)]; reads {
			require.Equal(t, one.Alert, alert, one.Kind)
			delete(ofGauge, string(one.Kind))
			continue
		}
		at := slices.IndexFunc(all, func(alert rule) bool { return alert.Alert == one.Alert })
		require.GreaterOrEqual(t, at, 0, one.Kind)
		require.NotRegexp(t, chosenRules, all[at].Expr, "it leaves out %s", one.Kind)
		require.Contains(t, all[at].Expr+" ", ") > "+threshold(one.After)+" ", one.Kind)
		require.Equal(t, one.URL(), all[at].Annotations["runbook_url"], one.Kind)
	}
	require.Empty(t, ofGauge, "no such rules")
}

// threshold is an age as alerts.yaml writes it.
func threshold(age time.Duration) string {
	switch {
	case age == 0:
		return "0"
	case age%time.Hour == 0:
		return fmt.Sprint(age.Hours(), " * 3600")
	}
	return fmt.Sprint(age.Minutes(), " * 60")
}

func TestRules_TheRunbookListsThem(t *testing.T) {
	t.Parallel()
	entries := sections(readPage(t, runbook))
	rows := regexp.MustCompile("(?m)^\\| `.*").FindAllString(entries["what-needs-an-operator"], -1)
	require.Len(t, rows, len(triage.Rules))
	for i, one := range triage.Rules {
		cells := strings.Split(strings.Trim(rows[i], "| "), " | ")
		claim := dedup.ClaimID{1}
		next := repair.ForNeed(triage.Need{Kind: one.Kind, Whose: claim.String(), Claim: claim}).Look.Arguments()
		command := strings.TrimSuffix(strings.TrimSuffix(strings.Join(next, " "), " "+claim.String()), " --consumer")
		require.Equal(t, []string{"`" + string(one.Kind) + "`", "`oncebox " + command + "`", "`" + one.Alert + "`"}, []string{cells[0], cells[2], cells[3]})
		require.Contains(t, cells[4], "(#"+one.Runbook+")")
		require.Contains(t, entries, one.Runbook)
		var minutes []string
		if one.After == 24*time.Hour {
			require.Contains(t, cells[1], "for a day")
		} else if one.After > 0 {
			minutes = []string{fmt.Sprint(one.After.Minutes(), " min")}
		}
		require.Equal(t, minutes, regexp.MustCompile(`\d+ min`).FindAllString(cells[1], -1), one.Kind)
	}
}

func TestRules_TheDashboardShowsAll(t *testing.T) {
	t.Parallel()
	var queries []string
	for _, panel := range panels(t) {
		for _, query := range monitoring.Queries(panel, "1m") {
			queries = append(queries, query.Expr)
		}
	}
	require.Regexp(t, `max by \(rule, of\) \(oncebox_needs_operator\{job=~"[^"]*"\}\) > 0`, strings.Join(queries, "\n"))
}

// increase() does not see the event with which a series is born.
func TestAlerts_TheirCountersExistAtZeroFromTheStart(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	m, err := metrics.New(metrics.Config{Registerer: registry})
	require.NoError(t, err)
	require.NoError(t, m.Pool(pgtest.Open(t).Pool))
	_, err = consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.MessageUUID(), OnEvent: m.Consumer})
	require.NoError(t, err)
	_, err = jobs.New(memory.New(), jobs.Config{
		Name: "nightly", Cron: "@daily", Recovery: dedup.Manual, OnEvent: m.Consumer, Do: func(context.Context, time.Time) error { return nil },
	})
	require.NoError(t, err)
	m.Expect("mails")
	_, err = webhook.New(memory.New(), webhook.Config{Name: "pushes", Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test"), OnAnswer: m.Webhook})
	require.NoError(t, err)

	series := counters(t, registry)
	watched := regexp.MustCompile(`(?:rate|increase)\((\w+_total)(?:\{(\w+)=~"([^"]*)"\})?`).FindAllStringSubmatch(readPage(t, "docs/monitoring/alerts.yaml"), -1)
	require.Greater(t, len(watched), 10)
	for _, one := range watched {
		name, label, values := one[1], one[2], strings.Split(one[3], "|")
		if strings.HasPrefix(name, "oncebox_pool_") {
			require.Contains(t, series, name)
			continue
		}
		owners := []string{"consumer=billing", "consumer=nightly", "consumer=mails"}
		if strings.HasPrefix(name, "oncebox_webhook_") {
			owners = []string{"sender=gitlab"}
		}
		require.Subset(t, series[name], owners, name)
		for _, value := range values {
			if label != "" && label != "consumer" {
				require.Contains(t, series[name], label+"="+value, name)
			}
		}
	}
}

// counters returns the labels of the series that are at 0, by the name of their metric.
func counters(t *testing.T, registry *prometheus.Registry) map[string][]string {
	t.Helper()
	families, err := registry.Gather()
	require.NoError(t, err)
	found := make(map[string][]string)
	for _, family := range families {
		var labels []string
		for _, one := range family.GetMetric() {
			for _, label := range one.GetLabel() {
				if one.GetCounter().GetValue() == 0 {
					labels = append(labels, label.GetName()+"="+label.GetValue())
				}
			}
		}
		found[family.GetName()] = labels
	}
	return found
}
