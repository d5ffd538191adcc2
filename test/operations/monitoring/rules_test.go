package monitoring_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/test/env/programs"
)

const (
	folder    = "../../../docs/monitoring/"
	rulesFile = folder + "alerts.yaml"
)

// rule is an alert, or what is recorded for one.
type rule struct {
	Alert, Record, Expr string
	Labels, Annotations map[string]string
}

func alerts(t *testing.T) (all []rule) {
	t.Helper()
	written, err := os.ReadFile(rulesFile)
	require.NoError(t, err)
	var file struct{ Groups []struct{ Rules []rule } }
	require.NoError(t, yaml.Unmarshal(written, &file))
	for _, group := range file.Groups {
		for _, one := range group.Rules {
			if one.Alert != "" {
				all = append(all, one)
			}
		}
	}
	require.NotEmpty(t, all)
	return all
}

func TestAlerts_PromtoolAcceptsThemAndTheirTests(t *testing.T) {
	t.Parallel()
	promtool, err := programs.Promtool.Find()
	require.NoError(t, err, "`go run ./test/env -prometheus -- true` installs it")
	for _, arguments := range [][]string{{"check", "rules", "--lint-fatal", rulesFile}, {"test", "rules", folder + "alerts_test.yaml"}} {
		said, err := exec.CommandContext(t.Context(), promtool, arguments...).CombinedOutput()
		require.NoError(t, err, string(said))
	}
}

func TestAlerts_EachIsTestedAndSaysWhatToDo(t *testing.T) {
	t.Parallel()
	tests, err := os.ReadFile(folder + "alerts_test.yaml")
	require.NoError(t, err)
	page, err := os.ReadFile(folder + "README.md")
	require.NoError(t, err)
	for _, one := range alerts(t) {
		severity := one.Labels["severity"]
		require.Contains(t, []string{"page", "warn"}, severity, one.Alert)
		require.Contains(t, string(tests), "- name: "+one.Alert+", "+severity+"\n")
		require.Contains(t, string(page), "`"+one.Alert+"`")
		require.NotEmpty(t, one.Annotations["summary"], one.Alert)
		require.Contains(t, one.Annotations["description"], "`oncebox ", one.Alert)
	}
}

func TestAlerts_CommandsThatTheyNameExist(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "oncebox")
	require.NoError(t, child.Build(t.Context(), "-o", program, "github.com/oncebox/oncebox/cmd/oncebox"))
	page, err := os.ReadFile(folder + "README.md")
	require.NoError(t, err)
	texts := string(page)
	for _, one := range alerts(t) {
		texts += one.Annotations["description"]
	}
	commands := make(map[string]bool)
	for _, found := range regexp.MustCompile("`oncebox ([^`]+)`").FindAllStringSubmatch(texts, -1) {
		commands[regexp.MustCompile(`{{.*}}`).ReplaceAllString(found[1], "any")] = true
	}
	require.NotEmpty(t, commands)
	for command := range commands {
		words := strings.Fields(command)
		said, err := exec.CommandContext(t.Context(), program, append(words, "--help")...).CombinedOutput() // it refuses unknown flags
		require.NoError(t, err, "oncebox %s: %s", command, said)
		named, _, _ := strings.Cut(command, " --")
		require.Contains(t, string(said), "oncebox "+strings.TrimSuffix(named, " any"), command)
	}
}
