package oldest_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const root = "../../.."

func goIn(t *testing.T, workspace string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Dir, command.Env = root, append(os.Environ(), "GOWORK="+workspace)
	said, err := command.CombinedOutput()
	require.NoError(t, err, "go %s\n%s", strings.Join(args, " "), said)
	return string(said)
}

// Outside the workspace, the library has the versions of its own go.mod.
func TestOldest_TheLibraryPassesItsTests(t *testing.T) {
	goIn(t, "off", "vet", "./...")
	goIn(t, "off", "test", "-short", "-count=1", "-vet=off", "-p=2", "-parallel=6", ".", "./broker/...", "./consumer/...", "./dedup/...", "./internal/engine/...",
		"./internal/headers/...", "./internal/msgtype/...", "./jobs", "./metrics", "./migrations", "./outbox/...", "./saga", "./cmd/internal/cli")
	goIn(t, "off", "test", "-short", "-count=1", "-vet=off", "-run=^Test(Docs|Commands|Durations|Edition)_", "./cmd/oncebox")
}

// The tests with real brokers are in another module, so they need a workspace that goes back to the library's clients.
func TestOldest_ClientsOfBrokersWork(t *testing.T) {
	var library struct {
		Require []struct {
			Path, Version string
			Indirect      bool
		}
	}
	require.NoError(t, json.Unmarshal([]byte(goIn(t, "off", "mod", "edit", "-json")), &library))
	top, err := filepath.Abs(root)
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(top, "go.work"))
	require.NoError(t, err)
	workspace := filepath.Join(t.TempDir(), "go.work")
	require.NoError(t, os.WriteFile(workspace, []byte(strings.NewReplacer("\t./", "\t"+top+"/", "\t.\n", "\t"+top+"\n").Replace(string(text))), 0o600))
	for _, one := range library.Require {
		if strings.Contains(one.Path, "nats.go") || strings.Contains(one.Path, "amqp091") || strings.Contains(one.Path, "franz-go") {
			goIn(t, workspace, "work", "edit", "-replace", one.Path+"="+one.Path+"@"+one.Version)
		}
	}
	require.Contains(t, goIn(t, workspace, "list", "-m", "github.com/nats-io/nats.go"), "=>")
	said := goIn(t, workspace, "test", "-short", "-count=1", "-vet=off", "-parallel=6", "-run=^Test(NATS|JetStream|AMQP|Lanes|Sinks)", "./test/e2e")
	require.NotContains(t, said, "no tests to run")
}
