package main

import (
	"encoding/json"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/migrations"
)

// leaves visits the commands that do something, by their path without the program's name.
func leaves(command *cobra.Command, visit func(path string, command *cobra.Command)) {
	if command.DisableFlagParsing { // it does not apply to Postgres
		return
	}
	for _, below := range command.Commands() {
		leaves(below, visit)
	}
	if command.Runnable() {
		_, path, _ := strings.Cut(command.CommandPath(), " ")
		visit(path, command)
	}
}

// routine changes something, and needs no reason: it is run by machines, or takes back what it does.
var routine = []string{"bench", "migrate up", "sweep"}

// changing is what a command that changes something is called after.
var changing = []string{
	"acknowledge", "answer", "begin", "book", "cancel", "complete", "distrust", "drop", "edit-header", "end", "erase", "fail", "forget", "mark-done", "pause", "reconcile", "redrive", "relay", "release", "repeat", "resend", "reset", "resume", "retire", "retry", "run", "skip", "turn-back", "up",
	"bench", "sweep",
}

func TestCommands_EachOneThatChangesSomethingWantsAReason(t *testing.T) {
	t.Parallel()
	leaves(rootCommand(), func(path string, command *cobra.Command) {
		require.NotEmpty(t, command.Short, path)
		require.NotContains(t, command.Short, "\n", path)
		why, dry := command.Flag("why") != nil, command.Flag("dry-run") != nil
		if contains(routine, path) {
			require.False(t, why, path)
			return
		}
		require.Equal(t, why, dry, "%s: --why and --dry-run belong together", path)
		require.Equal(t, contains(changing, command.Name()), why, "%s: see changing and routine", path)
	})
}

func contains(words []string, word string) bool {
	for _, one := range words {
		if one == word {
			return true
		}
	}
	return false
}

// Commands that need no argument are run here; those that do have tests of their own.
func TestCommands_EachOneThatReadsPrintsJSON(t *testing.T) {
	b := setup(t)
	t.Chdir(t.TempDir()) // some write files
	b.finish("1")
	b.bury("2")
	leaves(rootCommand(), func(path string, command *cobra.Command) {
		if command.Flag("json") == nil || command.Flag("schema") == nil || command.Flag("why") != nil || contains(routine, path) {
			return
		}
		args := append(strings.Fields(path), "--json", "--schema", b.db.Schema)
		if path == "top" {
			args = append(args, "--once", "--every", "100ms")
		}
		status, out, errOut := execute(t, "", args...)
		if status == cli.StatusWrongUse || out == "" && status == cli.StatusFailed {
			require.Contains(t, command.Use, " ", "%s takes no arguments, and fails: %s", path, errOut)
			return
		}
		require.True(t, json.Valid([]byte(out)), "%s: %s%s", path, out, errOut)
	})
}

func TestCommands_AChangeWithoutAReasonIsWrongUse(t *testing.T) {
	t.Setenv(cli.DSNVariable, "") // it is refused before it connects
	leaves(rootCommand(), func(path string, command *cobra.Command) {
		if command.Flag("why") == nil {
			return
		}
		args := strings.Fields(path)
		status, _, errOut := execute(t, "", append(args, "1")...)
		if status != cli.StatusWrongUse { // without an argument then
			status, _, errOut = execute(t, "", args...)
		}
		require.Equal(t, cli.StatusWrongUse, status, "%s: %s", path, errOut)
	})
}

func TestSession_TablesMustBeUpToDate(t *testing.T) {
	b := setup(t)
	version := pgx.Identifier{b.db.Schema, "schema_version"}.Sanitize()
	_, err := b.db.Pool.Exec(t.Context(), `DROP TABLE `+version)
	require.NoError(t, err)
	b.do(0, "stuck") // who runs the SQL by other means has no such table
	_, err = b.db.Pool.Exec(t.Context(), `CREATE TABLE `+version+` AS SELECT 4 AS version`)
	require.NoError(t, err)
	_, errOut := b.do(cli.StatusFailed, "stuck")
	require.Contains(t, errOut, "at migration 4 of 15; run `oncebox migrate up --schema "+b.db.Schema+"`")
	status, _, errOut := execute(t, "", "stuck", "--schema", "no_such")
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, errOut, "name that of your services with --schema")
}

func TestSession_NoAddressIsShown(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // it never answers
	require.NoError(t, err)
	defer silent.Close()
	for name, dsn := range map[string]string{
		"no address":     "postgres://ann:secret pass@host:not-a-port/db",
		"nobody answers": "postgres://ann:secret@" + silent.Addr().String() + "/db?connect_timeout=1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(cli.DSNVariable, dsn)
			for _, args := range [][]string{{"migrate", "status"}, {"stuck"}} {
				status, out, errOut := execute(t, "", args...)
				require.Equal(t, cli.StatusFailed, status)
				require.Contains(t, errOut, cli.DSNVariable)
				require.NotContains(t, out+errOut, "secret")
				require.NotContains(t, out+errOut, "postgres://ann")
			}
		})
	}
}

