package design_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// the returns an action of the shop, to be changed.
func the(facts design.Facts, name string) *design.Action {
	at := slices.IndexFunc(facts.Actions, func(one design.Action) bool { return one.Name == name })
	return &facts.Actions[at]
}

func planned(change func(design.Facts) design.Facts) design.Plan {
	return design.New(design.Merge(change(designtest.Shop())))
}

func unchanged(shop design.Facts) design.Facts { return shop }

func TestNew_OneFactOneFinding(t *testing.T) {
	t.Parallel()
	before := planned(unchanged).Open
	for want, change := range map[string]struct {
		rule string
		make func(*design.Facts)
	}{
		"No oncebox consumer was found for POST /gifts and payments.": {"unprotected", func(f *design.Facts) {
			the(*f, "payments").Guard.Is = design.Nothing
		}},
		"Duplicates are not blocked yet in billing and transfers. They are only counted.": {"observes", func(f *design.Facts) {
			the(*f, "transfers").Observes = said(true, code)
		}},
		"Stripe forgets keys after 24 hours. payments would retry for 23 h 30 min, and a late retry pays twice, unless dedup/provider makes the call. Stop retrying after 23 hours": {"provider-forgets", func(f *design.Facts) {
			one := the(*f, "payments")
			one.Recovery.Is.Window, one.Calls = 23*time.Hour+30*time.Minute, one.Calls[:1]
		}},
		"The bank may not recognise a repeated call. transfers would retry for 24 hours": {"provider-forgets", func(f *design.Facts) {
			the(*f, "transfers").Recovery = said(design.Recovery{Path: design.Repeat, Window: day}, code)
		}},
		"Adyen knows a key only in the region where it was sent.": {"provider-regional", func(f *design.Facts) {
			f.Runs.Is = design.SeveralRegions
		}},
		"The retention of transfers is too short. It is 7 days, but duplicates can arrive for 7 days, and a late one takes effect again.": {"retention-below-horizon", func(f *design.Facts) {
			the(*f, "transfers").Horizon.Is = 7 * day
		}},
		"PayPal remembers keys longer than payments. It keeps them for 45 days, and we keep them for 7 days.": {"retention-below-provider", func(f *design.Facts) {
			the(*f, "payments").Calls[2].Is = "paypal-payments-v2"
		}},
		"Two processes can handle the same intent in orders. A run may take 90 s, and after 30 s another takes over.": {"lease-below-run", func(f *design.Facts) {
			one := the(*f, "orders")
			one.Guard.Is, one.Timeout = design.Own, said(90*time.Second, answer)
		}},
		"Clients can get each other’s answers in orders.": {"scope-everyone", func(f *design.Facts) {
			the(*f, "orders").Scope = said(design.Everyone, code)
		}},
		"The whole message is the key in transfers.": {"whole-message-key", func(f *design.Facts) {
			the(*f, "transfers").Key.Is.How = "the whole message"
		}},
		"Two keys of orders can collide. They have 32 random bits: 77,000 keys within 7 days give an even chance of a collision": {"keys-collide", func(f *design.Facts) {
			the(*f, "orders").Key.Is.Bits = 32
		}},
		"A different intent with the same key is dropped in transfers.": {"no-fingerprint", func(f *design.Facts) {
			the(*f, "transfers").Fingerprint.Is = false
		}},
		"No clean-up was found.": {"no-clean-up", func(f *design.Facts) {
			f.Sweeps = design.Fact[string]{}
		}},
		"invoice can get the same row twice. billing and orders write to it, and no unique index stops the second row. Specify which": {"shared-table", func(f *design.Facts) {
			f.Once = nil
		}},
		"invoice can get two rows for one order_id. billing and orders write to it, and no known unique index stops the second row.": {"shared-table", func(f *design.Facts) {
			f.Schema = design.Fact[int]{}
		}},
		"Columns that must be unique have no unique index: parcel (order_id).": {"missing-index", func(f *design.Facts) {
			f.Once = append(f.Once, said(design.Unique{Table: "parcel", Columns: []string{"order_id"}}, answer))
		}},
		"A payment at the bank has two entry points: payouts and transfers.": {"two-ways", func(f *design.Facts) {
			f.Actions = append(f.Actions, *the(*f, "transfers"))
			f.Actions[len(f.Actions)-1].Name = "payouts"
		}},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			after := planned(func(f design.Facts) design.Facts { change.make(&f); return f }).Open
			var fresh []design.Finding
			for _, one := range after {
				if !slices.ContainsFunc(before, func(old design.Finding) bool { return old.Text.String() == one.Text.String() }) {
					fresh = append(fresh, one)
				}
			}
			require.Len(t, fresh, 1)
			require.Equal(t, change.rule, fresh[0].Rule)
			require.Contains(t, fresh[0].Text.String(), want)
			require.NotEmpty(t, fresh[0].From)
		})
	}
}

