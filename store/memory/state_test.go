package memory_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestState_ShowsAMessageOfThisInstant(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		id, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: "1"})
		require.NoError(t, err)
		unit, _, err := st.Begin(t.Context(), store.Claim{ID: id, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
		require.NoError(t, err)
		require.NoError(t, st.Append(unit.Context(t.Context()), store.Message{Topic: "notes"}))
		require.NoError(t, unit.Commit(t.Context()))
		state, err := st.State(t.Context())
		require.NoError(t, err)
		require.Positive(t, state.Oldest())
	})
}
