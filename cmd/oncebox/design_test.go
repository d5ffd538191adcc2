package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
)

const shopSource = `package main

import (
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/ThreeDotsLabs/watermill/message"
)

func protect(st store.Inbox, router *message.Router, sub message.Subscriber) error {
	same, err := consumer.JSONFingerprint(dedup.Schema{Action: "billing", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		return err
	}
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.Metadata("order_id"), Fingerprint: same,
		Retention: 9 * 24 * time.Hour,
	})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("billing", "orders", sub, bill).AddMiddleware(billing.Middleware)
	return nil
}

// bill writes an invoice for each order.
func bill(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), "INSERT INTO invoice (order_id) VALUES ($1)", msg.Metadata.Get("order_id"))
	return err
}
`

const shopAnswers = `
system: <Shop> & sons
actions:
  billing:
    money: the customer | pays twice
    compare:
      cents: another amount
    retention:
      why: nobody comes back later
`

// shopFolder is a program with its answers. The test runs in it.
func shopFolder(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv(cli.DSNVariable, "")
	t.Setenv("SOURCE_DATE_EPOCH", "")
	change(t, "main.go", "", shopSource)
	change(t, "oncebox.yaml", "", shopAnswers)
}

// change replaces a text in a file; without one it writes the file.
func change(t *testing.T, name, text, by string) {
	t.Helper()
	content, err := os.ReadFile(name)
	if text != "" {
		require.NoError(t, err)
		require.Contains(t, string(content), text)
		by = strings.ReplaceAll(string(content), text, by)
	}
	require.NoError(t, os.WriteFile(name, []byte(by), 0o600))
}

func designs(t *testing.T, status int, args ...string) (out, errOut string) {
	t.Helper()
	got, out, errOut := execute(t, "", append([]string{"design"}, args...)...)
	require.Equal(t, status, got, "%s\n%s", out, errOut)
	return out, errOut
}

func TestDesign_CheckNamesASettingThatHasChanged(t *testing.T) {
	shopFolder(t)
	out, errOut := designs(t, 0, "--detail", "full")
	require.Contains(t, errOut, "wrote docs/idempotency-design.html")
	require.Contains(t, out, "9 days")
	require.LessOrEqual(t, strings.Count(out, "\n"), 20)
	designs(t, 0, "--check")

	change(t, "main.go", "9 * 24", "4 * 24")
	out, errOut = designs(t, 3, "--check")
	require.Contains(t, out, "main.go:20")
	require.Contains(t, out, "9 days")
	require.Contains(t, out, "4 days")
	require.NotContains(t, out, "time.Hour", "code that the document shows")
	require.Regexp(t, `and \d+ more, which --json lists`, out)
	require.Contains(t, errOut, "regenerate the document")
	designs(t, 0)
	designs(t, 0, "--check")
}

func TestDesign_ADocumentThatSaysTheSameKeepsItsDate(t *testing.T) {
	shopFolder(t)
	designs(t, 0, "--date", "2026-01-31")
	written, err := os.ReadFile("docs/idempotency-design.html")
	require.NoError(t, err)
	designs(t, 0)
	again, err := os.ReadFile("docs/idempotency-design.html")
	require.NoError(t, err)
	require.Equal(t, string(written), string(again))
	require.Contains(t, string(again), "31 January 2026")
}

func TestDesign_OverwritesOnlyItsOwn(t *testing.T) {
	shopFolder(t)
	require.NoError(t, os.Mkdir("docs", 0o700))
	change(t, "docs/idempotency-design.md", "", "# Ours, by hand\n")
	_, errOut := designs(t, 1)
	require.Contains(t, errOut, "--force")
	designs(t, 0, "--force")

	designs(t, 0, "--layout", "folder")
	require.NoFileExists(t, "docs/idempotency-design.md", "the same document, as a folder")
	require.FileExists(t, "docs/idempotency-design/README.md")
	change(t, "docs/idempotency-design/notes.md", "", "# Ours, too\n")
	designs(t, 0, "--check")
	designs(t, 0, "--layout", "single")
	left, err := filepath.Glob("docs/*/*")
	require.NoError(t, err)
	require.Equal(t, []string{"docs/idempotency-design/notes.md"}, left)
}

func TestDesign_IsPutIntoAFolderThatIsThere(t *testing.T) {
	shopFolder(t)
	require.NoError(t, os.Mkdir("docs", 0o700))
	change(t, "docs/README.md", "", "# Ours, by hand\n")
	for _, out := range []string{"docs", "docs/", "new/"} {
		designs(t, 0, "--out", out)
		require.FileExists(t, filepath.Join(out, "idempotency-design.html"))
	}
	designs(t, 0, "--out", "docs", "--layout", "folder")
	designs(t, 0, "--out", "docs/idempotency-design", "--check")
	designs(t, 0, "--out", "docs/idempotency-design", "--format", "md")
	require.FileExists(t, "docs/idempotency-design.md")
}

