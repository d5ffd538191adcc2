package chapters_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// firstMistake is what the table begins with.
func firstMistake(t *testing.T, written document.Document) document.Row {
	t.Helper()
	for _, block := range section(t, written, "mistakes").Blocks {
		if table, is := block.(document.Table); is {
			return table.Rows[0]
		}
	}
	require.Fail(t, "there is no table")
	return document.Row{}
}

func TestMistakes_BeginWithThoseThatTheStackInvites(t *testing.T) {
	t.Parallel()
	for invited, change := range map[string]func(*design.Facts){
		"watermill-nats without ManualAck": nil,
		"watermill-kafka’s first start": func(f *design.Facts) {
			f.Framework, f.Imports = design.Fact[string]{}, []design.Fact[string]{known("github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka")}
		},
		"Kafka’s auto-commit": func(f *design.Facts) {
			f.Framework, f.Imports = design.Fact[string]{}, []design.Fact[string]{known("github.com/twmb/franz-go/pkg/kgo")}
		},
		"@Transactional on a method that its own class calls": func(f *design.Facts) { f.Language, f.Framework = known("Java"), known("Spring Boot") },
		"Celery’s early acks":                                 func(f *design.Facts) { f.Language, f.Framework = known("Python"), known("Celery") },
		"Looking for the key first, in MySQL": func(f *design.Facts) {
			f.Language, f.Framework, f.Database = known("PHP"), known("Symfony"), known("MySQL")
		},
		"Marking first, working later": func(f *design.Facts) {
			f.Language, f.Framework, f.Database = known("COBOL"), known("CICS"), known("Db2")
		},
	} {
		t.Run(invited, func(t *testing.T) {
			t.Parallel()
			row := firstMistake(t, shop(change))
			require.Equal(t, invited, row.Cells[0].String())
			require.NotEmpty(t, row.From, "it says what invites it")
		})
	}
}

func TestMistakes_ThoseInTheProgramComeFirstWithTheirPlaces(t *testing.T) {
	t.Parallel()
	at := func(line int) []document.Source {
		return []document.Source{{By: document.Program, File: "shop/main.go", Line: line}}
	}
	note := document.Textf("**Watermill’s Deduplicator is in use.** Remove it")
	written := shop(func(f *design.Facts) {
		f.Noted = []design.Finding{{Rule: "deduplicator", Text: note, From: at(7)}, {Rule: "deduplicator", Text: note, From: at(9)}}
	})
	made, is := section(t, written, "mistakes").Blocks[1].(document.List)
	require.True(t, is)
	require.Equal(t, []document.Paragraph{{Text: note, From: append(at(7), at(9)...)}}, made.Items)
	require.NotContains(t, firstMistake(t, written).Cells[0].String(), "Deduplicator", "it is said once")
}

func TestMistakes_ACallToAProviderInATransactionIsNamed(t *testing.T) {
	t.Parallel()
	require.Contains(t, read(t, shop(nil), "mistakes"), "No transaction is open while payments and transfers run")
	written := shop(func(f *design.Facts) { action(t, f, "billing").Calls = []design.Fact[string]{known("stripe-v1")} })
	require.Contains(t, read(t, written, "mistakes"), "billing does it")
}

func TestMistakes_AreAboutWhatThereIs(t *testing.T) {
	t.Parallel()
	for said, name := range map[string]string{
		"A button that is disabled": "orders", "Trusting the provider alone": "payments", "Storing full answers in clear text": "payments",
	} {
		alone := func(name string) string {
			return read(t, shop(func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, name)} }), "mistakes")
		}
		require.Contains(t, alone(name), said)
		require.NotContains(t, alone("billing"), said)
	}
	require.Contains(t, read(t, write(designtest.Shop()), "mistakes"), "Clean-up runs")
	require.Contains(t, read(t, shop(func(f *design.Facts) { f.Sweeps = design.Fact[string]{} }), "mistakes"), "No clean-up was found")
}
