package programs_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const advice = "a program of the last release is broken: mend that, or list the break in CHANGELOG.md and in ports.yaml"

func TestPrograms_Compile(t *testing.T) {
	t.Parallel()
	require.NoError(t, newMix(t, readPorts(t)).compile(t), advice)
}

func TestPrograms_PassTheTestsOfTheirRelease(t *testing.T) {
	t.Parallel()
	ported := newMix(t, readPorts(t))
	require.NoError(t, ported.compile(t), advice) // or each test would compile the libraries for itself, within its time limit
	require.NoError(t, ported.run(t), advice)
}
