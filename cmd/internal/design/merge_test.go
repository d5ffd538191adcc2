package design_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

const day = 24 * time.Hour

var (
	code     = document.Source{By: document.Program, File: "shop/protect.go", Line: 97}
	database = document.Source{By: document.Running}
	answer   = document.Source{By: document.Person, File: "oncebox.yaml", Line: 9}
	usual    = document.Source{By: document.Known}
)

func said[T any](is T, from document.Source) design.Fact[T] {
	return design.Fact[T]{Is: is, From: []document.Source{from}}
}

// billing is an action with only one thing said of it, by that source.
func billing(from document.Source, change func(*design.Action)) design.Facts {
	one := design.Action{Name: "billing", Guard: said(design.Transaction, from)}
	if from.By == document.Person {
		one.Guard = design.Fact[design.Guard]{}
	}
	change(&one)
	return design.Facts{Actions: []design.Action{one}}
}

func kept(length time.Duration, from document.Source) design.Facts {
	return billing(from, func(a *design.Action) { a.Retention = said(length, from) })
}

func TestMerge_WhatSourcesSayDifferentlyIsNamedWithBothPlaces(t *testing.T) {
	t.Parallel()
	for want, sources := range map[string][2]design.Facts{
		"billing keeps claims for 7 days in shop/protect.go:97, and for 15 days in the database. Deploy the program,": {
			kept(7*day, code), kept(15*day, database),
		},
		"billing keeps claims for 7 days by default, and for 15 days in the database. Deploy the program,": {
			kept(7*day, usual), kept(15*day, database),
		},
		"billing keeps claims for 7 days in shop/protect.go:97, and for 15 days in oncebox.yaml:9. The program’s value applies:": {
			kept(7*day, code), kept(15*day, answer),
		},
		"billing keeps claims for 7 days in the database, and for 15 days in oncebox.yaml:9. The running system’s value applies:": {
			kept(7*day, database), kept(15*day, answer),
		},
		"billing only observes in shop/protect.go:97, and blocks duplicates in the database.": {
			billing(code, func(a *design.Action) { a.Observes = said(true, code) }),
			billing(database, func(a *design.Action) { a.Observes = said(false, database) }),
		},
		"billing is protected by a transaction in shop/protect.go:97, and by a lease in the database.": {
			billing(code, func(*design.Action) {}),
			billing(database, func(a *design.Action) { a.Guard.Is = design.Lease }),
		},
		"billing is recovered by the path “ask” in shop/protect.go:97, and by the path “decide” in oncebox.yaml:9.": {
			billing(code, func(a *design.Action) { a.Recovery = said(design.Recovery{Path: design.Ask}, code) }),
			billing(answer, func(a *design.Action) { a.Recovery = said(design.Recovery{Path: design.Decide}, answer) }),
		},
		"billing does not compare city, which is listed in oncebox.yaml:9.": {
			billing(code, func(a *design.Action) { a.Compared = []design.Fact[string]{said("item", code)} }),
			billing(answer, func(a *design.Action) {
				a.Compared = []design.Fact[string]{said("item", answer), said("city", answer)}
			}),
		},
		"billing has different steps in shop/protect.go:97 than in the database: reserve, charge, and reserve.": {
			billing(code, func(a *design.Action) { a.Steps = []design.Step{{Name: "reserve"}, {Name: "charge", By: "payments"}} }),
			billing(database, func(a *design.Action) { a.Steps = []design.Step{{Name: "reserve"}} }),
		},
		"The system stores in PostgreSQL in shop/protect.go:97, and in MySQL in oncebox.yaml:9.": {
			{Database: said("PostgreSQL", code)}, {Database: said("MySQL", answer)},
		},
	} {
		for _, order := range [][]design.Facts{{sources[0], sources[1]}, {sources[1], sources[0]}} {
			noted := design.Merge(order...).Noted
			require.Len(t, noted, 1, want)
			require.Contains(t, noted[0].Text.String(), want)
			require.True(t, noted[0].Differs)
			require.Equal(t, document.Bold, noted[0].Text[min(1, len(noted[0].Text)-1)].Style, "its first sentence")
		}
	}
}

func TestMerge_TheProgramsWordCounts(t *testing.T) {
	t.Parallel()
	merged := design.Merge(kept(30*day, answer), kept(15*day, database), kept(7*day, code))
	require.Len(t, merged.Actions, 1)
	require.Equal(t, said(7*day, code), merged.Actions[0].Retention)
	require.Len(t, merged.Noted, 2)
}

func TestMerge_WhatSourcesSayAlikeIsNoContradiction(t *testing.T) {
	t.Parallel()
	reason := billing(answer, func(a *design.Action) {
		a.Retention = design.Fact[time.Duration]{Why: "auditors ask for a week", From: []document.Source{answer}}
		a.Scope = design.Fact[design.Scope]{Is: design.Tenant, Why: "shops share it", From: []document.Source{answer}}
		a.Does = said("writes invoices", answer)
		a.Key = said(design.Key{How: "the order's id", Example: "order-1"}, answer)
		a.Calls = []design.Fact[string]{said("stripe", answer)}
	})
	reason.Database, reason.Runs = said("Postgres", answer), said(design.SeveralRegions, answer)
	program := billing(code, func(a *design.Action) {
		a.Retention = said(7*day, code)
		a.Scope = said(design.Tenant, code)
		a.Does = said("bill handles an order", code)
		a.Key = said(design.Key{How: "metadata order_id"}, code)
		a.Recovery = said(design.Recovery{Path: design.Repeat, Window: day}, code)
		a.Calls = []design.Fact[string]{said("stripe-v1", code)}
	})
	program.Database, program.Actions[0].Kind = said("PostgreSQL", code), design.Message
	reason.Broker = said("kafka", answer)
	running := billing(database, func(a *design.Action) { a.Recovery = said(design.Recovery{Path: design.Repeat}, database) })
	running.Runs = said(design.OneServer, database)

	merged := design.Merge(program, running, reason)
	require.Empty(t, merged.Noted)
	require.Equal(t, design.SeveralRegions, merged.Runs.Is, "a database sees only those that are there")
	one := merged.Actions[0]
	require.Equal(t, design.Fact[time.Duration]{Is: 7 * day, Why: "auditors ask for a week", From: []document.Source{code, answer}}, one.Retention)
	require.Equal(t, "shops share it", one.Scope.Why)
	require.Equal(t, said("kafka", answer), one.Broker)
	require.Equal(t, "writes invoices", one.Does.Is, "people write for people")
	require.Equal(t, design.Key{How: "metadata order_id", Example: "order-1"}, one.Key.Is)
	require.Equal(t, design.Recovery{Path: design.Repeat, Window: day}, one.Recovery.Is)
	require.Equal(t, []design.Fact[string]{said("stripe-v1", code)}, one.Calls)
}

func TestMerge_UniqueIndexesHoldWhatPeopleMean(t *testing.T) {
	t.Parallel()
	merged := design.Merge(
		design.Facts{Once: []design.Fact[design.Unique]{said(design.Unique{Table: "invoice", Columns: []string{"order_id"}}, answer)}},
		design.Facts{Once: []design.Fact[design.Unique]{said(design.Unique{Table: "invoice", Columns: []string{"ORDER_ID"}, Held: true}, database)}},
	)
	require.Len(t, merged.Once, 1)
	require.True(t, merged.Once[0].Is.Held)
	require.Equal(t, []document.Source{answer, database}, merged.Once[0].From)
}
