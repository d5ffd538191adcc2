package storetest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func contractOf(consumer string, revision int64, topic any) store.Contract {
	return store.Contract{Consumer: consumer, Revision: revision, Terms: fmt.Appendf(nil, `{"topic":  "%v", "a": "é\u0000"}`, topic)}
}

func (b bench) saveContract(contract store.Contract) error {
	role, _ := b.Inbox.(store.Contracts)
	return role.SaveContract(b.t.Context(), contract)
}

func (b bench) hasContracts(want ...store.Contract) {
	b.t.Helper()
	role, _ := b.Inbox.(store.Contracts)
	got, err := role.Contracts(b.t.Context())
	require.NoError(b.t, err)
	require.Equal(b.t, want, append([]store.Contract(nil), got...))
}

func contracts() []fact {
	return []fact{
		{"contracts are preserved, sorted by name, and have no time limit", withContracts, func(t *testing.T, b bench) {
			b.hasContracts()
			room := store.MaxContractBytes - len(contractOf("", 1, "").Terms)
			all := []store.Contract{contractOf("Shipping", 1, "a"), contractOf("billing", 1, strings.Repeat("x", room)), contractOf("billing.eu", 1, "c")}
			for _, one := range slices.Backward(all) {
				require.NoError(t, b.saveContract(one))
			}
			require.NoError(t, b.Advance(t.Context(), 1000*day))
			b.hasContracts(all...)
		}},
		{"only the next revision of a contract is saved", withContracts, func(t *testing.T, b bench) {
			require.ErrorIs(t, b.saveContract(contractOf("billing", 2, "early")), store.ErrConflict)
			require.ErrorContains(t, b.saveContract(store.Contract{Consumer: "billing", Revision: 1}), "Terms")
			b.hasContracts()
			require.NoError(t, b.saveContract(contractOf("billing", 1, "first")))
			require.NoError(t, b.saveContract(contractOf("billing", 2, "second")))
			for _, revision := range []int64{1, 2, 4} {
				require.ErrorIs(t, b.saveContract(contractOf("billing", revision, "other")), store.ErrConflict)
			}
			b.hasContracts(contractOf("billing", 2, "second"))
		}},
		{"of concurrent saves of a revision, one succeeds", withContracts, func(t *testing.T, b bench) {
			for _, revision := range []int64{1, 2} {
				errs := make([]error, 6)
				var savers sync.WaitGroup
				for i := range errs {
					savers.Go(func() { errs[i] = b.saveContract(contractOf("billing", revision, i)) })
				}
				savers.Wait()
				winner := slices.Index(errs, nil)
				b.hasContracts(contractOf("billing", revision, winner))
				for _, err := range slices.Delete(errs, winner, winner+1) {
					require.ErrorIs(t, err, store.ErrConflict)
				}
			}
		}},
		{"a contract does not register its consumer", withContracts | withWatched, func(t *testing.T, b bench) {
			require.NoError(t, b.saveContract(contractOf("billing", 1, "orders")))
			view, err := b.Watched.Overview(t.Context())
			require.NoError(t, err)
			require.Empty(t, view.Consumers)
		}},
	}
}
