package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSurroundings_EachOrderHasItsEffectOnce(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-only", "failover,login", "-rate", "100", "-lasts", "1s"}, &out), "%s", &out)
	require.Contains(t, out.String(), "\nRESULT surroundings=2 lost=0 doubled=0 buried=0\n")
}

func TestSurroundings_WrongUseIsExplained(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, run(t.Context(), []string{"-only", "x"}, &bytes.Buffer{}), `-only: "x" is none of failover, frozen`)
	require.ErrorContains(t, run(t.Context(), []string{"-rate", "0"}, &bytes.Buffer{}), "-rate")
}
