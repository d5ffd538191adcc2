package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDesign_DrawsWhatWasAskedFor(t *testing.T) {
	shopFolder(t)
	_, errOut := designs(t, 2, "--diagrams", "many")
	require.Contains(t, errOut, "all, none or auto")
	designs(t, 0, "--format", "md", "--diagrams", "none")
	written, err := os.ReadFile("docs/idempotency-design.md")
	require.NoError(t, err)
	require.NotContains(t, string(written), "```mermaid")
	designs(t, 0, "--check")
	designs(t, 0, "--diagrams", "auto")
	written, err = os.ReadFile("docs/idempotency-design.md")
	require.NoError(t, err)
	require.Contains(t, string(written), "```mermaid")
}

func TestDesign_IsBriefUnlessAskedForMore(t *testing.T) {
	shopFolder(t)
	_, errOut := designs(t, 2, "--detail", "some")
	require.Contains(t, errOut, "brief or full")
	for _, step := range []struct {
		args []string
		full bool
	}{{[]string{"--format", "md"}, false}, {[]string{"--detail", "full"}, true}, {nil, true}, {[]string{"--detail", "brief"}, false}} {
		designs(t, 0, append(step.args, "--layout", "single")...)
		written, err := os.ReadFile("docs/idempotency-design.md")
		require.NoError(t, err)
		require.Equal(t, step.full, strings.Contains(string(written), "Metrics and alerts"), step.args)
	}
}
