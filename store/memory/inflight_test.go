package memory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestBegin_TakesNoKeyForReusedWhileItsHolderMayRollBack(t *testing.T) {
	t.Parallel()
	fingerprint := func(of byte) dedup.Fingerprint {
		made, err := dedup.FingerprintFrom(append([]byte{1, of}, make([]byte, 31)...))
		require.NoError(t, err)
		return made
	}
	st, claim := memory.New(), store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}, Fingerprint: fingerprint(1)}
	verdict := func() dedup.Verdict {
		_, held, err := st.Begin(t.Context(), claim)
		require.NoError(t, err)
		return dedup.Decide(held.Record, fingerprint(2), held.Now)
	}
	unit, _, err := st.Begin(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, dedup.Busy, verdict())
	require.NoError(t, unit.Commit(t.Context()))
	require.Equal(t, dedup.KeyReused, verdict())
}
