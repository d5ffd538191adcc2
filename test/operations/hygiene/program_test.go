package hygiene_test

import (
	"errors"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
)

// program is the command oncebox, with a password and a keyset in its environment.
type program struct {
	*shop
	path string
	env  []string
}

func (s *shop) program(t *testing.T) *program {
	t.Helper()
	path := filepath.Join(t.TempDir(), "oncebox")
	// With the tag of `make test` nearly all of it is compiled already.
	require.NoError(t, child.Build(t.Context(), "-tags", "failpoint", "-o", path, "github.com/oncebox/oncebox/cmd/oncebox"))
	return &program{s, path, append(os.Environ(),
		"ONCEBOX_POSTGRES_DSN="+s.address(t), "ONCEBOX_ANSWER_KEYS="+s.reveal(t, s.keys(t)), "ONCEBOX_OPERATOR=ada")}
}

// address is that of the test's database. Where it needs no password it has one all the same.
func (s *shop) address(t *testing.T) string {
	t.Helper()
	config, err := pgxpool.ParseConfig(s.db.DSN)
	require.NoError(t, err)
	if config.ConnConfig.Password != "" {
		return s.db.DSN
	}
	password := s.Secret("password")
	if !strings.Contains(s.db.DSN, "://") {
		return s.db.DSN + " password=" + password
	}
	address, err := url.Parse(s.db.DSN)
	require.NoError(t, err)
	address.User = url.UserPassword(config.ConnConfig.User, password)
	return address.String()
}

// run returns the exit status and all that was printed.
func (p *program) run(t *testing.T, in string, args ...string) (status int, printed string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), p.path, args...)
	command.Env, command.Stdin = p.env, strings.NewReader(in)
	said, err := command.CombinedOutput()
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		err = nil
		status = ended.ExitCode()
	}
	if err != nil {
		t.Errorf("run %s: %v", args, err)
	}
	return status, string(said)
}

// args are the words of a command, with the schema if it works on one.
func (p *program) args(words string) []string {
	args := strings.Fields(words)
	if !offline.MatchString(words) {
		args = append(args, "--schema", p.db.Schema)
	}
	return args
}

// offline are commands that need no database.
var offline = regexp.MustCompile(`^(version|keyset|keys (id|assess|vet))\b`)

// commands are the paths of all commands that there are below one, with itself.
func (p *program) commands(t *testing.T, above ...string) [][]string {
	t.Helper()
	all := [][]string{above}
	_, said := p.run(t, "", append(append([]string{"__complete"}, above...), "")...)
	for line := range strings.Lines(said) {
		name, _, is := strings.Cut(line, "\t")
		if is && name[0] != '-' && name != "help" && name != "completion" { // those two are of the library for commands
			all = append(all, p.commands(t, append(above[:len(above):len(above)], name)...)...)
		}
	}
	return all
}
