package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
)

func TestKeyset_RotateOpensWhatNewHasSealed(t *testing.T) {
	status, fresh, errOut := execute(t, "", "keyset", "new")
	require.Zero(t, status, errOut)
	t.Setenv("OTHER_KEYS", strings.TrimSpace(fresh)) // as $(oncebox keyset new) has it
	before, err := sealed.FromEnvironment("OTHER_KEYS")
	require.NoError(t, err)
	stored, err := before.Encrypt([]byte("answer"), []byte("claim"))
	require.NoError(t, err)

	status, rotated, errOut := execute(t, "", "keyset", "rotate", "--variable", "OTHER_KEYS")
	require.Zero(t, status, errOut)
	require.Equal(t, 1, strings.Count(rotated, "\n"))
	after, err := sealed.Parse(rotated)
	require.NoError(t, err)
	opened, err := after.Decrypt(stored, []byte("claim"))
	require.NoError(t, err)
	require.Equal(t, "answer", string(opened))

	stored, err = after.Encrypt([]byte("answer"), []byte("claim"))
	require.NoError(t, err)
	_, err = before.Decrypt(stored, []byte("claim"))
	require.NoError(t, err, "processes that were not restarted yet have the key")

	t.Setenv("OTHER_KEYS", strings.TrimSpace(rotated))
	status, rotated, errOut = execute(t, "", "keyset", "rotate", "--variable", "OTHER_KEYS", "--keep", "0", "--force")
	require.Zero(t, status, errOut)
	last, err := sealed.Parse(rotated)
	require.NoError(t, err)
	_, err = last.Decrypt(stored, []byte("claim"))
	require.ErrorIs(t, err, sealed.ErrUnknownKey)
}

func TestKeyset_WrongUseIsExplainedAndShowsNoKeyset(t *testing.T) {
	status, fresh, errOut := execute(t, "", "keyset", "new")
	require.Zero(t, status, errOut)
	fresh = strings.TrimSpace(fresh)
	for name, c := range map[string]struct {
		value  string
		args   []string
		status int
		says   string
	}{
		"not set":            {"", []string{"rotate"}, 1, sealed.DefaultVariable + " is not set"},
		"cut off":            {fresh[:100], []string{"rotate"}, 1, sealed.DefaultVariable + ": not a whole keyset"},
		"keyset as a word":   {"", []string{"rotate", fresh}, 2, "takes no arguments"},
		"keyset as the name": {"", []string{"rotate", "--variable", fresh}, 1, "pass the name"},
		"new takes no word":  {"", []string{"new", fresh}, 2, "takes no arguments"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(sealed.DefaultVariable, c.value)
			status, out, errOut := execute(t, "", append([]string{"keyset"}, c.args...)...)
			require.Equal(t, c.status, status, errOut)
			require.Contains(t, errOut, c.says)
			require.NotContains(t, out+errOut, fresh[:50])
		})
	}
}
