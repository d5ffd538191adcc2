package design_test

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func named(from document.Source, names ...string) (facts design.Facts) {
	for _, name := range names {
		one := design.Action{Name: name, Does: said("does "+name, from)}
		if from.By != document.Person {
			one.Guard = said(design.Transaction, from)
		}
		facts.Actions = append(facts.Actions, one)
	}
	return facts
}

func registered(names ...string) design.Facts {
	facts := named(code, names...)
	for i := range facts.Actions {
		facts.Actions[i].Registered = path.Base(names[i])
		facts.Actions[i].Guard.Is = []design.Guard{design.Transaction, design.Lease}[i]
	}
	return facts
}

func TestMerge_ActionsThatNotAllKnow(t *testing.T) {
	t.Parallel()
	job := named(answer, "export")
	job.Actions[0].Kind = design.Job
	for name, one := range map[string]struct {
		sources []design.Facts
		actions int
		rule    string
		differs bool
		text    string
	}{
		"people write names their way": {
			[]design.Facts{named(code, "send-mail"), named(answer, "Send mail")},
			1, "spelling", false, "The program spells it send-mail, but the answers spell it Send mail.",
		},
		"an answer to nobody, with what was meant": {
			[]design.Facts{named(code, "billing"), named(answer, "biling")},
			1, "unknown-answer", true, "The action biling, described in oncebox.yaml:9, was not found. Did you mean billing?",
		},
		"an answer to nobody": {
			[]design.Facts{named(code, "billing"), named(answer, "mail")},
			1, "unknown-answer", true, "Remove the answer",
		},
		"an action of another program, as a person describes it": {
			[]design.Facts{named(code, "billing"), job}, 2, "", false, "",
		},
		"a consumer that was renamed": {
			[]design.Facts{named(code, "billing"), named(database, "billing", "Billing")},
			2, "unknown-consumer", true, "Billing is running, but is not in the program. If it was renamed to billing, restore the old name",
		},
		"a consumer that was removed": {
			[]design.Facts{named(code, "billing"), named(database, "billing", "mail")},
			2, "unknown-consumer", true, "If it belongs to another program, say in the answers what it does.",
		},
		"a consumer that somebody knows about": {
			[]design.Facts{named(code, "billing"), named(database, "billing", "mail"), named(answer, "mail")}, 2, "", false, "",
		},
		"an action that the database has never seen": {
			[]design.Facts{named(code, "billing", "mail"), named(database, "billing")},
			2, "never-ran", false, "No process runs mail.",
		},
		"a database that has seen nothing": {
			[]design.Facts{named(code, "billing"), {Schema: said(5, database)}}, 1, "", false, "",
		},
		"two programs with a consumer of one name": {
			[]design.Facts{registered("shop/billing", "bank/billing"), named(database, "billing"), named(answer, "billing")}, 2, "", false, "",
		},
		"only people know": {
			[]design.Facts{named(answer, "billing")}, 1, "", false, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			merged := design.Merge(one.sources...)
			require.Len(t, merged.Actions, one.actions)
			if one.rule == "" {
				require.Empty(t, merged.Noted)
				return
			}
			require.Len(t, merged.Noted, 1)
			require.Equal(t, one.rule, merged.Noted[0].Rule)
			require.Equal(t, one.differs, merged.Noted[0].Differs)
			require.Contains(t, merged.Noted[0].Text.String(), one.text)
		})
	}
}
