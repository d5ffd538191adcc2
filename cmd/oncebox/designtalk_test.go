package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

// emptyFolder is one that the test runs in.
func emptyFolder(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv(dsnVariable, "")
	t.Setenv("SOURCE_DATE_EPOCH", "")
}

func TestDesign_WhoNamesActionsIsAskedForThem(t *testing.T) {
	emptyFolder(t)
	var screen strings.Builder
	command := designCommand()
	command.SetIn(strings.NewReader("charge-card\nShop\nJava\nSpring\nMySQL\nthe customer pays twice\nmoney\n"))
	command.SetOut(&screen)
	command.SetErr(&screen)
	d := newDesigner(command, designFlags{format: "md"}, nil)
	require.NoError(t, d.gather(t.Context()))
	plan, err := d.plan(d.said)
	require.NoError(t, err)
	plan, err = d.talk(t.Context(), plan)
	require.NoError(t, err)
	require.Len(t, plan.Actions, 1, screen.String())
	require.Equal(t, design.Damage{Kind: design.Money, Text: "the customer pays twice"}, plan.Actions[0].Damage.Is)
	require.Equal(t, "MySQL", plan.Database.Is)
	require.FileExists(t, answers.File)
}

func TestDesign_NobodyIsAskedWhereNobodyIs(t *testing.T) {
	t.Parallel()
	nowhere, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = nowhere.Close() })
	require.False(t, isTerminal(nowhere))
	require.False(t, isTerminal(new(strings.Builder)))
}

func TestDesign_OfNothingThereIsNoDocument(t *testing.T) {
	emptyFolder(t)
	_, errOut := designs(t, 1)
	require.Contains(t, errOut, "names no actions")
	require.NoDirExists(t, "docs")

	_, example, found := strings.Cut(errOut, "\n\n")
	require.True(t, found)
	change(t, answers.File, "", example)
	designs(t, 3)
	require.FileExists(t, "docs/idempotency-design.html")
}

func TestDesign_QuestionsSayHowAnswersAreWritten(t *testing.T) {
	shopFolder(t)
	require.NoError(t, os.Remove(answers.File))
	out, _ := designs(t, 0, "--questions")
	var questions []struct{ ID, Written string }
	require.NoError(t, json.Unmarshal([]byte(out), &questions))
	require.Greater(t, len(questions), 5)
	for _, one := range questions {
		require.NotEmpty(t, one.Written, one.ID)
		change(t, answers.File, "", one.Written)
		again, _ := designs(t, 0, "--questions")
		require.NotContains(t, again, `"id":"`+one.ID+`"`, one.Written)
	}
}
