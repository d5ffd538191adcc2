package doctor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/store"
)

// resends is how many days later each webhook sender can resend an event. docs/webhooks.md has the reasons.
var resends = map[string]int{
	"stripe": 30, "adyen": 30, "paypal": 30, "github": 7, "gitlab": 7, "shopify": 2, "standardwebhooks": 90,
	"slack": 2, "twilio": 1, "sendgrid": 3, "sns": 14, "eventbridge": 14, "microsoftgraph": 1, "hubspot": 3, "mollie": 30,
}

// endless exceeds the resend period of every sender.
const endless = 400 * day

func retentionChecks() []check {
	return []check{
		{Finding{
			Rule: "retention-below-horizon", Severity: Wrong,
			Means:  "A consumer's claims expire while their messages can still be redelivered",
			Hurts:  "A late redelivery takes effect a second time",
			Remedy: "Set Retention to more than Horizon",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				if set := one.Settings; set.Horizon > 0 && set.Retention <= set.Horizon {
					find(one.Consumer.Name, "claims are kept for %s, and messages may be redelivered for %s", span(set.Retention), span(set.Horizon))
				}
			}
		}},
		{Finding{
			Rule: "broker-can-lose", Severity: Risky,
			Means:  "A service has found a setting by which its broker can drop a message",
			Hurts:  "After a long outage, many restarts or the loss of a node, messages are gone without a dead letter",
			Remedy: "Change the topic or queue as line 9 of docs/checklist.md says. On RabbitMQ, also set Subscriber.ManagementURL, and restart the service",
		}, func(f Facts, find finder) {
			for _, name := range slices.Sorted(maps.Keys(f.standings)) {
				for _, risk := range f.standings[name].Risks {
					find(name, "%s", risk)
				}
			}
		}},
		{Finding{
			Rule: "retention-below-sender", Severity: Risky,
			Means:  "A consumer is named after a webhook sender that can resend events after their claims have expired",
			Hurts:  "An event that is resent manually takes effect twice",
			Remedy: "Receive the events with consumer/webhook, which has a preset for the sender, or set Horizon and Retention",
		}, retentionBelowSender},
		{Finding{
			Rule: "retention-endless", Severity: Advice,
			Means:  "Claims are kept for longer than a year",
			Hurts:  "The store grows with every message. docs/performance.md gives the size of a claim; stored answers add to that",
			Remedy: "Lower Retention to what Horizon requires. For permanent uniqueness, use a unique constraint on your own table",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				if one.Settings.Retention > endless && one.Settings.Retention < horizon.Indefinite {
					find(one.Consumer.Name, "claims are kept for %s", span(one.Settings.Retention))
				}
			}
		}},
	}
}

// undeclared returns the reports of message consumers without a horizon.
func (f Facts) undeclared() (reports []store.Reported) {
	for _, one := range f.current() {
		if one.Settings.Front == "messages" && one.Settings.Horizon == 0 {
			reports = append(reports, one)
		}
	}
	return reports
}

// retentionBelowSender finds nothing if a consumer/webhook endpoint is in use, since that already blocks duplicates.
func retentionBelowSender(f Facts, find finder) {
	if slices.ContainsFunc(f.current(), func(one store.Reported) bool { return one.Settings.Front == "webhook" }) {
		return
	}
	for _, one := range f.undeclared() {
		for _, sender := range slices.Sorted(maps.Keys(resends)) {
			late := time.Duration(resends[sender]) * day
			if one.Settings.Path == "transactional" && one.Settings.Retention <= late && strings.Contains(strings.ToLower(one.Consumer.Name), sender) {
				find(one.Consumer.Name, "claims are kept for %s, and %s can send an event again for %s", span(one.Settings.Retention), sender, span(late))
			}
		}
	}
}
