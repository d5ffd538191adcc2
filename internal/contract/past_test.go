package contract_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
)

func alone(string) bool { return false }

func TestPast_RefusesANewNameUnlessTheFormerReaderHadOtherTypes(t *testing.T) {
	t.Parallel()
	past := contract.Past{Name: "invoicing", Topic: "orders", Read: map[string][]string{"billing": {"orders"}}, HaveRun: []string{"billing"}}
	const renamed = `which consumer "billing" has read`
	require.ErrorContains(t, past.Refusal(contract.Wired{IsBeside: alone}), renamed)
	require.ErrorContains(t, past.Refusal(contract.Wired{IsBeside: alone, Type: "Shipped"}), renamed, "its types are unknown")
	require.NoError(t, past.Refusal(contract.Wired{IsBeside: func(other string) bool { return other == "billing" }}))

	past.Contracts = map[string]*contract.Contract{"billing": signed(first().Terms)}
	require.ErrorContains(t, past.Refusal(contract.Wired{IsBeside: alone, Type: "Paid"}), renamed)
	require.NoError(t, past.Refusal(contract.Wired{IsBeside: alone, Type: "Shipped"}))
}

func TestPast_RefusesAnotherPathUnlessItIsARollback(t *testing.T) {
	t.Parallel()
	past := contract.Past{Name: "billing", Topic: "orders", Read: map[string][]string{"billing": {"orders"}}, Reported: &contract.Way{}}
	leased := contract.Wired{Way: contract.Way{Leased: true}, IsBeside: alone}
	require.ErrorContains(t, past.Refusal(leased), "between New and NewLeased")
	past.Loop.Ways = []contract.Way{leased.Way}
	require.NoError(t, past.Refusal(leased))
}
