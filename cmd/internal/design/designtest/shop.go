// Package designtest provides the design of a sample shop for tests.
package designtest

import (
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

const day = 24 * time.Hour

func code(line int) document.Source {
	return document.Source{By: document.Program, File: "shop/protect.go", Line: line}
}

func said(line int) document.Source {
	return document.Source{By: document.Person, File: "oncebox.yaml", Line: line}
}

func fact[T any](is T, from ...document.Source) design.Fact[T] {
	if len(from) == 0 {
		from = []document.Source{code(1)}
	}
	return design.Fact[T]{Is: is, From: from}
}

func because[T any](is T, why string) design.Fact[T] {
	return design.Fact[T]{Is: is, Why: why, From: []document.Source{said(9)}}
}

func every[T any](all ...T) (facts []design.Fact[T]) {
	for _, one := range all {
		facts = append(facts, fact(one))
	}
	return facts
}

func money(text string) design.Fact[design.Damage] {
	return fact(design.Damage{Kind: design.Money, Text: text}, said(12))
}

// Shop returns the facts of a shop that takes orders, charges cards and writes invoices. Its answers contain HTML,
// Markdown, line breaks and right-to-left text.
func Shop() design.Facts {
	order := fact(design.Key{How: "metadata order_id", Example: "order-61", By: design.Server}, code(41))
	invoice := func(line int) []design.Fact[design.Write] {
		return []design.Fact[design.Write]{fact(design.Write{Table: "invoice", Columns: []string{"order_id"}, Tx: true}, code(line))}
	}
	return design.Facts{
		System: fact("Shop", said(6)), Language: fact("Go"), Framework: fact("Watermill"), Database: fact("PostgreSQL"),
		Runs: because(design.SeveralServers, "two in each of two halls"),
		Actions: []design.Action{{
			Name: "checkout", Kind: design.Saga, Guard: fact(design.Steps, code(20)), Places: []document.Source{code(20)},
			Does:        fact("sells an order: reserves the stock, charges the card, confirms", code(18)),
			Damage:      money("the customer gets two parcels and pays for both"),
			Again:       every(design.DoubleClick, design.ClientRetry),
			Key:         fact(design.Key{How: "the order's id", Example: "order-61", By: design.Server}, code(22)),
			Scope:       because(design.Everyone, "order ids are ours and unique already"),
			Fingerprint: fact(true, code(23)),
			Compared: []design.Fact[string]{
				because("item", "another thing"), because("pieces", "more or fewer of it"), because("cents", "a price < or > the one shown must not be charged"),
			},
			Ignored:   []design.Fact[string]{because("payment", "the saga writes it down itself, after the charge")},
			Recovery:  fact(design.Recovery{Path: design.Resume}),
			Retention: design.Fact[time.Duration]{Is: 30 * day, Why: "no customer returns to a basket later", From: []document.Source{code(24)}},
			Steps: []design.Step{
				{Name: "reserve", Kind: "commanded", Undo: "commanded", Attempts: 10},
				{Name: "charge", Kind: "leased", Undo: "leased", Attempts: 10, By: "payments"},
				{Name: "confirm", Kind: "local", Attempts: 10},
			},
		}, {
			Name: "payments", Kind: design.Message, Guard: fact(design.Lease, code(40)), Places: []document.Source{code(40)},
			Does:  fact("charges and refunds cards", code(38)),
			Topic: fact("payments", code(47)), Broker: fact("nats", code(47)),
			Damage: money("the customer is charged twice"), Again: every(design.Redelivery),
			Key: order, Scope: fact(design.Everyone), Fingerprint: fact(true, code(42)),
			Compared:  []design.Fact[string]{because("cents", "another amount is another payment")},
			Recovery:  fact(design.Recovery{Path: design.Repeat, Window: 23 * time.Hour}, code(43)),
			Lease:     fact(30*time.Second, code(44)),
			Timeout:   fact(30*time.Second, document.Source{By: document.Known}),
			Retention: fact(7*day, document.Source{By: document.Known}), Horizon: fact(3*day, code(45)),
			Answers: fact("full"), Calls: every("stripe-v1", "adyen", "paypal-orders-v2"),
		}, {
			Name: "transfers", Kind: design.Message, Guard: fact(design.Lease, code(50)), Places: []document.Source{code(50)},
			Does:  fact("pays by bank transfer", code(48)),
			Topic: fact("transfers", code(57)), Broker: fact("nats", code(57)),
			Damage: money("we pay twice, and get it back only if the receiver agrees"), Again: every(design.Redelivery),
			Key: order, Scope: fact(design.Everyone), Fingerprint: fact(true, code(52)),
			Compared: []design.Fact[string]{because("cents", "another amount is another transfer")},
			Recovery: fact(design.Recovery{Path: design.Decide}, code(53)),
			Lease:    fact(30*time.Second, code(54)), Retention: fact(7*day, document.Source{By: document.Known}), Horizon: fact(3*day, code(55)),
			Calls: every("bank-transfer"),
		}, {
			Name: "orders", Kind: design.Request, Guard: fact(design.Lease, code(60)), Places: []document.Source{code(60)},
			Does: fact("takes an order and writes its invoice", code(58)), Route: fact("POST /orders", code(67)),
			Damage: money("the customer gets two invoices | pays both\n<script>alert(`1`)</script> & **more**"),
			Again:  every(design.DoubleClick, design.ClientRetry),
			Key:    fact(design.Key{How: "header Idempotency-Key", Example: "8e03978e-40d5-43e8-bc93-6894a57f9324", By: design.Client, Bits: 122}, code(61)),
			Scope:  because(design.User, "customers choose these keys, and must never get each other's answers"), Fingerprint: fact(true, code(62)),
			Compared: []design.Fact[string]{because("the whole request", "nothing in it may differ")},
			Recovery: fact(design.Recovery{Path: design.Repeat, Window: day}, code(63)),
			Lease:    fact(30*time.Second, code(64)), Retention: fact(7*day, document.Source{By: document.Known}),
			Answers: because("full", "an order number, nothing personal"),
			Writes:  invoice(66),
		}, {
			Name: "stripe", Kind: design.Webhook, Guard: fact(design.Transaction, code(70)), Places: []document.Source{code(70)},
			Does: fact("takes in Stripe's events", code(68)), Route: fact("POST /webhooks/stripe", code(77)),
			Damage: fact(design.Damage{Kind: design.None, Text: "billing gets the event twice, and knows it"}, said(30)),
			Again:  every(design.WebhookResend), Key: fact(design.Key{How: "the event's id", Example: "evt_1", By: design.Other}, code(71)),
			Scope: fact(design.Account), Recovery: fact(design.Recovery{Path: design.RollBack}),
			Retention: fact(37*day, document.Source{By: document.Known}), Horizon: fact(30*day, document.Source{By: document.Known}),
		}, {
			Name: "billing", Kind: design.Message, Guard: fact(design.Transaction, code(80)), Places: []document.Source{code(80)},
			Observes: fact(true, code(82)),
			Does:     fact("writes an invoice for each payment that Stripe reports", code(78)),
			Topic:    fact("payments", code(87)), Broker: fact("nats", code(87)),
			Damage: money("one payment has two invoices: חשבונית"), Again: every(design.Redelivery),
			Key: fact(design.Key{How: "the event's id", Example: "evt_1", By: design.Other}, code(81)), Scope: fact(design.Account),
			Recovery:  fact(design.Recovery{Path: design.RollBack}),
			Retention: fact(7*day, document.Source{By: document.Known}), Horizon: fact(3*day, code(83)),
			Writes: invoice(86),
		}, {
			Name: "POST /gifts", Kind: design.Request, Guard: fact(design.Nothing, code(91)), Places: []document.Source{code(91)},
			Does: fact("sends a voucher", code(90)), Route: fact("POST /gifts", code(91)),
			Again: every(design.DoubleClick, design.ClientRetry), Calls: every("stripe-v1"),
		}},
		Once:   []design.Fact[design.Unique]{fact(design.Unique{Table: "invoice", Columns: []string{"order_id"}}, said(45))},
		Sweeps: fact("sweeper", code(95)), Relays: every("jetstream"),
		Imports: every("github.com/ThreeDotsLabs/watermill", "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats", "github.com/stripe/stripe-go/v84"),
		Schema:  fact(5, document.Source{By: document.Running}),
	}
}
