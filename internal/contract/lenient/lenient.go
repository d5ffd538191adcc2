// Package lenient tells the consumers and sagas that keep the rules of release a31056e4 for their calls and keys.
//
// The fact is in the contracts. A service stores it for its subscribing consumers, and Postgres and MongoDB store it for all
// that are registered when the database is upgraded. One without a contract may have been idle until then, so it goes by the others.
package lenient

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/wrapper"
	"github.com/oncebox/oncebox/store"
)

// Terms is the contract of a consumer of which nothing is known but that it is lenient.
const Terms = `{"reading":"lenient"}`

// Fact remembers whether one consumer or saga is lenient. The zero Fact is ready, and safe for concurrent use.
type Fact struct{ known atomic.Pointer[bool] }

// Read reports whether the consumer or saga of that name is lenient. Its own tables must exist. A store that does not show its
// contracts says no. The first answer stays.
func (f *Fact) Read(ctx context.Context, st any, name string) (bool, error) {
	if f.known.Load() == nil {
		is, err := read(ctx, st, name)
		if err != nil {
			return false, err
		}
		f.known.CompareAndSwap(nil, &is)
	}
	return *f.known.Load(), nil
}

func read(ctx context.Context, st any, name string) (bool, error) {
	behind, _ := wrapper.Behind(st)
	keeper, can := behind.(store.Contracts)
	if !can {
		return false, nil
	}
	all, err := keeper.Contracts(ctx)
	switch {
	case errors.Is(err, store.ErrNoTables): // the schema is still that of a31056e4
		return true, nil
	case errors.Is(err, store.ErrNoRights):
		return false, nil
	case err != nil:
		return false, err
	}
	if own := slices.IndexFunc(all, func(one store.Contract) bool { return one.Consumer == name }); own >= 0 {
		return isLenient(all[own]), nil
	}
	if !slices.ContainsFunc(all, isLenient) {
		return false, nil
	}
	// The others may be retired. If this fails, the next process tries again.
	_ = keeper.SaveContract(ctx, store.Contract{Consumer: name, Revision: 1, Terms: []byte(Terms)})
	return true, nil
}

func isLenient(stored store.Contract) bool {
	var terms contract.Contract
	return json.Unmarshal(stored.Terms, &terms) == nil && terms.Reading == contract.Lenient
}
