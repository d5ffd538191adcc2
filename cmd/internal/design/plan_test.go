package design_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/consumer"
)

func sentences(all []document.Paragraph) (texts []string) {
	for _, one := range all {
		texts = append(texts, one.Text.String())
	}
	return texts
}

func names(plan design.Plan) (all []string) {
	for _, one := range plan.Actions {
		all = append(all, one.Name)
	}
	return all
}

// unguarded is a program that uses nothing: each third handler writes, each seventh pays.
func unguarded(handlers int) (f design.Facts) {
	f.Language, f.Framework = said("Go", code), said("Watermill", code)
	for i := range handlers {
		one := design.Action{Name: fmt.Sprintf("handler%02d", i), Kind: design.Message, Guard: said(design.Nothing, code)}
		if i%3 == 0 {
			one.Writes = []design.Fact[design.Write]{said(design.Write{Table: fmt.Sprintf("table%d", i)}, code)}
		}
		if i%7 == 1 {
			one.Calls = []design.Fact[string]{said("stripe-v1", code)}
		}
		f.Actions = append(f.Actions, one)
	}
	return f
}

func TestNew_DecisionsAreMadeOfFacts(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{
		"A write commits with its claim, the row that marks it as done. In stripe they share one transaction: both commit, or neither.",
		"A payment is retried with its original key for at most 23 hours. Stripe forgets keys after 24 hours; after that, the same call could pay twice. " +
			"After the allowed number of attempts, payments parks it sooner.",
		"A bank transfer is never retried automatically. The bank would pay twice. After a crash, an operator checks the bank statement.",
		"When checkout fails, completed steps are compensated in reverse order: first charge, then reserve. If that is not possible, the saga is parked for an operator.",
		"A second click has no second effect. It gets the first request’s answer, once that is available. The same key with different content is refused.",
		"After a crash orders may run again with the same key, for 24 hours. After that, the intent is parked for an operator.",
		"Completed operations are remembered for 7 days. Messages are redelivered for 3 days at most. In stripe it is 37 days, since duplicates can arrive there for 30 days.",
	}, sentences(planned(unchanged).Decided))

	require.Contains(t, sentences(planned(func(f design.Facts) design.Facts {
		the(f, "payments").Recovery.Is.Window = 5 * time.Hour
		return f
	}).Decided)[1], "for at most 5 hours. PayPal forgets keys after 6 hours;")
	require.Empty(t, design.New(unguarded(3)).Decided, "nothing was")

	reasons := kept(7*day, usual)
	reasons.Actions[0].Retention.Why = "a bug can be mended the week after"
	reasons.Actions = append(reasons.Actions, kept(30*day, answer).Actions...)
	reasons.Actions[1].Name, reasons.Actions[1].Guard = "sales", said(design.Steps, code)
	reasons.Actions[1].Retention.Why = "nobody comes back later"
	require.Equal(t, []string{"Completed operations are remembered for 7 days. A bug can be mended the week after. In sales it is 30 days: nobody comes back later."},
		sentences(design.New(reasons).Decided))
}

func TestNew_EachWayOfRecoveryHasItsSentence(t *testing.T) {
	t.Parallel()
	for path, want := range map[design.Path]string{
		design.RollBack: "A write commits with its claim, the row that marks it as done. In billing they share",
		design.Ask:      "After a crash, the outcome is looked up first. Nothing is retried in billing until the remote service reports it.",
		design.Decide:   "There is no automatic retry of billing. After a crash, an operator determines the outcome.",
		design.Abandon:  "Work interrupted by a crash is abandoned in billing.",
	} {
		decided := design.New(billing(code, func(a *design.Action) { a.Recovery = said(design.Recovery{Path: path}, code) })).Decided
		require.Len(t, decided, 1)
		require.Contains(t, decided[0].Text.String(), want)
		require.NotEmpty(t, decided[0].From)
	}
}

func TestNew_TheCostliestComesFirst(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"POST /gifts", "billing", "checkout", "orders", "payments", "transfers", "stripe"}, names(planned(unchanged)))
	require.Equal(t, []string{"handler01", "handler00", "handler03", "handler02"}, names(design.New(unguarded(4))), "by what they do, if nobody has said what they cost")
}

