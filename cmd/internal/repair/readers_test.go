package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestKeyOfLetter_FindsWhatTheClaimWasMadeOf(t *testing.T) {
	t.Parallel()
	stamp := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	for name, key := range map[string]dedup.Key{
		"metadata":         {Scope: dedup.Global, ID: "o1"},
		"message id":       {Scope: dedup.Global, ID: "m1"},
		"field":            {Scope: dedup.Global, ID: "616581622363398142"},
		"with stable time": {Scope: dedup.Global, ID: "o1", At: stamp},
		"event":            {Scope: dedup.Global, ID: dedup.JoinParts("/shop", "7")},
		"event in JSON":    {Scope: dedup.Global, ID: dedup.JoinParts("/till", "8")},
	} {
		id, err := dedup.NewClaimID("billing", key)
		require.NoError(t, err)
		found, is := keyOfLetter(store.StoredLetter{DeadLetter: store.DeadLetter{
			Consumer: store.Consumer{Name: "billing"}, ClaimID: id, MessageID: "m1", Metadata: map[string]string{"order": "o1", "ce-source": "/shop", "ce-id": "7"},
			Payload: []byte(`{"order": {"id": 616581622363398142}, "source": "/till", "id": 8}`),
		}})
		require.True(t, is, name)
		require.Equal(t, key.ID, found.ID)
		require.True(t, key.At.Equal(found.At))
	}
}
