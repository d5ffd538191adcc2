package servicestate_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// unreadable is a store whose contracts can't be read.
type unreadable struct {
	*memory.Store
	refusal error
}

func (u unreadable) Contract(context.Context, string) (store.Contract, error) {
	return store.Contract{}, u.refusal
}

func (u unreadable) Contracts(context.Context) ([]store.Contract, error) { return nil, u.refusal }

func TestLoad_DoesNotTakeAStateThatItCannotReadForNone(t *testing.T) {
	t.Parallel()
	for _, refusal := range []error{store.ErrNoRights, store.ErrNoTables} {
		st := roles.Of(unreadable{memory.New(), refusal})
		_, err := servicestate.LoadRestore(t.Context(), st)
		require.ErrorIs(t, err, refusal)
		_, err = servicestate.LoadLifecycle(t.Context(), st)
		require.ErrorIs(t, err, refusal)
		_, err = new(servicestate.TimedKeys).Read(t.Context(), st, "checkout")
		require.ErrorIs(t, err, refusal, "a guess could change provider keys")
	}
}