func TestNew_WhatNobodyHasSaidIsAssumed(t *testing.T) {
	t.Parallel()
	const atOnce = "A duplicate may be rejected immediately while the first attempt is running. Its sender will retry."
	for want, change := range map[string]func(*design.Facts){
		atOnce: func(*design.Facts) {},
		"Users double-click, and clients retry when they get no answer. So orders must recognise a repeated request by its key.": func(f *design.Facts) { the(*f, "orders").Again = nil },
		"The system runs in one region. In several, Adyen would not recognise a call that comes from another one.":               func(f *design.Facts) { f.Runs = design.Fact[design.Runs]{} },
		"A retention of 7 days is enough. A later duplicate takes effect again in POST /gifts.":                                  func(*design.Facts) {},
		"Messages are not redelivered after the retention. If the broker keeps them longer, old messages can take effect again in transfers.": func(f *design.Facts) {
			the(*f, "transfers").Horizon, the(*f, "transfers").Retention.From = design.Fact[time.Duration]{}, []document.Source{{By: document.Program}}
		},
		"The stack is not specified, so the tables are for PostgreSQL, and the code must be adapted.": func(f *design.Facts) { f.Language = design.Fact[string]{} },
		"The system’s data is in PostgreSQL. For another database the tables must be adapted.":        func(f *design.Facts) { f.Database = design.Fact[string]{} },
	} {
		require.Contains(t, sentences(planned(func(f design.Facts) design.Facts { change(&f); return f }).Assumed), want)
	}
	require.NotContains(t, sentences(planned(func(f design.Facts) design.Facts {
		f.SecondTry = said(design.Refused, answer)
		return f
	}).Assumed), atOnce)
	require.EqualValues(t, consumer.DefaultRetention, design.UsualRetention)
	require.EqualValues(t, consumer.DefaultLease, design.UsualLease)
}

func TestNew_WhoSendsAgainFollowsFromTheKind(t *testing.T) {
	t.Parallel()
	plan := design.New(unguarded(1))
	require.Equal(t, []design.Fact[design.Sender]{said(design.Redelivery, usual)}, plan.Actions[0].Again)
}

func TestNew_ASystemWithoutProtectionGetsAnOrderToBuildIn(t *testing.T) {
	t.Parallel()
	plan := design.New(design.Merge(unguarded(60)))
	require.Equal(t, "No oncebox consumer was found for handler01, handler08, handler15, handler22 and 56 others. What a duplicate does there is not verified. Start with the costliest action.", plan.Open[1].Text.String())
	require.Len(t, plan.Open, 2, "it is told of all at once")
	require.Len(t, plan.Unmet, 3, "one for each way to mend it")
	require.Equal(t, "Create the tables: oncebox migrate up.", plan.Build[0].Do.String())
	require.Equal(t, "Run handler01 in observe mode: Mode: dedup.Observe. It makes payments.", plan.Build[1].Do.String())
	require.Equal(t, []design.State{design.Now, design.Next, design.Next}, []design.State{plan.Build[0].State, plan.Build[1].State, plan.Build[2].State})
}

var anyMark = regexp.MustCompile("`|\\*\\*|\\]\\(|%!|%[sdv]|  ")

// Every text of every plan that the tests make.
func TestNew_TextsHaveNoMarksLeft(t *testing.T) {
	t.Parallel()
	for _, plan := range []design.Plan{planned(unchanged), design.New(unguarded(60)), design.New(described()), design.New(design.Facts{})} {
		for _, text := range texts(plan) {
			require.NotRegexp(t, anyMark, text.String())
			require.Regexp(t, `[.?]$`, text.String())
			for _, span := range text {
				require.Regexp(t, `^(#[a-z-]+)?$`, span.To)
			}
		}
	}
}

func texts(plan design.Plan) (all []document.Text) {
	for _, one := range slices.Concat(plan.Decided, plan.Assumed) {
		all = append(all, one.Text)
	}
	for _, one := range plan.Open {
		all = append(all, one.Text)
	}
	for _, one := range plan.Unmet {
		all = append(all, one.Missing, one.Instead)
	}
	for _, one := range plan.Build {
		all = append(all, one.Do, one.Safe, one.Back)
	}
	return all
}