func TestDesign_OfTwoFormatsNoneGrowsOldUnseen(t *testing.T) {
	shopFolder(t)
	designs(t, 0)
	designs(t, 0, "--format", "md")
	_, errOut := designs(t, 2, "--check")
	require.Contains(t, errOut, "docs/idempotency-design is there as html and as md: say with --format")
	designs(t, 0, "--check", "--format", "md")
}

func TestDesign_QuestionsAreForPrograms(t *testing.T) {
	shopFolder(t)
	require.NoError(t, os.Remove("oncebox.yaml"))
	out, _ := designs(t, 0, "--questions")
	var questions []design.Question
	require.NoError(t, json.Unmarshal([]byte(out), &questions))
	require.Equal(t, "system", questions[0].ID)
	require.NoDirExists(t, "docs")
}

func TestDesign_WhatItLacksIsAcceptedOrFails(t *testing.T) {
	shopFolder(t)
	require.NoError(t, os.Remove("oncebox.yaml"))
	_, errOut := designs(t, 3)
	require.Contains(t, errOut, "billing")
	require.Contains(t, errOut, "--allow-unmet")
	require.FileExists(t, "docs/idempotency-design.html")
	designs(t, 0, "--allow-unmet")
}

func TestDesign_AWrongAnswerIsNamedByItsPlace(t *testing.T) {
	shopFolder(t)
	change(t, "oncebox.yaml", "money:", "mony:")
	_, errOut := designs(t, 1)
	require.Contains(t, errOut, "oncebox.yaml")
	require.Contains(t, errOut, "money")
}

func TestDesign_CodeLeavesWhatSomebodyHasChanged(t *testing.T) {
	shopFolder(t)
	designs(t, 0, "--code", "shop")
	names, err := filepath.Glob("shop/*")
	require.NoError(t, err)
	require.Contains(t, names, "shop/schema.sql")
	change(t, "shop/schema.sql", "CREATE", "create")
	_, errOut := designs(t, 1, "--code", "shop")
	require.Contains(t, errOut, "shop/schema.sql")
	designs(t, 0, "--code", "shop", "--force")

	// Handlers are to be put into their file, so it is no obstacle, and stays.
	change(t, "shop/handlers_test.go", "writeRow", "bill")
	for _, args := range [][]string{{"--code", "shop"}, {"--code", "shop", "--force"}} {
		_, errOut = designs(t, 0, args...)
		require.Contains(t, errOut, "left shop/handlers_test.go")
		kept, err := os.ReadFile("shop/handlers_test.go")
		require.NoError(t, err)
		require.Contains(t, string(kept), "bill")
		require.NotContains(t, string(kept), "writeRow")
	}
}

// What docs/example-design says is what the programs in examples do.
func TestDesign_ExamplesAreWrittenAnew(t *testing.T) {
	t.Setenv(cli.DSNVariable, "")
	t.Setenv("SOURCE_DATE_EPOCH", "")
	t.Chdir("../..")
	for _, example := range []string{"checkout", "payments"} {
		for _, format := range []string{".html", ".md"} {
			name := "docs/example-design/" + example + format
			is, err := os.ReadFile(name)
			require.NoError(t, err)
			copied := filepath.Join(t.TempDir(), example+format)
			require.NoError(t, os.WriteFile(copied, is, 0o600)) // its date stays
			designs(t, 0, "./examples/"+example, "--answers", "examples/"+example+"/oncebox.yaml", "--out", copied)
			now, err := os.ReadFile(copied)
			require.NoError(t, err)
			written, expected := strings.Split(string(is), "\n"), strings.Split(string(now), "\n")
			for i, line := range expected {
				require.True(t, i < len(written) && written[i] == line, "%s:%d is not what the program does: run `make design`. It should be\n%s", name, i+1, line)
			}
			require.Len(t, written, len(expected), name)
		}
	}
}

func TestDesign_SourceNamesFoldersAsArgumentsDo(t *testing.T) {
	shopFolder(t)
	empty := t.TempDir()
	usual, _ := designs(t, 0, "--questions")
	named, _ := designs(t, 0, "--questions", empty)
	require.NotEqual(t, usual, named)
	flagged, _ := designs(t, 0, "--questions", "--source", empty)
	require.Equal(t, named, flagged)
}
