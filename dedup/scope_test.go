package dedup_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
)

func TestScopeOf_KeepsValidNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"ada", dedup.Global, strings.Repeat("a", dedup.MaxScopeBytes), "علی\u200cرضا", "👩\u200d💻", "അവന്\u200d"} {
		require.Equal(t, name, dedup.ScopeOf(name))
		_, err := dedup.Key{Scope: name, ID: name}.Canonical()
		require.NoError(t, err)
	}
}

func TestScopeOf_GivesEachOtherNameAScopeOfItsOwn(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", dedup.MaxScopeBytes+1)
	require.Equal(t, "\ufffdwSywJKLlVRzKDgj86PHF4xRVXMP-9jKe6ZSj23UhZq4", dedup.ScopeOf(long), "scopes are stored")
	seen := map[string]bool{"ada": true}
	for _, name := range []string{long, long + "a", strings.Repeat("a", dedup.MaxLongIDBytes), "ada\u200c", "\u200fada", dedup.ScopeOf(long)} {
		key, err := dedup.Key{Scope: dedup.ScopeOf(name), ID: "1"}.Canonical()
		require.NoError(t, err)
		require.LessOrEqual(t, len(key.Scope), dedup.MaxScopeBytes)
		require.NotContains(t, seen, key.Scope)
		seen[key.Scope] = true
	}
	_, err := dedup.Key{Scope: long, ID: "1"}.Canonical()
	require.EqualError(t, err, "invalid key: Scope: has 129 bytes, more than 128; pass it through dedup.ScopeOf")
}

func TestScopeOf_LeavesBrokenNamesToBeRefused(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "ada ", "a\nb", "ada\xff", "\ufffdada", strings.Repeat("a", 200) + "\ufffd", strings.Repeat("a", dedup.MaxLongIDBytes+1)} {
		_, err := dedup.Key{Scope: dedup.ScopeOf(name), ID: "1"}.Canonical()
		require.ErrorIs(t, err, dedup.ErrInvalidKey)
		require.NotContains(t, err.Error(), "ScopeOf")
	}
}
