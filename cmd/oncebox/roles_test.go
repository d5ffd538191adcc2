package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// executeOn runs the program's commands on another store than Postgres.
func executeOn(t *testing.T, st store.Base, args ...string) (status int, out, errOut string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	root := rootCommand()
	root.SetArgs(args)
	root.SetIn(strings.NewReader(""))
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	status = cli.Run(t.Context(), root, func(_ *cobra.Command, use func(cli.Opened) error) error { return use(cli.Opened{Store: st}) })
	return status, stdout.String(), stderr.String()
}

func TestRoles_CommandsRunOnTheMemoryStore(t *testing.T) {
	t.Parallel()
	st, claim := memory.New(), claimOn(t, "1")
	unit, _, err := st.Begin(t.Context(), claim)
	require.NoError(t, err)
	require.NoError(t, unit.Commit(t.Context()))
	id := claim.ID.String()
	for _, step := range []struct {
		line   string
		status int
		says   string
	}{
		{"claims show " + id, 0, "billing   completed"},
		{"top --once --every 100ms", 0, "billing"},
		{"stuck", 0, "none"},
		{"records list", 0, "none"},
		{"records list --consumer biling", cli.StatusWrongUse, "there are: billing"},
		{"saga list", 0, "none"},
		{"outbox status", 0, "RELAYS"},
		{"outbox parked", 0, "none"},
		{"outbox reset --who ann --why restored", 0, "reset; start the relays"},
		{"sweep", 0, "done"},
		{"claims forget " + id + " --who ann --why test", 0, "forgotten"},
		{"claims show " + id, cli.StatusFailed, "is forgotten"},
	} {
		status, out, errOut := executeOn(t, st, strings.Fields(step.line)...)
		require.Equal(t, step.status, status, "%s: %s", step.line, errOut)
		require.Contains(t, out+errOut, step.says, step.line)
	}
}

func TestRoles_ACommandNamesThoseThatItsStoreLacks(t *testing.T) {
	t.Parallel()
	st := memory.New()
	lister := struct {
		store.Base
		store.RecordLister
	}{st, st}
	withOutbox := struct {
		store.Base
		store.Operator
	}{st, st}
	for _, c := range []struct {
		st          store.Base
		line, lacks string
	}{
		{lister, "outbox status", "the role store.Operator"},
		{lister, "saga list", "the role store.Sagas and the role store.Watched"},
		{lister, "claims distrust --consumer billing --dry-run", "the role store.Repairs"},
		{withOutbox, "records list", "the role store.RecordLister"},
		{withOutbox, "top --once", "the role store.Watched"},
		{withOutbox, "outbox reset --split --dry-run", "the method SplitOutbox"},
	} {
		status, out, errOut := executeOn(t, c.st, strings.Fields(c.line)...)
		require.Equal(t, cli.StatusFailed, status, c.line)
		require.Empty(t, out, c.line)
		require.Equal(t, "oncebox: this store lacks "+c.lacks+", which the command needs\n", errOut)
	}

	status, out, errOut := executeOn(t, lister, "records", "list", "--consumer", "billing")
	require.Zero(t, status, errOut)
	require.Equal(t, "none\n", out)
	require.Contains(t, errOut, "check the name: this store lacks the role store.Watched")
}

func TestRoles_EachCommandRefusesAStoreWithoutAny(t *testing.T) {
	t.Parallel()
	bare := struct{ store.Base }{memory.New()}
	ownBackend := []string{"bench", "design", "doctor", "keyset", "migrate"}
	leaves(rootCommand(), func(path string, command *cobra.Command) {
		args := strings.Fields(path)
		if command.Flag("schema") == nil || contains(ownBackend, args[0]) {
			return
		}
		if strings.Contains(command.Use, "<") {
			args = append(args, "1")
		}
		if command.Flag("why") != nil {
			args = append(args, "--dry-run")
		}
		if command.Flag("unset") != nil {
			args = append(args, "--unset", "name")
		}
		status, _, errOut := executeOn(t, bare, args...)
		require.Equal(t, cli.StatusFailed, status, "%s: %s", path, errOut)
		require.Contains(t, errOut, "the role store.", path)
	})
}
