package parked_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

func TestSealed_HidesTheDataAndKeepsTheMarks(t *testing.T) {
	t.Parallel()
	keys, err := sealed.New()
	require.NoError(t, err)
	other, err := sealed.New()
	require.NoError(t, err)
	text := parked.Unbooked + `no user "ann@example.com"` + "\nAnn Smith: " + provider.ErrFinalError.Error() + "\n" + letter.ErrSecondEvent.Error()

	stored := parked.Sealed(keys, text, false)
	require.NotRegexp(t, `ann@|Ann Smith`, stored)
	require.True(t, parked.IsUnbooked(stored) && parked.IsFinal(stored) && letter.Says(stored, letter.ErrSecondEvent))
	require.Equal(t, text+parked.Late, parked.Opened(keys, stored+parked.Late))
	require.Equal(t, stored, parked.Opened(other, stored))
	require.Equal(t, stored, parked.Opened(nil, stored))
	require.Equal(t, stored, parked.Sealed(keys, stored, false))
	require.Equal(t, text, parked.Sealed(nil, text, false))
	require.Equal(t, text, parked.Sealed(store.DecryptOnly(keys), text, false))

	for _, own := range []string{parked.Restored(time.Now()) + parked.Swept, parked.Superseded, store.Repeated, "next try after 1m30s: it is busy"} {
		require.Equal(t, own, parked.Sealed(keys, own, false))
	}
	long := letter.Step{Saga: "checkout", Name: "charge"}.Into(parked.Sealed(keys, strings.Repeat("word 1 ", 1000), false)) + parked.Late
	require.LessOrEqual(t, len(long), store.MaxReasonBytes)
	require.True(t, strings.HasPrefix(parked.Opened(keys, long), "word 1 word 1"))
}

func TestSealed_LeavesNoWordOfItsSourcesInClear(t *testing.T) {
	t.Parallel()
	keys, err := sealed.New()
	require.NoError(t, err)
	const text, payload = "customer Ann Smith is unknown", `{"customer": "Ann Smith"}`
	require.Equal(t, "customer # # is unknown", parked.Masked(text, false, payload))
	stored := parked.Sealed(keys, text, false, payload)
	require.True(t, strings.HasPrefix(stored, "customer # # is unknown\n[sealed "), stored)
	require.Equal(t, text, parked.Opened(keys, stored))
}
