package program

import (
	"cmp"
	"go/ast"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/design/syntax"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// httpGuard reads a guard of HTTP endpoints.
func (r *reader) httpGuard(g *guard, config syntax.Value) {
	g.Kind, g.Guard = design.Request, fact(design.Lease, r.at(g.made))
	g.Retention = r.length(config, "Retention", known(consumer.DefaultRetention, r.facts.Worded(whyRetention)))
	g.Timeout = r.length(config, "HandlerTimeout", known(defaults.HandlerTimeout, ""))
	g.creates = r.unset(config, "Applies")
	r.observes(g, config)
	r.leasing(g, config)
	r.secondTry(config)
	if scope, set := r.set(config, "Scope"); set {
		r.scopeOf(g, scope)
	}
	header, at := httpguard.DefaultHeader, r.at(g.made)
	if own, set := r.set(config, "Header"); set {
		header, at = r.nameOr(own, "…"), r.at(own.Expr)
	}
	g.Key = fact(design.Key{How: "header " + header, Example: "8e03978e-40d5-43e8-bc93-6894a57f9324", By: design.Client}, at)
	if predictable, _ := r.option(config, "PredictableKeys"); predictable == "" || predictable == "false" {
		g.Key.Is.Bits = 74 // of a UUID of version 7, the weakest that is let in: see dedup.VetStrength
	}
	g.Fingerprint = fact(true, r.at(g.made)) // always, with method and path
	if status, at := r.option(config, "KeyReusedStatus"); status == "StatusConflict" || status == "409" {
		g.ReusedStatus = fact(http.StatusConflict, at)
	}
	if fields, set := r.set(config, "Fields"); set {
		r.compared(g, fields)
	}
	if r.unset(config, "Fields") {
		g.Compared = append(g.Compared, known("the whole request", ""))
	}
}

// endpoint reads a guard whose requests run in a transaction.
func (r *reader) endpoint(g *guard, config syntax.Value) {
	r.httpGuard(g, config)
	g.Guard, g.Lease = fact(design.Transaction, r.at(g.made)), design.Fact[time.Duration]{}
	g.Recovery = known(design.Recovery{Path: design.RollBack}, "key, effect and answer are committed together, or none is")
}

// secondTry reads what a request gets while another with its key is in progress. Of several guards, one that
// refuses decides: clients have to expect it.
func (r *reader) secondTry(config syntax.Value) {
	switch hold := r.length(config, "BusyHold", known(time.Duration(0), "")); {
	case hold.Is < 0:
		r.facts.SecondTry = fact(design.Refused, hold.From...)
	case hold.Known() && !r.facts.SecondTry.Known():
		r.facts.SecondTry = fact(design.Waits, hold.From...)
	}
}

// senders are those whose rules are known, by their functions.
var senders = map[string]func() webhook.Sender{
	"Adyen":            func() webhook.Sender { return webhook.Adyen() },
	"CloudEvents":      func() webhook.Sender { return webhook.CloudEvents(webhook.Token{}) },
	"EventBridge":      func() webhook.Sender { return webhook.EventBridge(webhook.Token{}) },
	"GitHub":           func() webhook.Sender { return webhook.GitHub() },
	"GitLab":           func() webhook.Sender { return webhook.GitLab() },
	"HubSpot":          func() webhook.Sender { return webhook.HubSpot("") },
	"Meta":             func() webhook.Sender { return webhook.Meta("") },
	"MicrosoftGraph":   func() webhook.Sender { return webhook.MicrosoftGraph() },
	"Mollie":           func() webhook.Sender { return webhook.Mollie(nil) },
	"PayPal":           func() webhook.Sender { return webhook.PayPal("", webhook.Certificates{}) },
	"PubSub":           func() webhook.Sender { return webhook.PubSub("", nil, nil) },
	"SNS":              func() webhook.Sender { return webhook.SNS(nil, webhook.Certificates{}) },
	"SendGrid":         func() webhook.Sender { return webhook.SendGrid() },
	"Shopify":          func() webhook.Sender { return webhook.Shopify() },
	"Slack":            func() webhook.Sender { return webhook.Slack() },
	"StandardWebhooks": func() webhook.Sender { return webhook.StandardWebhooks("") },
	"Stripe":           func() webhook.Sender { return webhook.Stripe() },
	"Twilio":           func() webhook.Sender { return webhook.Twilio("") },
}

// What package webhook takes where nothing is set.
const (
	webhookResends = 30 * 24 * time.Hour
	webhookSpare   = 7 * 24 * time.Hour
	webhookTimeout = 8 * time.Second
)

// webhook reads a door for another company's events.
func (r *reader) webhook(g *guard, config syntax.Value) {
	g.Kind, g.Guard = design.Webhook, fact(design.Transaction, r.at(g.made))
	g.Recovery = known(design.Recovery{Path: design.RollBack}, "the sender is told to try again unless the event is committed")
	g.Scope = known(design.Account, "")
	g.Again = append(g.Again, known(design.WebhookResend, ""))
	whose, resends, timeout := "another company", webhookResends, webhookTimeout
	if sender, set := r.set(config, "Sender"); set {
		g.Key = fact(design.Key{How: "the event's id", Example: "evt_1", By: design.Other}, r.at(sender.Expr))
		made, _ := r.made(sender)
		if call, is := made.Expr.(*ast.CallExpr); is {
			if from, name := r.Outside(call.Fun); from == inWebhook && senders[name] != nil {
				rules := senders[name]()
				whose, resends, timeout = name, cmp.Or(rules.Resends, resends), cmp.Or(rules.Timeout, timeout)
			}
		}
		g.Horizon = known(resends, whose+" can send an event again that long")
		if len(r.Field(sender, "Resends")) > 0 {
			g.Horizon = r.length(sender, "Resends", g.Horizon)
		}
	}
	if resends := g.Horizon; resends.Known() {
		g.Retention = r.length(config, "Retention", known(resends.Is+webhookSpare, "it is a week longer than the sender's retry period"))
	}
	g.Timeout = r.length(config, "Timeout", known(timeout, ""))
	g.Does = fact("receives the events of "+whose, r.at(g.made))
	if topic := r.textOf(config, "Topic"); topic != "" {
		g.Does.Is += ", and forwards them to topic " + topic
	}
	forwarded := design.Publication{Via: design.Outbox, Topic: r.textOf(config, "Topic")}
	if keys := r.results(config, "OrderingKey"); len(keys) == 1 {
		forwarded.Order = r.orderOf(keys[0])
	} else if r.unset(config, "OrderingKey") {
		forwarded.Order = design.Unordered
	}
	g.Publishes = append(g.Publishes, fact(forwarded, r.at(g.made)))
	g.Observes, g.Fingerprint = known(false, ""), known(false, "")
}
