package chapters_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func known[T any](is T) design.Fact[T] {
	return design.Fact[T]{Is: is, From: []document.Source{{By: document.Program, File: "changed.go", Line: 1}}}
}

func TestWrite_AChangedSettingChangesItsSentence(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		before, after string
		change        func(*design.Facts, *design.Action)
	}{
		"Lease": {"Lease of payments, transfers, orders | 30 s", "Lease of payments | 45 s",
			func(_ *design.Facts, a *design.Action) { a.Lease = known(45 * time.Second) }},
		"Retention": {"Retention of payments | 7 days", "Retention of payments | 9 days",
			func(_ *design.Facts, a *design.Action) { a.Retention = known(9 * 24 * time.Hour) }},
		"Horizon": {"can arrive for 3 days. We keep", "can arrive for 5 days. We keep",
			func(_ *design.Facts, a *design.Action) { a.Horizon = known(5 * 24 * time.Hour) }},
		"Window": {"metadata | runs again under the same key, for 23 hours", "metadata | runs again under the same key, for 20 hours",
			func(_ *design.Facts, a *design.Action) {
				a.Recovery = known(design.Recovery{Path: design.Repeat, Window: 20 * time.Hour})
			}},
		"Recovery": {"during or after the call to Stripe, Adyen or PayPal", "Stripe, Adyen or PayPal is asked for the outcome",
			func(_ *design.Facts, a *design.Action) { a.Recovery = known(design.Recovery{Path: design.Ask}) }},
		"Damage": {"the customer is charged twice", "Patience: somebody waits",
			func(_ *design.Facts, a *design.Action) {
				a.Damage = known(design.Damage{Kind: design.Patience, Text: "somebody waits"})
			}},
		"Fingerprint": {"payments | cents: another amount", "payments compares nothing: each has its own key.",
			func(_ *design.Facts, a *design.Action) {
				a.Compared, a.Fingerprint = nil, design.Fact[bool]{Why: "each has its own key", From: a.Places}
			}},
		"Observes": {"during or after the call to Stripe, Adyen or PayPal", "The next attempt repeats all the work, because duplicates are not blocked yet.",
			func(_ *design.Facts, a *design.Action) { a.Observes = known(true) }},
		"SecondTry": {"gets status 409 at once", "waits for the answer of the first",
			func(f *design.Facts, _ *design.Action) { f.SecondTry = known(design.Waits) }},
		"Sweeps": {"A Sweeper in the program removes", "Clean-up is not set up",
			func(f *design.Facts, _ *design.Action) { f.Sweeps = design.Fact[string]{} }},
		"Once": {"CREATE UNIQUE INDEX CONCURRENTLY invoice_order_id_once ON invoice (order_id);", "A unique index allows only one row in invoice for each order_id",
			func(f *design.Facts, _ *design.Action) { f.Once[0].Is.Held = true }},
		"Guard": {"Not built yet for POST /gifts", "Not built yet for payments and POST /gifts",
			func(_ *design.Facts, a *design.Action) { a.Guard = known(design.Nothing) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, said(shop(nil)), one.before)
			changed := said(shop(func(f *design.Facts) { one.change(f, action(t, f, "payments")) }))
			require.NotContains(t, changed, one.before)
			require.Contains(t, changed, one.after)
		})
	}
}

func TestWrite_EachActionHasItsRecoveryPath(t *testing.T) {
	t.Parallel()
	written := shop(nil)
	for _, id := range []string{"actions", "partial-failure"} {
		var rows []string
		for _, block := range section(t, written, id).Blocks {
			if table, is := block.(document.Table); is {
				for _, row := range table.Rows {
					require.NotEmpty(t, row.From, "row %s does not say where it is from", row.Cells[0])
					require.NotEmpty(t, row.Cells[len(row.Cells)-1].String())
					rows = append(rows, strings.Split(row.Cells[0].String(), "\n")[0])
				}
			}
		}
		for _, one := range designtest.Shop().Actions {
			require.Contains(t, rows, one.Name, "section %s", id)
		}
	}
}

func TestWrite_EachPathHasItsOwnWords(t *testing.T) {
	t.Parallel()
	told := make(map[string]design.Path)
	for _, path := range []design.Path{design.RollBack, design.Repeat, design.Ask, design.Decide, design.Abandon, design.Resume} {
		written := shop(func(f *design.Facts) {
			f.Actions = []design.Action{*action(t, f, "payments")}
			f.Actions[0].Recovery = known(design.Recovery{Path: path, Window: time.Hour})
		})
		for _, id := range []string{"actions", "partial-failure"} {
			for _, block := range section(t, written, id).Blocks {
				if table, is := block.(document.Table); is {
					cells := table.Rows[0].Cells
					words := cells[len(cells)-1].String()
					require.NotContains(t, strings.ToLower(words), "decided")
					require.Empty(t, told[words], "%s", words)
					told[words] = path
				}
			}
		}
	}
	require.Len(t, told, 12)
}

