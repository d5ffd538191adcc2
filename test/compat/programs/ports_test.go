package programs_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// port is a change that users must make in their programs.
type port struct {
	Break    string // its name in the changelog
	Old, New string
}

func readPorts(t *testing.T) (ports []port) {
	t.Helper()
	text, err := os.ReadFile("ports.yaml")
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &ports))
	for _, port := range ports {
		require.True(t, port.Break != "" && port.Old != "", "ports.yaml: an entry lacks break or old: %+v", port)
	}
	return ports
}

func TestPorts_AreInTheChangelog(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	require.NoError(t, err)
	_, unreleased, found := strings.Cut(string(changelog), "\n## Unreleased\n")
	require.True(t, found, "CHANGELOG.md has no section Unreleased")
	unreleased, _, _ = strings.Cut(unreleased, "\n## ")
	for _, port := range readPorts(t) {
		if !strings.Contains(unreleased, "`"+port.Break+"`") {
			t.Errorf("CHANGELOG.md does not name `%s` under Unreleased", port.Break)
		}
	}
}

func TestPorts_AreStillNeeded(t *testing.T) {
	t.Parallel()
	ports := readPorts(t)
	for i, port := range ports {
		t.Run(port.Break, func(t *testing.T) {
			unported := newMix(t, slices.Delete(slices.Clone(ports), i, i+1))
			if unported.compile(t) == nil {
				require.Error(t, unported.run(t), "the programs work without the port of %q: remove it from ports.yaml", port.Old)
			}
		})
	}
}
