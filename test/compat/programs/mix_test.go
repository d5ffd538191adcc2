package programs_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/random/rig/release"
)

// mix is a folder with this tree's library, and the programs and pages of the last release.
type mix struct{ folder string }

// assemble fills the folder $2 from the release $1 and the folder $3 from this tree, without its own programs, pages and tests.
const assemble = `cd "$(git rev-parse --show-toplevel)"
	functions=$(git grep -l '^func Example' "$1" -- '*_test.go' ':!test' ':!internal' | cut -d : -f 2)
	git archive "$1" README.md docs examples $functions | tar -x -C "$2"
	git ls-files -z -co --exclude-standard -- ':!README.md' ':!docs' ':!examples' ':!*_test.go' ':!*/testdata/*' |
		tar -c --null --ignore-failed-read -T - | tar -x -C "$3"`

func newMix(t *testing.T, ports []port) mix {
	t.Helper()
	last, err := release.Last(t.Context())
	require.NoError(t, err)
	released, mixed := t.TempDir(), mix{t.TempDir()}
	said, err := exec.CommandContext(t.Context(), "sh", "-ec", assemble, "sh", last, released, mixed.folder).CombinedOutput()
	require.NoError(t, err, "read the release %s, which needs a clone with its history: %s", last, said)
	require.NoError(t, fs.WalkDir(os.DirFS(released), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(released, file))
		if err != nil {
			return err
		}
		text := string(content)
		for _, port := range ports {
			text = strings.ReplaceAll(text, port.Old, port.New)
		}
		mixed.write(t, file, text)
		return nil
	}))
	mixed.extractReadme(t)
	return mixed
}

func (m mix) write(t *testing.T, file, text string) {
	t.Helper()
	file = filepath.Join(m.folder, file)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
}

// extractReadme makes a package of the README's first block of Go.
func (m mix) extractReadme(t *testing.T) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(m.folder, "README.md"))
	require.NoError(t, err)
	_, program, found := strings.Cut(string(page), "```go\n")
	require.True(t, found, "the README has no program")
	program, _, _ = strings.Cut(program, "```")
	m.write(t, filepath.Join("examples", "readme", "main.go"), program)
}

// runGo returns what the Go command prints. With -trimpath, the mix gets from Go's cache what is compiled for this tree.
func (m mix) runGo(t *testing.T, args ...string) (string, error) {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Dir = m.folder
	command.Env = append(command.Environ(), "GOWORK="+filepath.Join(m.folder, "go.work"), "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath -buildvcs=false -ldflags=-s")
	var complaints strings.Builder // with an empty module cache, also the names of downloads
	command.Stderr = &complaints
	said, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s%s", args[0], err, said, &complaints)
	}
	return string(said), nil
}

// compile compiles the examples, their tests and the Example functions, and links nothing.
func (m mix) compile(t *testing.T) error {
	t.Helper()
	// Only the release has test files here.
	tested, err := m.runGo(t, "list", "-e", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "work")
	require.NoError(t, err)
	packages := strings.Fields(tested)
	require.Contains(t, packages, "github.com/oncebox/oncebox", "the Example functions are missing")
	_, err = m.runGo(t, append([]string{"list", "-export", "-test", "-f", "{{/* only errors */}}", "./examples/..."}, packages...)...)
	return err
}

// notOfUsers are the release's tests that show no effect of a program, or that repeat the demo on other servers, which takes minutes.
const notOfUsers = `^Test(Console_|Examples_TheDoctor|Demo_(Has|Links|Measures|BooksBalanceOn|BooksOfOnceboxBalanceOn))`

// oneRun keeps runs apart. Some examples have fixed names for their tables, so one run's relay would publish another's events.
var oneRun sync.Mutex

// run runs the release's tests of its examples.
func (m mix) run(t *testing.T) error {
	t.Helper()
	require.NotEmpty(t, os.Getenv("ONCEBOX_POSTGRES_DSN"), "run `make test/examples`, which starts the servers")
	oneRun.Lock()
	defer oneRun.Unlock()
	said, err := m.runGo(t, "test", "-v", "-short", "-count=1", "-vet=off", "-p=2", "-parallel=4", "-skip", notOfUsers, "./examples/...")
	if err != nil {
		return err
	}
	require.Contains(t, said, "--- PASS: TestFirst_Bills", "the README's program has not run")
	require.NotContains(t, said, "--- SKIP")
	for line := range strings.Lines(said) {
		if strings.HasPrefix(line, "--- PASS") {
			t.Log(strings.TrimSpace(line))
		}
	}
	return nil
}
