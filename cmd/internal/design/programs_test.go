package design_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// apart are two programs that were read together. Both write invoices and pay at Stripe.
func apart() (f design.Facts) {
	for _, folder := range []string{"services/shop", "services/bank"} {
		f.Actions = append(f.Actions, design.Action{
			Name: folder + "/billing", Registered: "billing", Program: folder, Guard: said(design.Transaction, code),
			Places: []document.Source{{By: document.Program, File: folder + "/main.go", Line: 1}},
			Writes: []design.Fact[design.Write]{said(design.Write{Table: "invoice"}, code)},
			Calls:  []design.Fact[string]{said("stripe-v1", code)},
		})
	}
	return f
}

func rules(plan design.Plan) (all []string) {
	for _, one := range plan.Open {
		all = append(all, one.Rule)
	}
	return all
}

func TestNew_ProgramsThatAreApartShareNothing(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"no-clean-up"}, rules(design.New(design.Merge(apart()))))

	together := apart()
	together.Actions[1].Program = together.Actions[0].Program
	require.Equal(t, []string{"two-ways", "shared-table", "no-clean-up"}, rules(design.New(design.Merge(together))))

	library := apart()
	library.Actions[1].Program = ""
	require.Contains(t, rules(design.New(design.Merge(library))), "shared-table", "a package that both may have")

	seen := named(database, "billing")
	require.Contains(t, rules(design.New(design.Merge(apart(), seen))), "shared-table", "one database has seen both")
}

func TestMerge_ASystemIsCalledLikeItsFolderUntilSomebodyNamesIt(t *testing.T) {
	t.Parallel()
	facts := apart()
	require.Equal(t, "Services", design.Merge(facts).System.Is)
	facts.Actions = facts.Actions[:1]
	require.Equal(t, "Shop", design.Merge(facts).System.Is)
	facts.Actions[0].Places[0].File = "main.go"
	require.False(t, design.Merge(facts).System.Known())
	facts.System = said("The shop", answer)
	require.Equal(t, "The shop", design.Merge(facts).System.Is)
}

func TestTitled_WritesNamesAsPeopleDo(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"book-shop": "Book shop", "http": "HTTP", "orders_api": "Orders API", "élan": "Élan", "_": "_"} {
		require.Equal(t, want, design.Titled(name))
	}
}

func TestNew_WhoSaysThatNothingNeedBeComparedHasAnswered(t *testing.T) {
	t.Parallel()
	program := billing(code, func(a *design.Action) {
		a.Key, a.Fingerprint = said(design.Key{How: "metadata order_id", By: design.Server}, code), said(false, usual)
		a.Recovery = said(design.Recovery{Path: design.RollBack}, usual)
	})
	require.Contains(t, rules(design.New(design.Merge(program))), "no-fingerprint")
	require.Len(t, design.New(design.Merge(program)).Unmet, 1)
	reason := billing(answer, func(a *design.Action) { a.Fingerprint = said(false, answer) })
	require.NotContains(t, rules(design.New(design.Merge(program, reason))), "no-fingerprint")
	require.Empty(t, design.New(design.Merge(program, reason)).Unmet)
}
