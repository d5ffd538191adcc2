package repo_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Outside a clone, users get the commit that a module requires, and `go install` refuses a module with a replace line.
func TestPins_StoresAndCommandsRequireOneCommitOfTheHistory(t *testing.T) {
	t.Parallel()
	const remedy = "%s: see Releases in CONTRIBUTING.md"
	textOf := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(text)
	}
	stores, err := filepath.Glob("store/*/go.mod")
	require.NoError(t, err)
	require.NotEmpty(t, stores)
	pin := regexp.MustCompile(module + `( (v\d+\.\d+\.\d+)(?:-(?:0\.)?(\d{14})-([0-9a-f]{12}))?)\n`).FindStringSubmatch(textOf(stores[0]))
	require.NotNil(t, pin, remedy, stores[0])
	version, at, commit := pin[1], pin[3], cmp.Or(pin[4], pin[2])

	require.NoError(t, exec.CommandContext(t.Context(), "git", "merge-base", "--is-ancestor", commit, "HEAD").Run(), "%s is not in the history", commit)
	if at != "" { // it is no release
		show := exec.CommandContext(t.Context(), "git", "show", "--no-patch", "--format=%cd", "--date=format-local:%Y%m%d%H%M%S", commit)
		show.Env = append(os.Environ(), "TZ=UTC")
		committed, err := show.Output()
		require.NoError(t, err)
		require.Equal(t, at, strings.TrimSpace(string(committed)))
	}

	require.Contains(t, textOf("consumer/sqs/go.mod"), module+version+"\n", remedy, "consumer/sqs")
	for _, file := range stores {
		require.Contains(t, textOf(file), module+version+"\n", remedy, file)
		store := filepath.Base(filepath.Dir(file))
		command := "cmd/" + store
		require.NotRegexp(t, `(?m)^(replace|exclude)\b`, textOf(command+"/go.mod"), command)
		for _, required := range []string{module, module + "/store/" + store} {
			require.Contains(t, textOf(command+"/go.mod"), required+version+"\n", remedy, command)
			require.Contains(t, textOf(command+"/go.sum"), required+version+" h1:", remedy, command)
		}
	}
}
