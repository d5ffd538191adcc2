package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

// emptyFolder is one that the test runs in.
func emptyFolder(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv(cli.DSNVariable, "")
	t.Setenv("SOURCE_DATE_EPOCH", "")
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
