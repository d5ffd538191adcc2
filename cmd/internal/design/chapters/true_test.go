package chapters_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func TestWrite_LateMessageRunsAgainWhereNobodySaysWhenItWasSent(t *testing.T) {
	t.Parallel()
	for broker, wanted := range map[string]string{
		"nats":  "is dead-lettered without being handled, if its subscriber reports when it was sent",
		"redis": "Subscribers for Redis do not report when a message was sent, so one for payments that arrives after its key was removed runs again.",
		"sql":   "Subscribers for the SQL queue do not report when a message was sent, so one for payments",
	} {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			text := said(shop(func(facts *design.Facts) { action(t, facts, "payments").Broker = known(broker) }))
			require.Contains(t, text, wanted)
		})
	}
}

func TestWrite_SaysWhatWouldBeThereTwiceWhereNobodyHasSaidWhatItCosts(t *testing.T) {
	t.Parallel()
	unsaid := func(name string) string {
		return said(shop(func(facts *design.Facts) { action(t, facts, name).Damage = design.Fact[design.Damage]{} }))
	}
	require.Contains(t, unsaid("payments"), "a second payment at Stripe, Adyen or PayPal")
	require.Contains(t, unsaid("orders"), "a second row in invoice")
	require.Contains(t, unsaid("checkout"), "each of its steps is done twice")
}

func TestWrite_NothingIsClaimedOfWhatOthersProtect(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("../answers/testdata/java.yaml")
	require.NoError(t, err)
	facts, err := answers.Read("oncebox.yaml", file)
	require.NoError(t, err)
	text := said(write(design.Merge(facts)))
	require.Contains(t, text, "cancel | after COMMIT | the effect | The client tries again. Nothing more happens: the row says already that it has ended.")
	require.NotContains(t, text, "For cancel insert the row")
	require.Contains(t, text, "All regions need one database for their keys.")
	require.Contains(t, text, "Reason: the provider's answer has a name and an address.", "what a person gave as the reason")
	require.Contains(t, text, "Reason: Stripe remembers keys for 24 hours.")
}

// What is wrong in a program is explained once, where mistakes are. The first page leads there.
func TestWrite_MistakeIsExplainedOnce(t *testing.T) {
	t.Parallel()
	found := design.Finding{Rule: "pool-in-handler", Text: document.Textf("**A handler uses a pool.** `Exec` commits without the claim.")}
	plan := design.Plan{Open: []design.Finding{found, {Rule: "no-fingerprint", Text: document.Textf("**Another order is dropped.**")}}}
	plan.Actions = []design.Action{{Name: "billing", Kind: design.Message, Guard: known(design.Transaction)}}
	plan.Noted = []design.Finding{found}
	plan.Unmet = []design.Deviation{{Rule: "no-fields", Missing: document.Textf("**Nobody has said which fields count.**"), Instead: document.Textf("Say it.")}}
	written := chapters.Write(plan, time.Unix(0, 0))
	require.Equal(t, "A handler uses a pool. What to do.", written.Points[0].Items[0].Text.String())
	require.Len(t, written.Points[0].Items, 1, "what is not met says that nothing is compared")
	require.Contains(t, said(written), "Exec commits without the claim.")
}

func TestWrite_ASystemOfRequestsHearsNothingOfMessages(t *testing.T) {
	t.Parallel()
	written := shop(func(facts *design.Facts) {
		facts.Actions, facts.Relays = []design.Action{*action(t, facts, "orders")}, nil
	})
	for _, one := range written.Sections {
		if one.ID == "files" || one.ID == "mistakes" {
			continue
		}
		for _, text := range inSection(one) {
			require.NotRegexp(t, `(?i)broker|deliver|messages? (wait|come|that)|at the provider`, text.String())
		}
	}
}

func TestWrite_WhoTakesNoPaymentsIsNoProviderOfThem(t *testing.T) {
	t.Parallel()
	mails := func(alone bool) string {
		written := shop(func(facts *design.Facts) {
			gifts := action(t, facts, "POST /gifts")
			gifts.Calls = []design.Fact[string]{known("mail")}
			if alone {
				facts.Actions = []design.Action{*gifts}
			}
		})
		require.Contains(t, said(written), "planned: an operator decides")
		var text strings.Builder
		for _, one := range inSection(section(t, written, "providers")) {
			text.WriteString(one.String() + "\n")
		}
		require.Contains(t, text.String(), "It is unknown whether these services recognise a repeated call: mail.")
		return text.String()
	}
	require.NotContains(t, mails(true), "payment")
	require.NotContains(t, mails(false), "mail |", "it has no row among the providers")
}

func TestWrite_KeysThatNeedNoFingerprintSayWhy(t *testing.T) {
	t.Parallel()
	for how, why := range map[string]string{
		"the saga's step": "payments compares nothing: the saga generates a key for each step.",
		"message id":      "payments compares nothing: each message has an id of its own.",
		"JSON id":         "payments compares nothing: any content with a known key is treated as a duplicate.",
	} {
		require.Contains(t, said(shop(func(facts *design.Facts) {
			payments := action(t, facts, "payments")
			payments.Key.Is.How, payments.Compared, payments.Fingerprint = how, nil, known(false)
		})), why)
	}
}
