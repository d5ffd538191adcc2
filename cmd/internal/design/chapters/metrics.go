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
		name: "idempotency_store_size", kind: "gauge", is: !plan.Expires(), then: partitions,
		tell:  document.Textf("no clean-up for %s", kept.seconds()),
		wake:  document.Textf("none for %s", grown.seconds()),
		means: plan.Textf("the tables grow"),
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

// serviceMetrics are those that only oncebox has.
func serviceMetrics(plan design.Plan, actions []design.Action) []metric {
	pending, many := thresholds["OnceboxReconciliationsPending warn"], thresholds["OnceboxReconciliationsPending page"]
	forgot, lost := thresholds["OnceboxProviderWindowOver warn"], thresholds["OnceboxLeasesLost warn"]
	parked, waits := thresholds["OnceboxSagasParked warn"], thresholds["OnceboxSagasParked page"]
	dead, deadMany := thresholds["OnceboxDeadLettersGrowing warn"], thresholds["OnceboxDeadLettersGrowing page"]
	late, later := thresholds["OnceboxOutboxBehind warn"], thresholds["OnceboxOutboxBehind page"]
	wake := document.Textf("more than %g", many.Above[0])
	if costly := some(actions, func(a design.Action) bool { return costsMoney(a) && owned(a) }); len(costly) > 0 {
		wake = document.Textf("%s; any where money is at stake: %s", wake, called(costly))
	}
	watching := some(actions, func(a design.Action) bool { return a.Observes.Is })
	return []metric{{
		name: "oncebox_reconciliations_pending", kind: "gauge", is: happens(plan, unknownEnd), then: unknownEnd,
		tell:  document.Textf("any, for %s", span(pending.Lasts)),
		wake:  wake,
		means: document.Textf("the outcome of an intent is unknown"),
	}, {
		name: "oncebox_provider_window_blocks_total", kind: "counter", is: happens(plan, divergence), then: divergence,
		tell:  document.Textf("any in %s", span(forgot.Within)),
		means: document.Textf("a call was not repeated, since the provider may have forgotten the first"),
	}, {
		name: "oncebox_leases_lost_total", kind: "counter", is: happens(plan, splitBrain), then: splitBrain,
		tell:  document.Textf("more than %g in %s", lost.Above[0], span(lost.Within)),
		means: document.Textf("processes freeze, and others take over"),
	}, {
		name: "oncebox_sagas_parked", kind: "gauge", is: happens(plan, parkedSagas), then: parkedSagas,
		tell:  document.Textf("any, for %s", span(parked.Lasts)),
		wake:  document.Textf("one parked for %s", waits.seconds()),
		means: document.Textf("a saga is half done, and can neither continue nor be compensated"),
	}, {
		name: "oncebox_dead_letters_total", kind: "counter", is: happens(plan, deadLetters), then: deadLetters,
		tell:  document.Textf("any, for %s", span(dead.Lasts)),
		wake:  document.Textf("more than %g in %s", deadMany.Above[0], span(deadMany.Within)),
		means: document.Textf("messages were dead-lettered, and are kept"),
	}, {
		name: "oncebox_outbox_oldest_age_seconds", kind: "gauge", is: happens(plan, relayBehind), then: relayBehind,
		tell:  document.Textf("above %s, for %s", late.seconds(), span(late.Lasts)),
		wake:  document.Textf("above %s", later.seconds()),
		means: document.Textf("committed messages are not published yet"),
	}, {
		name: "oncebox_observed_total", kind: "counter", is: len(watching) > 0,
		from:  sources(watching, func(a design.Action) []document.Source { return a.Observes.From }),
		tell:  document.Textf("a duplicate in %s", called(watching)),
		means: document.Textf("its effect was repeated, since duplicates are not blocked there yet; see %s", link(plan, buildOrderSection, "build order")),
	}, {
		name: "oncebox_store_up", kind: "gauge", is: true,
		wake:  document.Textf("0 for %s", span(thresholds["OnceboxStoreDown page"].Lasts)),
		means: document.Textf("no process reaches the database%s", meanwhileAway(actions)),
	}}
}

// meanwhileAway describes what happens to messages and requests while the database is unavailable.
func meanwhileAway(actions []design.Action) document.Text {
	var told document.Text
	if len(some(actions, of(design.Message))) > 0 {
		told = append(told, plain("; messages wait at their broker")...)
	}
	if len(some(actions, of(design.Request, design.Webhook))) > 0 {
		told = append(told, plain("; requests get 503, and are retried")...)
	}
	return told
}

// threshold is when an alert fires.
type threshold struct {
	// Above holds the numbers that the alert's expression compares with, in order.
	Above []float64
	// Within is the range of the query, and Lasts how long the condition must hold.
	Within, Lasts time.Duration
}

// thresholds are those of docs/monitoring/alerts.yaml, by alert and severity. A test compares them.
var thresholds = map[string]threshold{
	"OnceboxDuplicatesSpike warn":        {[]float64{1, 3}, day, 10 * time.Minute},
	"OnceboxLockTimeouts warn":           {[]float64{0}, 5 * time.Minute, 15 * time.Minute},
	"OnceboxLockTimeouts page":           {[]float64{25}, 5 * time.Minute, 5 * time.Minute},
	"OnceboxKeysReused warn":             {[]float64{0.1}, 5 * time.Minute, 10 * time.Minute},
	"OnceboxKeysReused page":             {[]float64{0}, 10 * time.Minute, 0},
	"OnceboxHandlersSlow warn":           {[]float64{0.5}, 5 * time.Minute, 10 * time.Minute},
	"OnceboxHandlersSlow page":           {[]float64{0.8}, 5 * time.Minute, 10 * time.Minute},
	"OnceboxKeysFlooded warn":            {[]float64{0}, 5 * time.Minute, 5 * time.Minute},
	"OnceboxOrphansReclaimed warn":       {[]float64{0}, 10 * time.Minute, 30 * time.Minute},
	"OnceboxDeadLettersGrowing warn":     {[]float64{0}, 10 * time.Minute, 5 * time.Minute},
	"OnceboxDeadLettersGrowing page":     {[]float64{20}, 10 * time.Minute, 5 * time.Minute},
	"OnceboxReconciliationsPending warn": {[]float64{0}, 0, 15 * time.Minute},
	"OnceboxReconciliationsPending page": {[]float64{50}, 0, 15 * time.Minute},
	"OnceboxProviderWindowOver warn":     {[]float64{0}, 15 * time.Minute, 0},
	"OnceboxLeasesLost warn":             {[]float64{3}, time.Hour, 0},
	"OnceboxWouldBlock warn":             {[]float64{0}, time.Hour, 0},
	"OnceboxOutboxBehind warn":           {[]float64{60}, 0, 5 * time.Minute},
	"OnceboxOutboxBehind page":           {[]float64{600}, 0, 0},
	"OnceboxSagasParked warn":            {[]float64{0}, 0, 10 * time.Minute},
	"OnceboxSagasParked page":            {[]float64{4 * 3600}, 0, 0},
	"OnceboxStoreDown page":              {[]float64{0}, 0, time.Minute},
	"OnceboxCleanupStopped warn":         {[]float64{3600}, 0, 15 * time.Minute},
	"OnceboxCleanupStopped page":         {[]float64{2 * 24 * 3600}, 0, time.Hour},
}

// seconds are those that an alert compares an age with.
func (t threshold) seconds() string { return span(time.Duration(t.Above[0]) * time.Second) }
