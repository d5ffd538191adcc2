package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain turns the binary into a process of the shop when it was started as one.
func TestMain(m *testing.M) {
	name := os.Getenv(processVariable)
	if name == "" {
		os.Exit(m.Run())
	}
	if err := work(context.Background(), name); err != nil {
		fmt.Fprintln(os.Stderr, "session:", err)
		os.Exit(1)
	}
}

func TestSession_ThePageTellsWhatHappens(t *testing.T) {
	t.Parallel()
	name := filepath.Join(root(), page)
	before, err := os.ReadFile(name)
	require.NoError(t, err)
	s, err := openShop(t.Context())
	require.NoError(t, err)
	defer s.close()
	after, err := play(string(before), io.Discard, func(command string) (string, error) { return s.answer(t.Context(), command) })
	require.NoError(t, err)
	require.Equal(t, lasting(string(before)), lasting(after), "run `make session ARGS=-write`, and see whether the page is still right")
}

// varying is what differs from run to run: times, ages, ids, how busy the server is, and how wide columns are.
var varying = []struct {
	found   *regexp.Regexp
	instead string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]+Z`), "TIME"},
	{regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), "ID"},
	{regexp.MustCompile(`claims \S+  messages .*`), "RATES"},
	{regexp.MustCompile(`size .*`), "SIZE"},
	{regexp.MustCompile(`sweeping .* so far\n`), ""},
	{regexp.MustCompile(`\b\d+(\.\d+)?(µs|ms|s|m|h|d)[\dhms]*( \d+s)?\b`), "AGE"},
	{regexp.MustCompile(` +`), " "},
}

// lasting is what is the same in each run.
func lasting(text string) string {
	for _, one := range varying {
		text = one.found.ReplaceAllString(text, one.instead)
	}
	return text
}

func TestPlay_PutsNewAnswersIntoThePage(t *testing.T) {
	t.Parallel()
	page := strings.Join([]string{"$ is no command here", "```console", "$ one", "old", "answer", "$ two", "```", "after", "```sh", "$ three", "```", ""}, "\n")
	var asked []string
	answer := func(command string) (string, error) {
		asked = append(asked, command)
		return "new\n", nil
	}
	var along strings.Builder
	played, err := play(page, &along, answer)
	require.NoError(t, err)
	require.Equal(t, []string{"one", "two"}, asked)
	require.Equal(t, strings.Join([]string{"$ is no command here", "```console", "$ one", "new", "$ two", "new", "```", "after", "```sh", "$ three", "```", ""}, "\n"), played)
	require.Equal(t, played, along.String())
	again, err := play(played, io.Discard, answer)
	require.NoError(t, err)
	require.Equal(t, played, again)
}
