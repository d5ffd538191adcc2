package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
)

func TestMain(m *testing.M) {
	serveIfChild()
	os.Exit(m.Run())
}

func TestSagas_EachOrderIsPaidAndShippedOrNeither(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	instances := extent.Of(60, 150)
	found, err := run(t.Context(), settings{instances: instances, seed: extent.Seed(t)}, &out)
	require.NoError(t, err, out.String())
	require.Equal(t, instances, found.completed+found.rolledBack, out.String())
	require.Positive(t, min(found.completed, found.rolledBack), out.String())
}

func TestJudge_NoticesACommandThatRunsAfterItsCompensation(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	found, err := run(t.Context(), settings{instances: 60, seed: 1, unguarded: true}, &out)
	require.NoError(t, err, out.String())
	require.Positive(t, found.unbalanced, out.String())
}
