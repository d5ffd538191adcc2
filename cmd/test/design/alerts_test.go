package design_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/test/env/programs"
)

func TestDesign_PromtoolAcceptsItsAlerts(t *testing.T) {
	t.Parallel()
	promtool, err := programs.Promtool.Find()
	require.NoError(t, err, "`go run ./test/env -prometheus -- true` installs it")
	ours, others := designtest.Shop(), designtest.Shop()
	ours.System.Is = "a \"shop\"\n{{ .Evil }} # : -"
	ours.Actions[1].Name = "pay\"ments' {{ $x }} |\\ (["
	others.Language.Is = "Java"
	for name, facts := range map[string]design.Facts{"ours": ours, "others": others} {
		made, err := files.Make(design.Plan{Facts: facts}, "")
		require.NoError(t, err)
		for _, one := range made {
			if one.Name != "alerts.yaml" {
				continue
			}
			file := filepath.Join(t.TempDir(), name+".yaml")
			require.NoError(t, os.WriteFile(file, []byte(one.Content), 0o600))
			said, err := exec.CommandContext(t.Context(), promtool, "check", "rules", "--lint-fatal", file).CombinedOutput()
			require.NoError(t, err, "%s\n%s", said, one.Content)
			require.Contains(t, string(said), "rules found")
			require.NotContains(t, string(said), " 0 rules")
		}
	}
}