func TestNew_NamesStayText(t *testing.T) {
	t.Parallel()
	const odd = "a`b**c**[d](#e)\n%s<i>|"
	facts := unguarded(1)
	facts.Actions[0].Name = odd
	found := 0
	for _, text := range texts(design.New(facts)) {
		found += strings.Count(text.String(), odd)
		require.NotRegexp(t, anyMark, strings.ReplaceAll(text.String(), odd, "name"))
		require.NotContains(t, strings.ReplaceAll(text.String(), odd, "name"), "<i>")
	}
	require.Positive(t, found)
}

// described is a system that only people have said something of.
func described() design.Facts {
	charge := design.Action{
		Name: "charge", Kind: design.Request, Does: said("charges a card", answer), Damage: said(design.Damage{Kind: design.Money, Text: "paid twice"}, answer),
		Key: said(design.Key{How: "the order's id", By: design.Server}, answer), Calls: []design.Fact[string]{said("stripe", answer)},
		Recovery: said(design.Recovery{Path: design.Repeat, Window: 23 * time.Hour}, answer),
	}
	return design.Facts{
		Language: said("Java", answer), Database: said("MySQL", answer),
		Actions: []design.Action{charge, {Name: "mail", Does: said("sends a mail", answer)}},
	}
}

func TestNew_ASystemOfAnotherStackIsPlannedToo(t *testing.T) {
	t.Parallel()
	plan := design.New(design.Merge(described()))
	require.Empty(t, plan.Open, "nobody knows what protects it")
	require.Contains(t, plan.Decided[0].Text.String(), "A payment is retried with its original key for at most 23 hours. Stripe forgets")
	for _, text := range texts(plan) {
		require.NotRegexp(t, `oncebox|dedup\.|consumer\.`, text.String())
	}
	require.Equal(t, design.Now, plan.Build[0].State)

	planned := described()
	planned.Language.Is = "Go"
	require.Contains(t, moves(design.New(planned)), "oncebox migrate up", "a program that is still to be written")
}

func TestNew_AReasonAloneIsNoValue(t *testing.T) {
	t.Parallel()
	reason := design.Fact[time.Duration]{Why: "auditors want it", From: []document.Source{answer}}
	plan := design.New(design.Merge(billing(code, func(a *design.Action) {
		a.Retention, a.Lease, a.Horizon = reason, reason, said(3*day, code)
		a.Recovery = said(design.Recovery{Path: design.Repeat}, code) // for how long, only the running program knows
		a.Calls = []design.Fact[string]{said("stripe-v1", code)}
	})))
	require.Equal(t, []string{"no-clean-up"}, rules(plan))
	for _, text := range texts(plan) {
		require.NotContains(t, text.String(), " 0 ms")
	}
}

func TestNew_WhatSomethingElseProtectsHasNoClaim(t *testing.T) {
	t.Parallel()
	decided := func(guard design.Guard) []string {
		return sentences(design.New(design.Merge(billing(answer, func(a *design.Action) {
			a.Guard, a.Recovery = said(guard, answer), said(design.Recovery{Path: design.RollBack}, answer)
		}))).Decided)
	}
	require.Len(t, decided(design.Transaction), 1)
	require.Empty(t, decided(design.Own))
}

func TestNew_WhatSpeaksOfMoneyComesFirst(t *testing.T) {
	t.Parallel()
	facts := unguarded(1)
	for _, name := range []string{"append-row", "replay", "refund-ticket", "OnPaymentsMade"} {
		facts.Actions = append(facts.Actions, design.Action{Name: name, Kind: design.Message, Guard: said(design.Nothing, code)})
	}
	require.Equal(t, []string{"OnPaymentsMade", "refund-ticket", "handler00", "append-row", "replay"}, names(design.New(facts)))
	facts.Actions[0].Damage = said(design.Damage{Kind: design.Records}, answer)
	require.Equal(t, []string{"OnPaymentsMade", "handler00", "refund-ticket"}, names(design.New(facts))[:3], "somebody has said what it costs")
}
