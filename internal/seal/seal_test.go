package seal_test

import (
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/seal"
)

func newKeys(t testing.TB) *sealed.Keys {
	t.Helper()
	keys, err := sealed.New()
	require.NoError(t, err)
	return keys
}

func TestMessage_ComesBackByteForByteAndOnlyInItsRow(t *testing.T) {
	t.Parallel()
	keys, row := newKeys(t), seal.Outbox("1", "orders", "a")
	for _, headers := range []map[string]string{nil, {"": ""}, {"a": "", "\x00\xff": strings.Repeat("é", 300)}} {
		for _, payload := range []string{"", "\x00", `"sealed"`} {
			stored, err := seal.Message(keys, row, headers, []byte(payload))
			require.NoError(t, err)
			gotHeaders, gotPayload, err := seal.OpenMessage(keys, row, stored)
			require.NoError(t, err)
			require.Equal(t, headers, gotHeaders)
			require.Equal(t, payload, string(gotPayload))

			for _, other := range []seal.Row{seal.Outbox("1", "ordersa", ""), seal.Outbox("2", "orders", "a"), seal.Letter([16]byte{})} {
				_, _, err = seal.OpenMessage(keys, other, stored)
				require.ErrorIs(t, err, seal.ErrUnreadable)
			}
			for _, other := range []seal.AEAD{nil, newKeys(t)} {
				_, _, err = seal.OpenMessage(other, row, stored)
				require.ErrorIs(t, err, seal.ErrUnreadable)
			}
			for size := range stored {
				_, _, err = seal.OpenMessage(keys, row, stored[:size])
				require.ErrorIs(t, err, seal.ErrUnreadable)
			}
		}
	}
}

func TestData_IsJSONThatNoTypeDecodes(t *testing.T) {
	t.Parallel()
	keys, id := newKeys(t), [16]byte{1}
	stored, err := seal.Data(keys, id, []byte(`{"to":"a"}`))
	require.NoError(t, err)
	require.True(t, json.Valid([]byte(stored)))
	for _, into := range []any{new(any), new(string), new([]any), new([]string), new([]float64), new(map[string]any), new(struct{ To string })} {
		require.Error(t, json.Unmarshal([]byte(stored), into), "%T", into)
	}
	opened, err := seal.OpenData(keys, id, []byte(stored))
	require.NoError(t, err)
	require.JSONEq(t, `{"to":"a"}`, string(opened))
	_, err = seal.OpenData(keys, [16]byte{2}, []byte(stored))
	require.ErrorIs(t, err, seal.ErrUnreadable)

	lookalike, err := seal.Data(seal.DecryptOnly{AEAD: keys}, id, []byte(stored))
	require.NoError(t, err)
	opened, err = seal.OpenData(keys, id, []byte(lookalike))
	require.NoError(t, err)
	require.Equal(t, stored, strings.TrimSpace(string(opened)), "data in clear is never taken for ciphertext")
}

// counting counts the calls of its keys.
type counting struct {
	seal.AEAD
	calls int
}

func (c *counting) Encrypt(plain, row []byte) ([]byte, error) {
	c.calls++
	return c.AEAD.Encrypt(plain, row)
}

func (c *counting) Decrypt(stored, row []byte) ([]byte, error) {
	c.calls++
	return c.AEAD.Decrypt(stored, row)
}

func TestCached_AsksItsKeysOnceAMinuteAndRepeatsNoCiphertext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		keys, seen := &counting{AEAD: newKeys(t)}, make(map[string]bool)
		writer, reader := seal.Cached(keys), seal.Cached(keys)
		for range 180 {
			stored, err := seal.Message(writer, nil, nil, []byte("same"))
			require.NoError(t, err)
			_, _, err = seal.OpenMessage(reader, nil, stored)
			require.NoError(t, err)
			seen[string(stored)] = true
			time.Sleep(time.Second)
		}
		require.Equal(t, 2*3, keys.calls)
		require.Len(t, seen, 180)
	})
}

// plainKeys wrap nothing, so that a stored message can stand in the test.
type plainKeys struct{}

func (plainKeys) Encrypt(plain, _ []byte) ([]byte, error)  { return plain, nil }
func (plainKeys) Decrypt(stored, _ []byte) ([]byte, error) { return stored, nil }

func TestOpenMessage_ReadsWhatWasStored(t *testing.T) {
	t.Parallel()
	stored, err := hex.DecodeString("90c4aeb79d28b19b021413b172427461ffc746193e56d9bd8ff671edeb06c0f5c7d2a9be806353ca624d8fb04b902c9bf23b3c013cbf57486af2d6218cf27e77195ce98369cb4321f1e9bceaf9e331bebb1f0020")
	require.NoError(t, err)
	headers, payload, err := seal.OpenMessage(plainKeys{}, seal.Outbox("1", "orders", "a"), stored)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"type": "placed"}, headers)
	require.Equal(t, "{}", string(payload))
}

func TestCheck_RefusesANilPointer(t *testing.T) {
	t.Parallel()
	var missing *sealed.Keys
	require.ErrorContains(t, seal.Check(missing), "nil *sealed.Keys")
	require.Error(t, seal.Check(seal.DecryptOnly{AEAD: missing}))
	require.NoError(t, seal.Check(nil))
}

func BenchmarkOpenMessage(b *testing.B) {
	keys := seal.Cached(newKeys(b))
	stored, err := seal.Message(keys, seal.Outbox("1", "orders", "a"), map[string]string{"correlation_id": "0123456789"}, make([]byte, 300))
	require.NoError(b, err)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := seal.OpenMessage(keys, seal.Outbox("1", "orders", "a"), stored); err != nil {
			b.Fatal(err)
		}
	}
}
