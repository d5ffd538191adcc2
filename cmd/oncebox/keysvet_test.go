package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestKeys_ThoseThatOthersCouldGuessAreNamedByTheirLine(t *testing.T) {
	t.Parallel()
	status, out, errOut := execute(t, "8e03978e-40d5-43e8-bc93-6894a57f9324\r\norder-1\n", "keys", "assess")
	require.Equal(t, cli.StatusFound, status)
	require.Regexp(t, `(?m)^2 +invalid key: ID: is too short`, out)
	require.Contains(t, errOut, "refused 1 of 2 keys")
	require.NotContains(t, out+errOut, "order-1")
	status, out, _ = execute(t, "8e03978e-40d5-43e8-bc93-6894a57f9324", "keys", "assess")
	require.Zero(t, status)
	require.Equal(t, "1 of 1 is good\n", out)
}

func TestKeys_FieldsThatVaryAreRefused(t *testing.T) {
	t.Parallel()
	status, out, _ := execute(t, "order_id\nsent.timestamp\n", "keys", "vet", "--json")
	require.Equal(t, cli.StatusFound, status)
	require.Contains(t, out, `"line":2`)
	require.Contains(t, out, `is a time`)
}

func TestKeys_InputThatIsNoneIsExplained(t *testing.T) {
	t.Parallel()
	status, _, errOut := execute(t, "", "keys", "assess")
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, errOut, "nothing on standard input")
	status, _, errOut = execute(t, strings.Repeat("x", 1<<17), "keys", "vet")
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, errOut, "line 1 is longer")
}

func TestKeys_AreReadHoweverTheirFileIsSaved(t *testing.T) {
	t.Parallel()
	const list = "8e03978e-40d5-43e8-bc93-6894a57f9324\n\n5d1c7a90-e2b6-4f38-a4c1-97b03f6e28d5 \norder-1\n\n"
	wide := "\xff\xfe" + strings.Join(strings.Split(list, ""), "\x00") + "\x00"
	for _, saved := range []string{list, strings.ReplaceAll(list, "\n", "\r"), "\ufeff" + strings.ReplaceAll(list, "\n", "\r\n"), wide} {
		_, out, errOut := execute(t, saved, "keys", "assess")
		require.Regexp(t, `(?m)^4 +invalid key`, out)
		require.Contains(t, errOut, "refused 1 of 3 keys")
	}
}

func TestKeys_TheExampleOfVetHasAFieldThatIsRefused(t *testing.T) {
	t.Parallel()
	_, help, _ := execute(t, "", "keys", "vet", "--help")
	_, example, _ := strings.Cut(help, "printf '")
	example, _, _ = strings.Cut(example, "'")
	_, _, errOut := execute(t, strings.ReplaceAll(example, `\n`, "\n"), "keys", "vet")
	require.Contains(t, errOut, "refused 1 of 2")
}
