package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// The figures of this run mean nothing; that it runs, and that its books are right, does.
func TestSaga_Runs(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-instances", "60", "-rounds", "1", "-at-once", "4,8"}, &out))
	for _, row := range []string{
		`oncebox, 0% undone\s+\d+`, `DBOS, 0% undone\s+\d+`, `oncebox, 50% undone\s+\d+`, `DBOS, 50% undone\s+\d+`,
	} {
		require.Regexp(t, row, out.String())
	}
}

func TestSaga_WrongUseIsExplained(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"-at-once", "x"}, &bytes.Buffer{}), `-at-once: "x"`)
	require.ErrorContains(t, run(t.Context(), []string{"-failing", "2"}, &bytes.Buffer{}), "-failing: 0 to 1")
	t.Setenv("ONCEBOX_POSTGRES_DSN", "")
	require.ErrorContains(t, run(t.Context(), nil, &bytes.Buffer{}), "test/env")
}
