package main

import (
	"bytes"
	"go/parser"
	"go/token"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
)

func TestDifferential_NoOptionChangesTheBooks(t *testing.T) {
	t.Parallel()
	compareBooks(t, settings{programs: extent.Of(60, 500), seed: extent.Seed(t), workers: 8, shrinks: 2})
}

func TestDifferential_NoOptionChangesTheBooksWithoutAPooler(t *testing.T) {
	t.Parallel()
	compareBooks(t, settings{programs: 40, seed: 1001, workers: 4, direct: true})
}

func compareBooks(t *testing.T, s settings) {
	t.Helper()
	var out bytes.Buffer
	total, err := run(t.Context(), s, &out)
	t.Log("\n" + out.String())
	require.NoError(t, err)
	require.Equal(t, s.programs, total.programs)
	require.Zero(t, total.verdicts[differed], "programs that differed")
	require.Zero(t, total.verdicts[stalled], "programs that stalled")
	require.Less(t, total.verdicts[refused], s.programs/5, "programs that were refused")
	require.Greater(t, total.shared, s.programs/10, "programs in which messages shared a transaction")
}

func TestDifferential_WhatItHasFoundStaysMended(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"insert | copy-outside sweep | o1",
		"role-in-function insert | pgbouncer role-function | o1 o2 o3",
		"rolled-back(insert) role-in-function publish | role-function | o1",
		"rolled-back(set-local-role) set-local-role publish | | o1",
		"too-late(role-in-function) role-in-function publish | role-function | o1",
		"too-late(set-local-role) set-local-role return | | o1",
		"queue | cqrs-middleware fingerprint | o1 o1:r",
		"publish savepoint(return) | batch | o1 o2 o4",
		"savepoint(publish):a publish | batch | o1 o2:a o3 o4:a o5",
		"savepoint(publish) read-only | | o1 o2",
		"savepoint(publish) read-only-unseen | | o1 o2",
		"publish read-only | database-sql | o1 o2",
		"publish read-only-unseen | database-sql batch | o1 o2 o3",
		"hang | instant-ack deadline-outside | o1",
		"publish read-only | | o1 o2",
		"publish read-only-unseen | batch | o1 o2 o3",
		"read-only insert | | o1",
		"publish | two-in-one-handler instant-ack copy-outside defer | o1",
		"edit-message panic-once:b | batch passes-through duplicator | o1 o2 o5:b",
		"open-rows start-saga | | o1",
		"queue open-rows insert | database-sql | o1",
		"queue open-rows insert | leased database-sql | o1",
		"late-savepoint fail-until-mended | endpoint-fail | o1",
		"interrupted-query fail-until-mended | endpoint | o3",
		"interrupted-query fail-until-mended | endpoint database-sql | o3",
		"context-value | service-command-leased tenant-inside | o1",
	} {
		var out bytes.Buffer
		total, err := run(t.Context(), settings{replay: line, workers: 1}, &out)
		require.NoError(t, err)
		require.Zero(t, total.verdicts[differed]+total.verdicts[stalled], out.String())
	}
}

func TestDraw_UsesEveryEntryOfTheTables(t *testing.T) {
	t.Parallel()
	var names []string
	for _, one := range steps {
		names = append(names, one.name)
	}
	for _, one := range wrappers {
		names = append(names, one.name)
	}
	for _, one := range allOptions {
		names = append(names, one.name)
	}
	require.Len(t, entries(), len(names), "each entry has a name of its own, and its source is found")
	for seed := range uint64(5000) {
		for _, one := range draw(seed + 1).parts() {
			names = slices.DeleteFunc(names, func(name string) bool { return name == one.name })
		}
	}
	require.Empty(t, names, "never drawn")
}

func TestProgram_IsPrintedAsGoAndAsALineThatReplaysIt(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		p := draw(seed)
		require.Equal(t, p, draw(seed))
		again, err := parse(p.String())
		require.NoError(t, err)
		require.Equal(t, p.source(), again.source())
		_, err = parser.ParseFile(token.NewFileSet(), "", "package main\n"+p.source(), 0)
		require.NoError(t, err, p.source())
	}
}

func TestShrink_LeavesOnlyWhatTheFaultNeeds(t *testing.T) {
	t.Parallel()
	p, err := parse("insert:a ignored(savepoint(set-local)):b publish | chain batch retry tenant-column | o1:a o2:bf o3:k o2:bfr")
	require.NoError(t, err)
	fault, err := parse("savepoint(set-local) | batch tenant-column | o1")
	require.NoError(t, err)
	smallest := shrink(p, func(p program) bool { return p.contains(fault) && len(p.orders) > 1 })
	require.Equal(t, "savepoint(set-local) | batch tenant-column | o1 o2", smallest.String())
}

func TestCompare_TellsOfEachKindOfDifference(t *testing.T) {
	t.Parallel()
	want := books{rows: []string{"a", "b"}, events: []string{"x", "y"}, failed: []delivery{{"billing", "o1"}}}
	require.Empty(t, compare(want, want))
	for fact, change := range map[string]func(*books){
		"a row is lost":               func(b *books) { b.rows = []string{"a"} },
		"a row is doubled":            func(b *books) { b.rows = []string{"a", "b", "b"} },
		"events have another order":   func(b *books) { b.events = []string{"y", "x"} },
		"a saga is started in vain":   func(b *books) { b.sagas = []string{"s"} },
		"a failed message is dropped": func(b *books) { b.failed = nil },
		"a healthy message is dead":   func(b *books) { b.failed = []delivery{{"billing", "o1"}, {"billing", "o2"}} },
	} {
		got := want
		change(&got)
		require.NotEmpty(t, compare(want, got), fact)
	}
}