func TestHelp_MentionsCompletionAndExitStatuses(t *testing.T) {
	t.Parallel()
	status, out, _ := execute(t, "", "--help")
	require.Zero(t, status)
	require.Contains(t, out, "oncebox completion")
	require.Contains(t, out, "Exit status")
	require.Equal(t, migrations.DefaultSchema, rootCommand().Commands()[0].Flag("schema").DefValue)
	status, out, _ = execute(t, "", "completion", "bash")
	require.Zero(t, status)
	require.Contains(t, out, "oncebox")
	status, _, errOut := execute(t, "", "no-such")
	require.Equal(t, cli.StatusWrongUse, status, errOut)
	status, out, _ = execute(t, "", "outbox")
	require.Zero(t, status)
	require.Contains(t, out, "Available Commands")
}

func TestHelp_EachCommandIsInOneOfFourGroups(t *testing.T) {
	t.Parallel()
	_, out, _ := execute(t, "", "--help")
	require.Regexp(t, `(?s)\nEvery day:\n.*  dead .*\nWhen .*:\n.*  saga .*\nRare repairs:\n.*  sweep .*\nSet up and develop:\n.*  migrate `, out)
	for _, one := range rootCommand().Commands() {
		require.Contains(t, out, "\n  "+one.Name()+" ")
	}
}

func TestHelp_ListsASwitchByItsNameAlone(t *testing.T) {
	t.Parallel()
	leaves(rootCommand(), func(path string, _ *cobra.Command) {
		for _, line := range []string{path + " --help", "help " + path} {
			status, out, errOut := execute(t, "", strings.Fields(line)...)
			require.Zero(t, status, errOut)
			require.Regexp(t, `--help +help for`, out)
			require.NotRegexp(t, `true\|false|default false|--\S+ bool`, out, line)
		}
	})
}

func TestUse_TheNearestCommandOrFlagIsSuggestedAndNoKeyIsEchoed(t *testing.T) {
	t.Parallel()
	for line, says := range map[string]string{
		"stuk":                        `there is no command "stuk"; did you mean stuck?`,
		"stuk --json":                 `there is no command "stuk"; did you mean stuck?`,
		"dead lsit":                   `there is no command "lsit"; did you mean list?`,
		"help dead lsit":              `there is no command "lsit"; did you mean list?`,
		"sweep stauts":                `there is no command "stauts"; did you mean status?`,
		"redrive":                     "there is no command \"redrive\"; did you mean `oncebox dead redrive`?",
		"secret-key":                  "no such command; see `oncebox --help`",
		"help secret-key":             "no such command; see `oncebox --help`",
		"sweep secret-key":            "takes no arguments; see `oncebox sweep --help`",
		"dead show":                   "an argument is missing; usage: oncebox dead show <letter or claim> [flags]",
		"saga list secret key":        "there are too many arguments; usage: oncebox saga list [saga] [flags]",
		"saga list --live --parked":   "--live and --parked cannot be combined",
		"outbox edit-header 1":        "--set or --unset is required",
		"dead list --consumr=secret":  `there is no flag "--consumr"; did you mean --consumer?`,
		"dead redrive --dry":          `there is no flag "--dry"; did you mean --dry-run?`,
		"stuck -json":                 `there is no flag "-json"; did you mean --json?`,
		"claims forget -why=secret":   `there is no flag "-why"; did you mean --why?`,
		"claims forget --wh secret":   `there is no flag "--wh"; did you mean --who or --why?`,
		"jobs run -nightly":           "there is no such flag; if it is a name that begins with a dash, put it last, behind --",
		"claims show --secret-key":    "there is no such flag; see `oncebox claims show --help`",
		"claims show -secret-key=yes": "there is no such flag; see `oncebox claims show --help`",
	} {
		status, out, errOut := execute(t, "", strings.Fields(line)...)
		require.Equal(t, cli.StatusWrongUse, status, line)
		require.Equal(t, "oncebox: "+says+"\n", out+errOut, line)
	}
}

func TestUse_AnArgumentThatIsNotAnIDIsRefusedInPlainWords(t *testing.T) {
	b := setup(t)
	for line, says := range map[string]string{
		"dead show":              "not the id of a dead letter",
		"claims show":            "not a claim id",
		"saga show":              "not the id of a saga instance",
		"outbox retry --dry-run": "not the number of a parked message",
	} {
		_, errOut := b.do(cli.StatusWrongUse, append(strings.Fields(line), "secret-key")...)
		require.Contains(t, errOut, says)
	}
}
