package sealed_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
)

func TestAnswer_OpensForItsClaimOnly(t *testing.T) {
	t.Parallel()
	keys := newKeys(t)
	stored := seal(t, keys)
	require.Len(t, stored, len(answer)+45)
	require.False(t, bytes.Contains(stored, []byte("Jane")))
	opened, err := keys.Decrypt(stored, claim)
	require.NoError(t, err)
	require.Equal(t, answer, opened)

	for _, other := range []string{"claim 2", "claim", ""} {
		_, err = keys.Decrypt(stored, []byte(other))
		require.ErrorIs(t, err, sealed.ErrAltered)
	}
}

func TestAnswer_ThatWasChangedDoesNotOpen(t *testing.T) {
	t.Parallel()
	keys := newKeys(t)
	stored := seal(t, keys)
	for i := range stored {
		changed := slices.Clone(stored)
		changed[i] ^= 1
		_, err := keys.Decrypt(changed, claim)
		if 1 <= i && i <= 4 { // the number of the key
			require.ErrorIs(t, err, sealed.ErrUnknownKey)
		} else {
			require.ErrorIs(t, err, sealed.ErrAltered)
		}
		_, err = keys.Decrypt(stored[:i], claim)
		require.ErrorIs(t, err, sealed.ErrAltered)
	}
	_, err := keys.Decrypt(answer, claim) // stored before answers were sealed
	require.ErrorIs(t, err, sealed.ErrAltered)
	require.NotContains(t, err.Error(), "Jane")
}

func TestRotate_OldAnswersOpenAndNewOnesOpenWhereTheKeysetIsOneBehind(t *testing.T) {
	t.Parallel()
	before := newKeys(t)
	old := seal(t, before)
	after := rotate(t, before)
	opened, err := after.Decrypt(old, claim)
	require.NoError(t, err)
	require.Equal(t, answer, opened)

	require.NotEqual(t, old[1:5], seal(t, after)[1:5], "another key seals")
	opened, err = before.Decrypt(seal(t, after), claim)
	require.NoError(t, err, "a process that was not restarted yet")
	require.Equal(t, answer, opened)
	_, err = before.Decrypt(seal(t, rotate(t, after)), claim)
	require.ErrorIs(t, err, sealed.ErrUnknownKey, "it is not taken for altered")
}

func TestKeep_DropsTheOldestKeys(t *testing.T) {
	t.Parallel()
	keys := newKeys(t)
	var stored [][]byte
	for range 4 {
		stored = append(stored, seal(t, keys))
		keys = rotate(t, keys)
	}
	kept, err := keys.Keep(2)
	require.NoError(t, err)
	for i, one := range stored {
		_, err := kept.Decrypt(one, claim)
		require.Equal(t, i < 2, errors.Is(err, sealed.ErrUnknownKey))
	}
	require.Equal(t, seal(t, keys)[1:5], seal(t, kept)[1:5], "the same key seals")
	all, err := keys.Keep(9)
	require.NoError(t, err)
	require.Equal(t, keys.String(), all.String())
	_, err = keys.Keep(-1)
	require.ErrorContains(t, err, "negative")
}

func TestAnswer_OfAKeyThatIsGoneSaysSo(t *testing.T) {
	t.Parallel()
	before := newKeys(t)
	stored := seal(t, before)
	plain, err := base64.StdEncoding.DecodeString(reveal(t, rotate(t, before)))
	require.NoError(t, err)
	disabled, err := sealed.Parse(strings.Replace(string(plain), "ENABLED", "DISABLED", 1)) // the oldest comes first
	require.NoError(t, err)

	for name, keys := range map[string]*sealed.Keys{"Removed": newKeys(t), "Disabled": disabled} {
		_, err := keys.Decrypt(stored, claim)
		require.ErrorIs(t, err, sealed.ErrUnknownKey, name)
		require.ErrorContains(t, err, "keep a key as long as what it has sealed", name)
	}
}