func TestNew_AnIndexThatStopsTheSecondRowIsEnough(t *testing.T) {
	t.Parallel()
	with := func(columns ...string) []string {
		return rules(planned(func(f design.Facts) design.Facts {
			f.Once = append(f.Once, said(design.Unique{Table: "invoice", Columns: columns, Held: true}, database))
			return f
		}))
	}
	careful := unguarded(2)
	for i := range careful.Actions {
		careful.Actions[i].Writes = []design.Fact[design.Write]{said(design.Write{Table: "shows", Conflict: i > 0}, code)}
	}
	require.Contains(t, rules(design.New(careful)), "shared-table")
	careful.Actions[0].Writes[0].Is.Conflict = true
	require.NotContains(t, rules(design.New(careful)), "shared-table", "each reckons with a row that is there")

	require.NotContains(t, with("order_id"), "shared-table")
	require.Contains(t, with("id"), "shared-table", "nobody writes that column, so each row has another")
}

func TestNew_WhatIsFoundInSeveralPlacesIsToldOnce(t *testing.T) {
	t.Parallel()
	noted := func(rule string, line int) design.Finding {
		return design.Finding{Rule: rule, Text: document.Textf("**It acks by itself.**"), From: []document.Source{{By: document.Program, File: "main.go", Line: line}}}
	}
	open := design.New(design.Facts{Noted: []design.Finding{noted("nats-auto-ack", 1), noted("nats-auto-ack", 2)}}).Open
	require.Len(t, open, 1)
	require.Len(t, open[0].From, 2)

	blind := billing(code, func(a *design.Action) {
		a.Key, a.Fingerprint = said(design.Key{How: "metadata order_id", By: design.Server}, code), said(false, usual)
	})
	blind.Noted = []design.Finding{noted("no-fingerprint", 1)}
	require.Equal(t, []string{"no-fingerprint", "no-clean-up"}, rules(design.New(blind)))

	tables := unguarded(2)
	for i := range tables.Actions {
		tables.Actions[i].Calls = nil
		tables.Actions[i].Writes = []design.Fact[design.Write]{said(design.Write{Table: "shows"}, code), said(design.Write{Table: "tickets"}, code)}
	}
	open = design.New(tables).Open
	require.Len(t, open, 2)
	require.Contains(t, open[1].Text.String(), "shows and tickets can get the same row twice. Several handlers write to each of them,")
}

func TestNew_ARefundIsNoSecondWayToAPayment(t *testing.T) {
	t.Parallel()
	open := func(purposes ...design.Purpose) []design.Finding {
		facts := design.Facts{}
		for i, one := range purposes {
			facts.Actions = append(facts.Actions, design.Action{
				Name: string(rune('a' + i)), Calls: []design.Fact[string]{said("stripe-v1", code)},
				Deals: []design.Fact[design.Deal]{said(design.Deal{With: "stripe-v1", For: one}, code)},
			})
		}
		return design.New(design.Merge(facts)).Open
	}
	require.Empty(t, open(design.Payment, design.Refund, design.Payout, "", ""))
	found := open(design.Refund, design.Payment, design.Refund)
	require.Len(t, found, 1)
	require.Contains(t, found[0].Text.String(), "A refund at Stripe has two entry points: a and c. An order that passes through two of them gets two keys, and is refunded twice.")
}
