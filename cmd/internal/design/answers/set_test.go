package answers_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

// set puts answers into a file without open questions.
func set(t *testing.T, content string, answered map[string]string) string {
	t.Helper()
	changed, err := answers.Set([]byte(content), answered, nil)
	require.NoError(t, err)
	again, err := answers.Set(changed, answered, nil)
	require.NoError(t, err)
	require.Equal(t, string(changed), string(again), "the same answers change nothing more")
	return string(changed)
}

func TestSet_LeavesAllElseAsItIs(t *testing.T) {
	t.Parallel()
	before := string(example(t, "shop.yaml"))
	require.Equal(t, before, set(t, before, nil))

	after := set(t, before, map[string]string{
		"second-try":                         "wait",
		"stack.broker":                       "NATS",
		"actions.payments.scope":             "everyone",
		"actions.payments.lease":             "30s: a call takes 20 at most",
		"actions.billing.damage":             "money: one payment has two invoices",
		"actions.POST /gifts.does":           "sends a voucher: #1 of \"many\"",
		"once":                               "gift: payment_id, kind",
		"actions.orders.key":                 "header Idempotency-Key",
		"actions.reserve.repeated-by":        "redelivery",
		"actions.release.repeated-by":        "redelivery",
		"actions.checkout.retention":         "30 days",
		"actions.checkout.answers":           "",
		"actions.a.service/v1.2.refund.does": "pays back",
	})
	kept := after
	for _, line := range strings.SplitAfter(before, "\n") { // each line is there, in its order
		_, rest, found := strings.Cut(kept, line)
		require.True(t, found, "%q is lost or moved in\n%s", line, after)
		kept = rest
	}
	looks(t, "shop.answered.yaml", after)
}

func TestSet_MakesANewFileThatSaysWhatItIsFor(t *testing.T) {
	t.Parallel()
	made, err := answers.Set(nil, map[string]string{
		"system": "Shop", "actions": "charge, refund", "actions.charge.damage": "money, the customer pays twice", "runs": "",
	}, []design.Question{
		{ID: "runs", Assumed: "several servers"}, {ID: "actions.charge.recovery", Example: "ask"}, {ID: "second-try", Assumed: "refuse"},
	})
	require.NoError(t, err)
	looks(t, "new.yaml", string(made))
	_, err = answers.Read(answers.File, made)
	require.NoError(t, err)
}

func TestSet_AddsReasonsToWhatIsThere(t *testing.T) {
	t.Parallel()
	for _, one := range []struct{ before, id, answer, after string }{
		{"lease: 30s", "lease", "the slowest run takes a second", "lease:\n  30s: the slowest run takes a second"},
		{"lease: 30s  # agreed with Ann", "lease", "Ann says so", "lease:\n  # agreed with Ann\n  30s: Ann says so"},
		{"compare: [item, cents]", "compare", "cents: another price", "compare:\n  item:\n  cents: another price"},
		{"compare:\n  item:\n  # in euros\n  cents: money", "compare", "item: another thing", "compare:\n  # in euros\n  item: another thing\n  cents: money"},
		{"scope: user", "scope", "tenant: users may share numbers", "scope:\n  tenant: users may share numbers"},
		{"repeated-by:\n- redelivery\ndoes: charges", "repeated-by", "double click", "repeated-by: [redelivery, double-click]\ndoes: charges"},
		{"does: >\n  charges\n\n  cards\nkind: job", "does", "charges cards", "does: charges cards\nkind: job"},
		{"key: {of: an id}", "key", "the order's id", "key: the order's id"},
	} {
		shift := func(lines string) string {
			return "actions:\n  billing:\n    " + strings.ReplaceAll(lines, "\n", "\n    ") + "\n"
		}
		require.Equal(t, shift(one.after), strings.ReplaceAll(set(t, shift(one.before), map[string]string{"actions.billing." + one.id: one.answer}), "    \n", "\n"))
	}
}

func TestSet_FindsPlacesInFilesOfAllStyles(t *testing.T) {
	t.Parallel()
	for before, after := range map[string]string{
		"actions:\n  billing:\n":                             "actions:\n  billing:\n    does: charges\n",
		"actions: {billing: {kind: job}}\n":                  "actions:\n  billing:\n    kind: job\n    does: charges\n",
		"actions:\n    billing: # Ann's\n    refund:\n":      "actions:\n    billing:\n      # Ann's\n      does: charges\n\n    refund:\n",
		"# ours\nactions:\n  refund:\n    does: pays\n":      "# ours\nactions:\n  refund:\n    does: pays\n\n  billing:\n    does: charges\n",
		"once:\n  a: b\n":                                    "actions:\n  billing:\n    does: charges\n\nonce:\n  a: b\n",
		"# ours\n\n# rows\nonce:\n  a: b":                    "# ours\n\nactions:\n  billing:\n    does: charges\n\n# rows\nonce:\n  a: b\n",
		"# ours\n":                                           "# ours\n\nactions:\n  billing:\n    does: charges\n",
		"system: Shop\r\n":                                   "system: Shop\r\n\r\nactions:\r\n  billing:\r\n    does: charges\r\n",
		"actions:\n  billing, refund:\n    kind: job\n":      "actions:\n  billing:\n    does: charges\n    kind: job\n\n  refund:\n    kind: job\n",
		"actions:\n  billing:\n    kind: job\n    # later\n": "actions:\n  billing:\n    does: charges\n    kind: job\n    # later\n",
	} {
		require.Equal(t, after, set(t, before, map[string]string{"actions.billing.does": "charges"}), before)
	}
}

func TestSet_NamesAllAnswersThatAreNone(t *testing.T) {
	t.Parallel()
	_, err := answers.Set(nil, map[string]string{
		"runs": "in a cellar", "actions.billing.damage": "mony: all of it", "actions.billing.shape": "round", "system": "Shop", "stack": "Java",
		"actions..does": "charges", "second-try": "wait\x1b[D",
	}, nil)
	require.EqualError(t, err, strings.Join([]string{
		"actions..does: a name is missing",
		"actions.billing.damage: `mony: all of it` is unknown: write `money`, `data`, `patience` or `nothing`",
		"actions.billing.shape: `shape` is unknown: did you mean `scope`?",
		"runs: `in a cellar` is unknown: write `one server`, `several servers` or `several regions`",
		"second-try: it contains control characters or invalid UTF-8",
		"stack: it has several parts: answer each separately",
	}, "\n"))

	_, err = answers.Set([]byte("sistem: Shop\n"), nil, nil)
	require.ErrorContains(t, err, "did you mean `system`?", "a file with mistakes stays as it is")
	_, err = answers.Set([]byte("actions:\n  a: &same\n    kind: job\n  b: *same\n"), map[string]string{"actions.b.does": "charges"}, nil)
	require.ErrorContains(t, err, "write it yourself")
}
