package servicestate

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Some consumers and sagas are lenient: they keep the rules of an earlier release for their calls and keys.
//
// The fact is in the contracts. A service stores it for its subscribing consumers, and Postgres and MongoDB store it for all
// that are registered when the database is upgraded. One without a contract may have been idle until then, so it goes by the others.

// LenientTerms is the contract of a consumer of which nothing is known but that it is lenient.
const LenientTerms = `{"reading":"lenient"}`

// Leniency remembers the rules of one consumer or saga. The zero Fact is ready, and safe for concurrent use.
type Leniency struct {
	known atomic.Pointer[contract.Reading]
}

// Read reports whether the consumer or saga of that name is lenient; see [Leniency.Rules].
func (f *Leniency) Read(ctx context.Context, st *roles.Store, name string) (bool, error) {
	rules, err := f.Rules(ctx, st, name)
	return rules == contract.Lenient, err
}

// Rules returns those under which the consumer or saga of that name began. Its own tables must exist. Without a contract of its own,
// it is strict only if there are contracts, and all are. The first answer stays.
func (f *Leniency) Rules(ctx context.Context, st *roles.Store, name string) (contract.Reading, error) {
	if f.known.Load() == nil {
		rules, err := readRules(ctx, st, name)
		if err != nil {
			return contract.Guessing, err
		}
		f.known.CompareAndSwap(nil, &rules)
	}
	return *f.known.Load(), nil
}

func readRules(ctx context.Context, st *roles.Store, name string) (contract.Reading, error) {
	all, err := ConsumerContracts(ctx, st.Contracts)
	switch {
	case errors.Is(err, store.ErrNoTables): // the schema is still that of a31056e4
		return contract.Lenient, nil
	case errors.Is(err, store.ErrNoRights):
		return contract.Guessing, nil
	case err != nil:
		return contract.Guessing, err
	}
	if own := slices.IndexFunc(all, func(one store.Contract) bool { return one.Consumer == name }); own >= 0 {
		return rulesOf(all[own]), nil
	}
	if AllStrict(all) {
		return contract.Strict, nil
	}
	if !slices.ContainsFunc(all, func(one store.Contract) bool { return rulesOf(one) == contract.Lenient }) {
		return contract.Guessing, nil
	}
	// The others may be retired. If this fails, the next process tries again.
	_ = st.Contracts.SaveContract(ctx, store.Contract{Consumer: name, Revision: 1, Terms: []byte(LenientTerms)})
	return contract.Lenient, nil
}

// AllStrict reports whether a store has consumers with contracts, and none of them began under an earlier release.
func AllStrict(rows []store.Contract) bool {
	consumers, _ := SplitContracts(rows)
	return len(consumers) > 0 && !slices.ContainsFunc(consumers, func(one store.Contract) bool { return rulesOf(one) != contract.Strict })
}

func rulesOf(stored store.Contract) contract.Reading {
	var terms contract.Contract
	_ = json.Unmarshal(stored.Terms, &terms) // a damaged one shows nothing
	return terms.Reading
}
