package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestNames_ASlipOfThePenIsNotTakenForNothingLeft(t *testing.T) {
	b := setup(t)
	out, _ := b.do(0, "dead", "list", "--consumer", "biling")
	require.Equal(t, "none\n", out, "nobody has claimed anything yet")

	b.bury("1")
	b.do(0, "records", "list", "--consumer", "billing")
	for _, args := range [][]string{
		{"dead", "list", "--consumer", "biling"},
		{"dead", "redrive", "--consumer", "biling", "--anyway", "--why", "mended"},
		{"dead", "drop", "--consumer", "biling", "--why", "mended"},
		{"records", "list", "--consumer", "biling"},
		{"saga", "list", "biling"},
	} {
		_, errOut := b.do(cli.StatusWrongUse, args...)
		require.Contains(t, errOut, "there are: billing\n", args)
	}
	_, errOut := b.do(cli.StatusWrongUse, "dead", "list", "--class", "exhausting")
	require.Contains(t, errOut, "permanent, exhausted")
}

func TestNames_NobodyHasHandledItIsNotSaidOfAConsumerThatThereIsNot(t *testing.T) {
	b := setup(t)
	b.finish("1")
	for _, args := range [][]string{{"claims", "show"}, {"claims", "forget", "--why", "bill it again"}, {"records", "show"}} {
		_, errOut := b.given("1", cli.StatusWrongUse, append(args, "--consumer", "biling")...)
		require.Contains(t, errOut, "there are: billing\n")
		_, errOut = b.given("2", cli.StatusFailed, append(args, "--consumer", "billing")...)
		require.Contains(t, errOut, "`oncebox story` searches every type")
		require.NotContains(t, errOut, "never handled")
		require.Contains(t, errOut, "--at")
	}
}
