package hygiene_test

import (
	"encoding/base64"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
)

// keys are fresh ones for stored answers.
func (s *shop) keys(t *testing.T) *sealed.Keys {
	t.Helper()
	made, err := sealed.New()
	require.NoError(t, err)
	s.hideKeys(t, s.reveal(t, made))
	return made
}

func (s *shop) reveal(t *testing.T, keys *sealed.Keys) string {
	t.Helper()
	text, err := keys.Reveal()
	require.NoError(t, err)
	return text
}

// hideKeys makes secrets of the keys in a keyset, which other keysets may hold, too.
func (s *shop) hideKeys(t *testing.T, text string) {
	t.Helper()
	plain, err := base64.StdEncoding.DecodeString(text)
	require.NoError(t, err)
	var set struct {
		Key []struct{ KeyData struct{ Value string } }
	}
	require.NoError(t, json.Unmarshal(plain, &set))
	require.NotEmpty(t, set.Key)
	for _, one := range set.Key {
		key, err := base64.StdEncoding.DecodeString(one.KeyData.Value)
		require.NoError(t, err)
		s.Hide("keyset", []byte(one.KeyData.Value))
		s.Hide("keyset", key[len(key)-32:]) // the key itself is the last field of its message
	}
}
