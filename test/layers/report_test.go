package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReport_FailsForAllThatIsNoPass(t *testing.T) {
	t.Parallel()
	for fact, c := range map[string]struct{ body, verdict, printed string }{
		"a pass":               {`t.Log("quiet")`, "", "ok "},
		"a failure":            {`t.Run("sub", func(t *testing.T) { t.Fatal("the reason") })`, "  . TestIt/sub", "the reason"},
		"the report of a race": {`println("WARNING: DATA RACE")`, "", "DATA RACE"},
		"a skip":               {`t.Skip()`, "  . TestIt skips itself", "SKIP"},
		"a panic":              {`go panic("the reason"); select {}`, "  .", "the reason"},
		"a secret":             {`t.Log("canary" + "ABCDEFGHIJKLMNOPQRSTUVWXYZ")`, "  . TestIt prints a secret of the tests", "ok "},
		"what doesn't build":   {`wrong`, "  .", "undefined: wrong"},
		"a test that is gone":  {`}; func TestMain(*testing.M) {`, "  . TestIt has not run", ""},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module "+module+"\ngo 1.26\n"), 0o644))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "a_test.go"), []byte(`package a; import "testing"; func TestIt(t *testing.T) {`+c.body+`}`), 0o644))
			var printed strings.Builder
			r := newReport(&printed)
			tests := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", "-count=1")
			tests.Dir, tests.Env = dir, append(os.Environ(), "GOWORK=off")
			_ = follow(tests, r) // the report alone must know
			err := r.verdict(&plan{choices: map[string]*choice{".": {tests: []string{"TestIt"}}}})
			unpassed := r.unpassed(&plan{choices: map[string]*choice{".": {tests: []string{"TestIt"}}, "unstarted": {}}})
			if c.verdict == "" {
				require.NoError(t, err)
				require.Equal(t, []string{"unstarted"}, unpassed)
			} else {
				require.EqualError(t, err, c.verdict)
				require.Equal(t, []string{".", "unstarted"}, unpassed)
			}
			require.Contains(t, printed.String(), c.printed)
			require.NotContains(t, printed.String(), "quiet")
		})
	}
}
