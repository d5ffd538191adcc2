package design_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

func asked(plan design.Plan) (ids []string) {
	for _, one := range plan.Questions {
		ids = append(ids, one.ID)
	}
	return ids
}

func TestNew_AsksOnlyWhatNobodyElseKnows(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"actions.POST /gifts.damage", "second-try"}, asked(planned(unchanged)))
	for want, change := range map[string]func(*design.Facts){
		"stack.language":             func(f *design.Facts) { f.Language = design.Fact[string]{} },
		"stack.database":             func(f *design.Facts) { f.Database = design.Fact[string]{} },
		"stack.broker":               func(f *design.Facts) { the(*f, "transfers").Broker = design.Fact[string]{} },
		"runs":                       func(f *design.Facts) { f.Runs = design.Fact[design.Runs]{} },
		"once":                       func(f *design.Facts) { f.Once = nil },
		"actions.orders.repeated-by": func(f *design.Facts) { the(*f, "orders").Again = nil },
		"actions.orders.scope":       func(f *design.Facts) { the(*f, "orders").Scope = design.Fact[design.Scope]{} },
		"actions.orders.answers":     func(f *design.Facts) { the(*f, "orders").Answers.Why = "" },
		"actions.payments.compare":   func(f *design.Facts) { the(*f, "payments").Compared[0].Why = "" },
		"actions.payments.lease":     func(f *design.Facts) { the(*f, "payments").Lease.Is = 2 * time.Second },
		"actions.checkout.retention": func(f *design.Facts) { the(*f, "checkout").Retention.Why = "" },
		"actions.billing.recovery":   func(f *design.Facts) { the(*f, "billing").Recovery = design.Fact[design.Recovery]{} },
	} {
		ids := asked(planned(func(f design.Facts) design.Facts { change(&f); return f }))
		require.Contains(t, ids, want)
		require.Len(t, ids, 3, want)
	}
}

func TestNew_AsksForWhatOnlyPeopleKnow(t *testing.T) {
	t.Parallel()
	plan := design.New(described())
	required := []string{"actions.charge.compare", "actions.mail.kind", "actions.mail.key", "actions.mail.recovery"}
	require.Equal(t, []string{
		"system", "stack.framework", required[0], "actions.mail.damage", required[1], required[2], required[3],
		"actions.charge.repeated-by", "runs", "second-try",
	}, asked(plan))
	for _, one := range plan.Questions {
		require.Equal(t, slices.Contains(required, one.ID), one.Required, one.ID)
	}
	first := design.New(design.Facts{}).Questions[0]
	require.Equal(t, "actions", first.ID)
	require.True(t, first.Required)
}

func TestNew_AsksFirstWhatMattersMost(t *testing.T) {
	t.Parallel()
	ids := asked(design.New(unguarded(60)))
	require.Equal(t, []string{"system", "stack.database", "stack.broker", "actions.handler01.damage", "actions.handler08.damage"}, ids[:5], "these pay")
	require.Equal(t, []string{"runs", "second-try"}, ids[len(ids)-2:])
}

// Rows TC-1, TC-3, TC-4, TC-5 and TC-8.
func TestNew_WhatIsNotMetHasAReasonAndAnAlternative(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*design.Facts){
		"No recovery path is specified for billing. A blind retry after a crash is unsafe: the first attempt’s outcome is unknown. Commit the writes": func(f *design.Facts) {
			the(*f, "billing").Recovery = design.Fact[design.Recovery]{}
		},
		"No fields to compare are specified for payments. A different intent with the same key may be treated as a duplicate. Compare the fields that distinguish intents,": func(f *design.Facts) {
			the(*f, "payments").Compared = nil
		},
		"No reason is given for the lease of payments. It is 2 s. A process that pauses that long loses its work to another. Give a reason, or use the default of 30 s.": func(f *design.Facts) {
			the(*f, "payments").Lease.Is = 2 * time.Second
		},
		"No reason is given for the lease of payments. It is 10 minutes. Recovery after a crash is delayed that long.": func(f *design.Facts) {
			the(*f, "payments").Lease.Is = 10 * time.Minute
		},
		"No reason is given for the retention of checkout. It is 30 days. Specify how late a duplicate can arrive, or explain why this is enough.": func(f *design.Facts) {
			the(*f, "checkout").Retention.Why = ""
		},
	} {
		unmet := planned(func(f design.Facts) design.Facts { change(&f); return f }).Unmet
		require.Len(t, unmet, 2, want)
		require.Equal(t, "POST /gifts", unmet[0].About, "nothing protects it")
		require.Contains(t, unmet[1].Missing.String()+" "+unmet[1].Instead.String(), want)
	}
	alike := planned(func(f design.Facts) design.Facts {
		the(f, "payments").Lease.Is, the(f, "transfers").Lease.Is = time.Second, time.Second
		return f
	}).Unmet
	require.Len(t, alike, 2, "actions that lack the same are told together")
	require.Contains(t, alike[1].Missing.String(), "No reason is given for the lease of payments and transfers.")

	require.Empty(t, planned(func(f design.Facts) design.Facts {
		the(f, "POST /gifts").Damage = said(design.Damage{Kind: design.None, Text: "a voucher counts once"}, answer)
		return f
	}).Unmet, "nothing is an honest answer")
}
