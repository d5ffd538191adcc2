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

func TestFact_GoesByItsOwnContractOrElseByTheOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		contracts map[string]string
		is        bool
	}{
		"a fresh database":        {nil, false},
		"others have signed":      {map[string]string{"other": `{}`}, false},
		"it is lenient":           {map[string]string{"own": servicestate.LenientTerms, "other": `{}`}, true},
		"it is new among lenient": {map[string]string{"own": `{}`, "other": servicestate.LenientTerms}, false},
		"it may have been idle":   {map[string]string{"new": `{}`, "other": servicestate.LenientTerms}, true},
	} {
		st := memory.New()
		for consumer, terms := range c.contracts {
			require.NoError(t, st.SaveContract(t.Context(), store.Contract{Consumer: consumer, Revision: 1, Terms: []byte(terms)}))
		}
		is, err := new(servicestate.Leniency).Read(t.Context(), roles.Of(st), "own")
		require.NoError(t, err)
		require.Equal(t, c.is, is, name)
	}
}

func TestFact_OutlastsTheContractThatItWentBy(t *testing.T) {
	t.Parallel()
	st := memory.New()
	for i, terms := range []string{servicestate.LenientTerms, `{}`} {
		require.NoError(t, st.SaveContract(t.Context(), store.Contract{Consumer: "other", Revision: int64(i + 1), Terms: []byte(terms)}))
		is, err := new(servicestate.Leniency).Read(t.Context(), roles.Of(st), "own")
		require.NoError(t, err)
		require.True(t, is)
	}
}

type unreadable struct {
	*memory.Store
	err error
}

func (u unreadable) Contracts(context.Context) ([]store.Contract, error) { return nil, u.err }

func TestFact_IsNotGuessedInAnOutage(t *testing.T) {
	t.Parallel()
	var fact servicestate.Leniency
	_, err := fact.Read(t.Context(), roles.Of(unreadable{err: store.ErrUnavailable}), "own")
	require.ErrorIs(t, err, store.ErrUnavailable)
	is, err := fact.Read(t.Context(), roles.Of(unreadable{err: store.ErrNoTables}), "own")
	require.NoError(t, err)
	require.True(t, is, "the schema is not migrated")
}
