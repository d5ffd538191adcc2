package chapters_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/design/program"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// planOf reads one of the programs that test the reader, together with other sources.
func planOf(t *testing.T, name string, others ...design.Facts) design.Plan {
	t.Helper()
	facts, err := program.Read("../program/testdata/" + name)
	require.NoError(t, err)
	return design.New(design.Merge(append(others, facts)...))
}

func running[T any](is T) design.Fact[T] {
	return design.Fact[T]{Is: is, From: []document.Source{{By: document.Running}}}
}

func TestWrite_SaysOfCQRSHandlersOnlyWhatWasFollowed(t *testing.T) {
	t.Parallel()
	text := said(chapters.Write(planOf(t, "hooks"), time.Time{}))
	for _, sentence := range []string{
		"In billing, archive, commands and news they share one transaction",
		"Writes go through a pool in parcels.", "its writes through the pool stay; the message is redelivered",
		"Messages are published outside the transaction in news.",
		"No relay was found for the messages of",
		"No oncebox consumer was found for left and other. What a duplicate does there is not verified.",
		"That the effects of mailing commit with the claim. No write was found",
		"That the writes of counting commit with the claim. They could not be followed",
		"That the consumer protects the handler in audit.", "Which consumer protects chosen.",
		"billing | invoices | billed | after COMMIT, through the outbox | order_id",
		"left, other | after COMMIT | the effect and its claim | planned: The message",
	} {
		require.Contains(t, text, sentence)
	}
	require.NotRegexp(t, `\(unprotected\)|Every duplicate takes effect|Deduplicator`, text)
}

func TestNew_RecognisesAProgramsOwnProtections(t *testing.T) {
	t.Parallel()
	plan := planOf(t, "own")
	guards := make(map[string]string)
	for _, one := range plan.Actions {
		guards[one.Name] = one.Guard.Why
	}
	require.Equal(t, map[string]string{
		"primary-key":     "the unique constraint on seat (seat_id) allows no second row",
		"conflict-target": "the unique constraint on guest (seat_id) allows no second row",
		"migrated":        "the unique constraint on badge (seat_id) allows no second row",
		"offset":          "its writes commit with the subscriber’s offset, in the transaction of watermill-sql",
		"dropped-index":   "", "serial-key": "", "random-key": "", "counting-upsert": "", "also-publishes": "",
		"random-field": "", "also-updates": "",
	}, guards)
	text := said(chapters.Write(plan, time.Time{}))
	for _, sentence := range []string{
		"The program has its own protection for conflict-target, migrated, offset and primary-key.",
		"That a rejected duplicate counts as a success in migrated.",
		"That a duplicate has no other effect in also-publishes. The unique constraint on seat (seat_id)",
		"header.idempotency_key is in its messages", "sold | through the outbox of Watermill’s Forwarder",
	} {
		require.Contains(t, text, sentence)
	}
}

func TestNew_AConstraintThatTheDatabaseLacksProtectsNothing(t *testing.T) {
	t.Parallel()
	plan := planOf(t, "own", design.Facts{
		Database: running("PostgreSQL"), Schema: running(6),
		Once: []design.Fact[design.Unique]{running(design.Unique{Table: "coat", Columns: []string{"seat_id"}, Held: true})},
	})
	require.Equal(t, design.Nothing, action(t, &plan.Facts, "migrated").Guard.Is)
	require.Equal(t, design.Own, action(t, &plan.Facts, "dropped-index").Guard.Is)
	require.Contains(t, said(chapters.Write(plan, time.Time{})), "have no unique index: badge (seat_id)")
}

func TestMerge_WhatConsumersReportByThemselvesContradictsNothing(t *testing.T) {
	t.Parallel()
	const month = 31 * 24 * time.Hour
	differs := func(name string, reported design.Action) (rules []string) {
		for _, one := range planOf(t, name, design.Facts{Actions: []design.Action{reported}}).Open {
			if one.Differs && one.About == reported.Name {
				rules = append(rules, one.Rule)
			}
		}
		return rules
	}
	require.Empty(t, differs("hooks", design.Action{Name: "commands", Fingerprint: running(true)}))
	require.Equal(t, []string{"differs-fingerprint"}, differs("hooks", design.Action{Name: "billing", Fingerprint: running(false)}))
	require.Empty(t, differs("service", design.Action{Name: "totals", Fingerprint: running(true), Retention: running(month)}))
	require.Equal(t, []string{"differs-retention"}, differs("service", design.Action{Name: "payments", Retention: running(month)}), "it has a Horizon")

	served, err := program.Read("../program/testdata/service")
	require.NoError(t, err)
	remembered := design.Facts{Actions: []design.Action{{Name: "totals", Retention: running(month)}}}.Besides(served)
	require.Equal(t, month, remembered.Actions[0].Retention.Is, "a document is the same without the database")
}

func TestWrite_BriefHasOnlyTheProgramsFacts(t *testing.T) {
	t.Parallel()
	facts, err := program.Read("../../../../examples/first")
	require.NoError(t, err)
	plan := design.New(design.Merge(facts))
	plan.Brief = true
	text := said(chapters.Write(plan, time.Time{}))
	require.Empty(t, plan.Unverified)
	require.Empty(t, plan.Open)
	require.Less(t, len(strings.Fields(text)), 700)
	for _, sentence := range []string{
		"billing | OrderPlaced from orders | invoice | with the claim", "billing | order_id in the JSON", "billing | cents",
		"billing | invoices | Invoiced | after COMMIT, through the outbox | order_id", "A relay in the program", "A Sweeper in the program",
	} {
		require.Contains(t, text, sentence)
	}
	require.NotContains(t, text, "do not report when a message was sent", "oncebox's own SQL queue does")
}

func TestWrite_BriefLinksToPagesAndHeadingsThatExist(t *testing.T) {
	t.Parallel()
	plan := design.New(designtest.Shop())
	plan.Brief = true
	links := 0
	for _, text := range texts(chapters.Write(plan, time.Time{})) {
		for _, span := range text {
			if _, link, is := strings.Cut(span.To, "oncebox/blob/main/"); is {
				page, anchor, _ := strings.Cut(link, "#")
				content, err := os.ReadFile("../../../../" + page)
				require.NoError(t, err)
				require.True(t, regexp.MustCompile(`(?im)^#+ `+strings.ReplaceAll(anchor, "-", ".")).Match(content), link)
				links++
			}
		}
	}
	require.Greater(t, links, 8)
}
