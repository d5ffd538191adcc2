package files

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// alert is a rule for Prometheus.
type alert struct {
	name, expr string
	lasts      time.Duration
	page       bool
	summary    string // may use the labels of the alert
	then       string // what to do
}

const runbook = "See the runbook: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#"

// alerts returns the rules with this system's thresholds. With oncebox, they complement the general rules.
func alerts(plan design.Plan, ours bool) File {
	prefix, title := "", "idempotency"
	if name := plain(plan.System.Is); name != "" {
		prefix, title = make(names).exported(name), name+" idempotency"
	}
	rules := own(plan, ours)
	intro := "Alerts specific to this system. Use them together with the general ones: https://github.com/oncebox/oncebox/blob/main/docs/monitoring/alerts.yaml"
	if !ours {
		rules = append(rules, everywhere...)
		intro = "Count these in the code that claims keys, with the action in the label consumer. No label may hold a key or a user: each would be a series of its own."
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%s# severity: page wakes an operator, warn can wait until the morning.\ngroups:\n  - name: %s\n    rules:\n",
		comment("#", intro), strconv.Quote(title))
	for _, one := range rules {
		severity := map[bool]string{true: "page", false: "warn"}[one.page]
		fmt.Fprintf(&text, "      - alert: %s\n        expr: >-\n          %s\n", prefix+one.name, one.expr)
		if one.lasts > 0 {
			fmt.Fprintf(&text, "        for: %dm\n", int(one.lasts.Minutes()))
		}
		fmt.Fprintf(&text, "        labels: {severity: %s}\n        annotations:\n          summary: %s\n", severity, strconv.Quote(one.summary))
		if one.then != "" && ours {
			fmt.Fprintf(&text, "          description: %s\n", strconv.Quote(runbook+one.then))
		}
	}
	return File{Name: "alerts.yaml", Language: "yaml", Summary: "Prometheus alerts, with the thresholds of this system.", Content: text.String()}
}

// own are the rules about actions: those that cost money when they run twice, or all where none does.
func own(plan design.Plan, ours bool) (rules []alert) {
	money := func(one design.Action) bool { return one.Damage.Is.Kind == design.Money }
	page, costs := slices.ContainsFunc(plan.Actions, money), ": money is at stake"
	if !page {
		money, costs = func(design.Action) bool { return true }, ""
	}
	about := func(which func(design.Action) bool) string {
		return consumers(plan, func(one design.Action) bool { return one.Kind != design.Saga && money(one) && which(one) })
	}
	if names := about(func(one design.Action) bool { return one.Fingerprint.Is || len(one.Compared) > 0 }); names != "" {
		rules = append(rules, alert{
			name: "KeysReused", expr: `sum by (consumer) (increase(idempotency_fingerprint_mismatches_total{` + names + `}[10m])) > 0`, page: page,
			summary: "Two intents of {{ $labels.consumer }} share a key, and the second was not handled" + costs, then: "reused-keys",
		})
	}
	if names := about(outside); names != "" && ours {
		rules = append(rules, alert{
			name: "OutcomeUnknown", expr: `max by (consumer) (oncebox_reconciliations_pending{` + names + `}) > 0`, lasts: 15 * time.Minute, page: page,
			summary: "It is unknown whether {{ $value }} intents of {{ $labels.consumer }} have taken effect" + costs, then: "unknown-outcomes",
		})
	}
	if names := about(func(one design.Action) bool { return one.Kind == design.Message }); names != "" && ours {
		rules = append(rules, alert{
			name: "GivenUp", expr: `sum by (consumer) (increase(oncebox_dead_letters_total{` + names + `}[10m])) > 0`, page: page,
			summary: "{{ $labels.consumer }} has dead-lettered a message" + costs, then: "dead-letters",
		})
	}
	limits := make(map[time.Duration]bool)
	for _, one := range plan.Actions {
		if one.Kind != design.Saga && one.Timeout.Is > 0 {
			limits[one.Timeout.Is] = true
		}
	}
	for _, limit := range slices.Sorted(maps.Keys(limits)) {
		names := consumers(plan, func(one design.Action) bool { return one.Kind != design.Saga && one.Timeout.Is == limit })
		rules = append(rules, alert{
			name: "Slow", lasts: 10 * time.Minute,
			expr: fmt.Sprintf(`histogram_quantile(0.99, sum by (consumer, le) (rate(idempotency_processing_duration_seconds_bucket{%s}[5m]))) > %g`,
				names, limit.Seconds()/2),
			summary: "One run in a hundred of {{ $labels.consumer }} takes more than half of its " + design.Lasting(limit) + " timeout", then: "slow-handlers",
		})
	}
	return rules
}

// outside reports whether the effect of an action is outside the database.
func outside(one design.Action) bool {
	through, has := doorOf(one)
	return has && (through == leased || through == guard && !isEndpoint(one))
}

// everywhere are rules that oncebox has for any system, for those without it.
var everywhere = []alert{{
	name: "DuplicatesSpike", lasts: 10 * time.Minute,
	expr:    `sum by (consumer) (rate(idempotency_duplicates_blocked_total[5m])) > 3 * sum by (consumer) (rate(idempotency_duplicates_blocked_total[1d])) > 1`,
	summary: "{{ $labels.consumer }} is sent more than three times as many duplicates as usual",
}, {
	name: "LockTimeouts", lasts: 15 * time.Minute, expr: `sum by (consumer) (increase(idempotency_lock_timeouts_total[5m])) > 0`,
	summary: "{{ $labels.consumer }} times out waiting for locked intents",
}, {
	name: "OrphansReclaimed", lasts: 30 * time.Minute, expr: `sum by (consumer) (increase(idempotency_orphan_reclaims_total[10m])) > 0`,
	summary: "Processes of {{ $labels.consumer }} keep dying mid-run",
}, {
	name: "KeysFlooded", lasts: 10 * time.Minute,
	expr:    `sum by (consumer) (rate(idempotency_keys_created_total[5m])) > 10 * sum by (consumer) (rate(idempotency_keys_created_total[1d])) > 1`,
	summary: "{{ $labels.consumer }} gets ten times as many new keys as usual: does a client make one for each attempt?",
}, {
	name: "StoreGrows", lasts: time.Hour, expr: `max(idempotency_store_size) > 1.5 * max(idempotency_store_size offset 1d)`,
	summary: "The table of intents has grown by half in a day: see whether clean-up runs",
}}

// consumers is the condition for the label of certain actions; empty for none.
func consumers(plan design.Plan, which func(design.Action) bool) string {
	var names []string
	for _, one := range plan.Actions {
		if which(one) {
			names = append(names, regexp.QuoteMeta(registered(one)))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "consumer=~" + strconv.Quote(strings.Join(names, "|"))
}
