package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestDead_LetterAsLargeAsItsServiceAllowsIsRedriven(t *testing.T) {
	b := setup(t)
	letter := b.bury("1")
	_, err := b.db.Pool.Exec(t.Context(), `UPDATE `+b.db.Schema+`.dead_letter SET payload = decode(repeat('78', 2000000), 'hex')`)
	require.NoError(t, err)
	redrive := []string{"dead", "redrive", letter, "--anyway", "--why", "it is fixed"}
	out, errOut := b.do(3, redrive...)
	require.Contains(t, out+errOut, "--max-message-bytes")

	t.Setenv(cli.MessageBytesVariable, "26214400")
	out, _ = b.do(0, "dead", "list", "--json")
	require.Contains(t, out, `"forecast":"runs"`)
	t.Setenv(cli.MessageBytesVariable, "")
	b.do(0, append(redrive, "--max-message-bytes", "26214400")...)
}

func TestDead_ShowsTextsInJSONWithoutObeyingOrLosingThem(t *testing.T) {
	b := setup(t)
	claim := claimOn(t, "1")
	letter := store.DeadLetter{
		Consumer: billing, ClaimID: claim.ID, Topic: "orders\u202e", Reason: "\u009b2J", Metadata: map[string]string{"name": "M\xfcller"},
	}
	_, err := b.Fail(t.Context(), store.Failure{Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(t, err)
	status, out, errOut := execute(t, "", "dead", "show", idText(letter.ID()), "--payload", "--json", "--schema", b.db.Schema)
	require.Zero(t, status, errOut)
	for _, part := range []string{`"topic":"orders\u202e"`, `"reason":"\u009b2J"`, `"name_base64":"TfxsbGVy"`} {
		require.Contains(t, out, part)
	}
}
