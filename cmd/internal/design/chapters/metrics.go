package chapters

import (
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// alertsFile has the alerts for any system.
const alertsFile = "https://github.com/oncebox/oncebox/blob/main/docs/monitoring/alerts.yaml"

// metric is a row of the table: a metric, and its thresholds for a warning and a page.
type metric struct {
	name, kind        string
	tell, wake, means document.Text
	then              string // the runbook's entry
	is                bool   // it is about something that this system has
	from              []document.Source
}

// metricsSection says what to watch, with thresholds for the times of this system.
func metricsSection(plan design.Plan) (document.Section, bool) {
	actions, _ := protected(plan)
	if len(actions) == 0 {
		return document.Section{}, false
	}
	table := document.Table{Columns: []string{"Metric", "Type", "Warning", "Page", "Meaning"}}
	all := append(duplicateMetrics(plan, actions), effectMetrics(plan, actions)...)
	if !elsewhere(plan) {
		all = append(all, serviceMetrics(plan, actions)...)
	}
	for _, one := range all {
		if one.is {
			table.Rows = append(table.Rows, document.Row{
				Cells: []document.Text{mono(one.name), plain(one.kind), one.tell, one.wake, append(one.means, howTo(plan, one.then)...)},
				From:  one.from,
			})
		}
	}
	section := document.Section{
		ID: "metrics", Title: "Metrics and alerts", Page: securityPage, Blocks: []document.Block{table},
		Summary: "The metrics to watch, and the thresholds for warnings and pages",
	}
	text := document.Textf("No label holds a key or a user. These and more alerts are in [alerts.yaml](" + alertsFile + "), for Prometheus. " +
		"`oncebox design --code DIR` writes the alerts specific to this system.")
	if elsewhere(plan) {
		text = document.Textf("Count these in the code that claims keys. No label may hold a key or a user: each would be a series of its own. " +
			"`oncebox design --code DIR` writes the alerts for Prometheus.")
	}
	section.Blocks = append(section.Blocks, document.Paragraph{Text: text})
	return section, true
}

// duplicateMetrics tell how keys are used.
func duplicateMetrics(plan design.Plan, actions []design.Action) []metric {
	spike, busy, held := thresholds["OnceboxDuplicatesSpike warn"], thresholds["OnceboxLockTimeouts warn"], thresholds["OnceboxLockTimeouts page"]
	reused, flood := thresholds["OnceboxKeysReused warn"], thresholds["OnceboxKeysFlooded warn"]
	compares := some(actions, func(a design.Action) bool { return (a.Fingerprint.Is || len(a.Compared) > 0) && a.Kind != design.Saga })
	var wake document.Text
	if costly := some(compares, costsMoney); len(costly) > 0 {
		wake = document.Textf("one, where money is at stake: %s", called(costly))
	}
	refused := metric{
		name: "idempotency_keys_created_total", kind: "counter", is: happens(plan, flooding), then: flooding,
		tell:  document.Textf("`oncebox_flooded_total` grows, for %s", span(flood.Lasts)),
		means: document.Textf("a client makes a new key for each attempt"),
	}
	if elsewhere(plan) {
		refused.tell = document.Textf("ten times as many as usual, for %s", span(10*time.Minute))
	}
	return []metric{{
		name: "idempotency_duplicates_blocked_total", kind: "counter", is: true,
		tell:  document.Textf("more than %g a second, and %g × as many as usual, for %s", spike.Above[0], spike.Above[1], span(spike.Lasts)),
		means: document.Textf("a sender is repeating itself; all duplicates were blocked"),
	}, {
		name: "idempotency_lock_timeouts_total", kind: "counter", is: true, then: stuck,
		tell:  document.Textf("any, for %s", span(busy.Lasts)),
		wake:  document.Textf("more than %g in %s", held.Above[0], span(held.Within)),
		means: document.Textf("an intent is held by a process that hangs"),
	}, {
		name: "idempotency_fingerprint_mismatches_total", kind: "counter", is: len(compares) > 0,
		from:  sources(compares, func(a design.Action) []document.Source { return a.Fingerprint.From }),
		tell:  document.Textf("more than %g a second, for %s", reused.Above[0], span(reused.Lasts)),
		wake:  wake,
		means: document.Textf("two intents share a key; the second was not handled"),
	}, refused}
}

func costsMoney(a design.Action) bool { return a.Damage.Is.Kind == design.Money }

// effectMetrics tell how work goes.
func effectMetrics(plan design.Plan, actions []design.Action) []metric {
	orphans, kept, grown := thresholds["OnceboxOrphansReclaimed warn"], thresholds["OnceboxCleanupStopped warn"], thresholds["OnceboxCleanupStopped page"]
	runs := some(actions, func(a design.Action) bool {
		return of(design.Message, design.Request, design.Job, design.Call)(a) && (a.Timeout.Known() || !elsewhere(plan))
	})
	timed := func(a design.Action) []document.Source { return a.Timeout.From }
	grows := metric{
		name: "idempotency_store_size", kind: "gauge", is: true, then: partitions,
		tell:  document.Textf("no clean-up for %s", kept.seconds()),
		wake:  document.Textf("none for %s", grown.seconds()),
		means: document.Textf("the tables grow"),
	}
	if elsewhere(plan) {
		grows.tell, grows.wake = document.Textf("the row count grows by half within a day"), nil
		grows.means = document.Textf("the business grows, or clean-up does not run")
	}
	return []metric{{
		name: "idempotency_processing_duration_seconds", kind: "histogram", is: len(runs) > 0, from: sources(runs, timed),
		tell:  slow(runs, thresholds["OnceboxHandlersSlow warn"]),
		wake:  slow(runs, thresholds["OnceboxHandlersSlow page"]),
		means: document.Textf("one run in a hundred is close to the timeout, at which it is cancelled and retried"),
	}, {
		name: "idempotency_orphan_reclaims_total", kind: "counter", is: happens(plan, splitBrain), then: stuck,
		tell:  document.Textf("any, for %s", span(orphans.Lasts)),
		means: document.Textf("processes keep dying mid-run"),
	}, grows}
}

// slow returns the latency thresholds, derived from the system's timeouts.
func slow(runs []design.Action, limit threshold) document.Text {
	groups := alike(runs, func(a design.Action) []document.Text {
		timeout := a.Timeout.Or(handlerTimeout)
		return []document.Text{plain(span(time.Duration(limit.Above[0] * float64(timeout))))}
	})
	if len(groups) == 1 {
		return document.Textf("p99 above %s, for %s", groups[0].cells[0], span(limit.Lasts))
	}
	told := []document.Text{document.Textf("for %s p99 above", span(limit.Lasts))}
	for _, one := range groups {
		told = append(told, document.Textf("%s in %s", one.cells[0], called(one.actions)))
	}
	return lines(told...)
}