func TestWrite_WhatPeopleWriteStaysText(t *testing.T) {
	t.Parallel()
	const evil = "a`b` **c** [d](#e) %s | <i>\n--> \u202ef"
	written := shop(func(f *design.Facts) {
		f.System = known(evil)
		f.Once[0].Is = design.Unique{Table: evil, Columns: []string{evil}}
		one := action(t, f, "payments")
		one.Name, one.Topic, one.Broker, one.Calls = evil, known(evil), known(evil), append(one.Calls, known(evil))
		one.Does, one.Damage = known(evil), known(design.Damage{Kind: design.Money, Text: evil})
		one.Key, one.Scope = known(design.Key{How: evil, Example: evil}), design.Fact[design.Scope]{Is: design.User, Why: evil, From: one.Key.From}
		one.Compared = []design.Fact[string]{{Is: evil, Why: evil, From: one.Key.From}}
		one.Writes = []design.Fact[design.Write]{known(design.Write{Table: evil, Columns: []string{evil}})}
		action(t, f, "checkout").Steps[0].Name = evil
	})
	require.Equal(t, evil, written.Title)
	whole := 0
	for _, text := range texts(written) {
		for _, span := range text {
			require.NotEqual(t, "#e", span.To, "a mark in %q was taken for one of ours", span.Text)
			require.False(t, span.Style == document.Bold && span.Text == "c", "a mark was taken for one of ours")
			if strings.Contains(span.Text, evil) {
				whole++
			}
		}
	}
	require.Greater(t, whole, 12)
}

func TestWrite_SaysNothingOfWhatTheSystemDoesNotHave(t *testing.T) {
	t.Parallel()
	facts := designtest.Shop()
	facts.Actions = []design.Action{*action(t, &facts, "billing")}
	facts.Once = nil
	told := strings.ToLower(said(write(facts)))
	for _, word := range []string{"stripe v1", "adyen", "provider", "saga", "lease", "409", "retry-after", "card"} {
		require.NotContains(t, told, word)
	}
	require.Contains(t, told, "billing")
}

func TestWrite_EveryLinkLeadsSomewhere(t *testing.T) {
	t.Parallel()
	alone := func(name string) func(*design.Facts) {
		return func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, name)} }
	}
	for name, change := range map[string]func(*design.Facts){
		"Whole": nil, "Bare": func(f *design.Facts) {
			for i, a := range f.Actions {
				f.Actions[i] = design.Action{Name: a.Name, Kind: a.Kind, Places: a.Places, Calls: a.Calls, Writes: a.Writes, Guard: known(design.Nothing)}
			}
		},
		"NoActions": func(f *design.Facts) { f.Actions = nil }, "Nothing": func(f *design.Facts) { *f = design.Facts{} },
		"Java":     func(f *design.Facts) { f.Language.Is, f.Database.Is = "Java", "MySQL" },
		"Checkout": alone("checkout"), "Payments": alone("payments"), "Orders": alone("orders"), "Stripe": alone("stripe"), "Gifts": alone("POST /gifts"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			facts := designtest.Shop()
			if change != nil {
				change(&facts)
			}
			plan := design.New(facts)
			for _, plan.Brief = range []bool{false, true} {
				_, err := document.Write(chapters.Write(plan, time.Now()), document.HTML, document.Folder)
				require.NoError(t, err) // it looks for anchors, too
			}
		})
	}
}

func TestWrite_AProgramThatUsesNothingYetGetsWhatShouldBe(t *testing.T) {
	t.Parallel()
	told := said(shop(func(f *design.Facts) {
		for i, a := range f.Actions {
			f.Actions[i] = design.Action{Name: a.Name, Kind: a.Kind, Places: a.Places, Calls: a.Calls, Writes: a.Writes, Guard: known(design.Nothing)}
		}
		f.Actions = append(f.Actions, design.Action{Name: "mails", Kind: design.Message, Guard: known(design.Nothing)})
		f.Sweeps, f.Schema = design.Fact[string]{}, design.Fact[int]{}
	}))
	for _, sentence := range []string{
		"No oncebox consumer was found.",
		"planned: the header Idempotency-Key", "planned: the event’s id",
		"planned: runs again under the same key, for 5 h 30 min", // PayPal's memory is the shortest
		"planned: an operator decides", "planned: nothing was committed; the message is redelivered", "planned: another process resumes",
		"to be chosen according to its effects", // of what does nothing that can be seen
		"when a process dies, the next attempt may repeat all the work", "Clean-up is required, too",
	} {
		require.Contains(t, told, sentence)
	}
}

func TestWrite_SixtyActionsStayReadable(t *testing.T) {
	t.Parallel()
	many := func(each func(i int, a *design.Action)) document.Document {
		return shop(func(f *design.Facts) {
			billing := *action(t, f, "billing")
			for i := range 60 {
				one := billing
				one.Name = fmt.Sprintf("handler-%d", i)
				each(i, &one)
				f.Actions = append(f.Actions, one)
			}
		})
	}
	longest := func(section document.Section) (rows int) {
		for _, block := range section.Blocks {
			if table, is := block.(document.Table); is {
				rows = max(rows, len(table.Rows))
			}
		}
		return rows
	}
	same := many(func(int, *design.Action) {})
	for _, one := range same.Sections {
		require.LessOrEqual(t, longest(one), 20, "section %s: rows of the same kind are one", one.ID)
	}
	costs := []design.Cost{design.Money, design.Records, design.Patience, design.None}
	different := many(func(i int, a *design.Action) {
		a.Damage = known(design.Damage{Kind: costs[i%len(costs)], Text: fmt.Sprintf("damage %d", i)})
	})
	require.LessOrEqual(t, longest(section(t, different, "actions")), 22, "a long map is a table for each cost")
}
