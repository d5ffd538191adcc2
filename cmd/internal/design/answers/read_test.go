package answers_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// example is a file that has no mistake.
func example(t testing.TB, name string) []byte {
	t.Helper()
	content, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return content
}

// looks compares a text with the file that has it. ONCEBOX_UPDATE=1 writes it anew: read it before it goes in.
func looks(t *testing.T, name, text string) {
	t.Helper()
	if os.Getenv("ONCEBOX_UPDATE") != "" {
		require.NoError(t, os.WriteFile("testdata/"+name, []byte(text), 0o644))
	}
	require.Equal(t, string(example(t, name)), text, "if that is meant, run the test with ONCEBOX_UPDATE=1")
}

func said[T any](line int, is T, why string) design.Fact[T] {
	return design.Fact[T]{Is: is, Why: why, From: []document.Source{{By: document.Person, File: "oncebox.yaml", Line: line}}}
}

func TestRead_SaysAllOfADesignThatIsNotInGo(t *testing.T) {
	t.Parallel()
	facts, err := answers.Read("oncebox.yaml", example(t, "java.yaml"))
	require.NoError(t, err)
	require.Equal(t, design.Facts{
		System:   said(2, "Subscriptions", ""),
		Language: said(4, "Java", ""), Framework: said(5, "Spring", ""), Database: said(6, "MySQL", ""), Broker: said(7, "RabbitMQ", ""),
		Runs: said(8, design.SeveralRegions, ""), SecondTry: said(9, design.Refused, ""),
		Actions: []design.Action{{
			Name: "renew", Kind: design.Job,
			Does:        said(13, "charges each subscription on its day", ""),
			Damage:      said(15, design.Damage{Kind: design.Money, Text: "the customer is charged twice for a month"}, ""),
			Again:       []design.Fact[design.Sender]{said(16, design.CronOverlap, ""), said(16, design.Redelivery, "")},
			Horizon:     said(17, 3*24*time.Hour, ""),
			Key:         said(19, design.Key{How: "the subscription's id and the month", By: design.Derived, Example: "sub-61/2026-07"}, ""),
			Scope:       said(23, design.Tenant, "two tenants may have the same subscription numbers"),
			Fingerprint: said(25, true, ""),
			Compared:    []design.Fact[string]{said(25, "cents", "another price is another charge")},
			Ignored:     []design.Fact[string]{said(27, "attempted_at", "differs with each try")},
			Recovery:    said(29, design.Recovery{Path: design.Repeat, Window: 23 * time.Hour}, "Stripe remembers keys for 24 hours"),
			Timeout:     said(30, 20*time.Second, ""),
			Lease:       said(32, 30*time.Second, "a charge takes 20 seconds at most, and 10 are to spare"),
			Retention:   said(34, 35*24*time.Hour, "the job may be started again for the last month"),
			Answers:     said(36, "code", "the provider's answer has a name and an address"),
			Calls:       []design.Fact[string]{said(37, "stripe", "")},
		}, {
			Name: "cancel", Kind: design.Request,
			Does:     said(40, "ends a subscription", ""),
			Damage:   said(42, design.Damage{Kind: design.None, Text: "a subscription that has ended stays so"}, ""),
			Again:    []design.Fact[design.Sender]{said(43, design.DoubleClick, "")},
			Key:      said(44, design.Key{How: "header Idempotency-Key"}, ""),
			Guard:    said(45, design.Own, "the row says already that it has ended"),
			Recovery: said(46, design.Recovery{Path: design.RollBack}, ""),
		}},
		Once: []design.Fact[design.Unique]{said(49, design.Unique{Table: "charge", Columns: []string{"subscription_id", "month"}}, "")},
	}, facts)
}

func TestRead_TakesReasonsForWhatTheProgramSays(t *testing.T) {
	t.Parallel()
	facts, err := answers.Read("oncebox.yaml", example(t, "shop.yaml"))
	require.NoError(t, err)
	orders := facts.Actions[2]
	require.Equal(t, said(29, design.Scope(""), "customers choose these keys, and must never get each other's answers"), orders.Scope)
	require.Equal(t, said(32, "", "an order number, nothing personal"), orders.Answers)
	reserve, release := facts.Actions[3], facts.Actions[4]
	require.Equal(t, []string{"reserve", "release"}, []string{reserve.Name, release.Name})
	require.Equal(t, reserve.Damage, release.Damage, "they share their lines")
}

func TestRead_TakesAnEmptyFileForNoAnswers(t *testing.T) {
	t.Parallel()
	for _, empty := range []string{"", "\n", "# nothing yet\n", "---\n", "actions:\n", "actions:\n  billing:\n"} {
		_, err := answers.Read("oncebox.yaml", []byte(empty))
		require.NoError(t, err, "%q", empty)
	}
}

func TestRead_NamesAllMistakesWithTheirPlaceAndAProposal(t *testing.T) {
	t.Parallel()
	_, err := answers.Read("oncebox.yaml", example(t, "mistakes.yaml"))
	require.Error(t, err)
	looks(t, "mistakes.txt", strings.ReplaceAll(err.Error(), "oncebox.yaml, ", "")+"\n")
}
