package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestClaims_OneIsFoundByItsKeyAndForgotten(t *testing.T) {
	b := setup(t)
	id := b.finish("secret-1").String()
	byID, _ := b.do(0, "claims", "show", id)
	require.Contains(t, byID, "completed")
	byKey, _ := b.given("secret-1\n", 0, "claims", "show", "--consumer", "billing")
	require.Equal(t, byID, byKey)

	out, _ := b.do(0, "claims", "forget", id, "--dry-run")
	require.Contains(t, out, "would be forgotten")
	out, _ = b.given("secret-1", 0, "claims", "forget", "--consumer", "billing", "--why", "the shop was restored")
	require.Contains(t, out, "forgotten")
	_, errOut := b.do(cli.StatusFailed, "claims", "show", id)
	require.Contains(t, errOut, "it is not handled, or is forgotten")
	b.finish("secret-1")
}

func TestClaims_AKeyIsNoArgumentAndIsNotRepeated(t *testing.T) {
	b := setup(t)
	for _, args := range [][]string{
		{"claims", "show", "secret-1"}, {"claims", "forget", "secret-1", "--why", "x"}, {"claims", "show", "secret-1", "secret-2"},
		{"records", "show", "secret-1"}, {"records", "fail", "secret-1", "--expect-version", "1", "--why", "x"},
	} {
		b.do(cli.StatusWrongUse, args...)
	}
}

func TestClaims_ADeadLetterKeepsItsClaim(t *testing.T) {
	b := setup(t)
	b.bury("1")
	_, errOut := b.do(cli.StatusFailed, "claims", "forget", claimOn(t, "1").ID.String(), "--why", "x")
	require.Contains(t, errOut, "redrive or drop that")
}
