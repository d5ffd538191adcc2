package saga_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/saga"
)

// The page on sagas shows pieces of programs that compile, names tests that there are, and draws what
// happens.
func TestDocs_AreTrueToTheCode(t *testing.T) {
	t.Parallel()
	page := read(t, "../docs/sagas.md")
	programs := unindented(read(t, "example*_test.go") + read(t, "../example_parts_test.go") + read(t, "../examples/internal/routed/*.go"))
	for _, piece := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page, -1) {
		require.True(t, strings.Contains(programs, unindented(piece[1])), "neither in examples/internal/routed nor in an example:\n%s", piece[1])
	}
	tests := read(t, "*_test.go") + read(t, "../test/faults/crash/*_test.go")
	for _, named := range regexp.MustCompile(`\bTest\w+`).FindAllString(page, -1) {
		require.True(t, strings.Contains(tests, "func "+named+"("), "there is no %s", named)
	}
	block, drawn := regexp.MustCompile("(?s)```mermaid\n.*?```\n"), "```mermaid\n"+newBed(t).shop().Diagram().Mermaid()+"```\n"
	if os.Getenv("ONCEBOX_UPDATE") != "" {
		page = block.ReplaceAllLiteralString(page, drawn)
		require.NoError(t, os.WriteFile("../docs/sagas.md", []byte(page), 0o644))
	}
	require.Equal(t, drawn, block.FindString(page), "if that is meant, run the test with ONCEBOX_UPDATE=1")
}

// shop has the steps of the page's saga.
func (b *bed) shop() *saga.Saga[order] {
	b.Helper()
	command, event := saga.Command(commandNothing, nil), saga.Command(commandNothing, nil)
	handle.Of(&event).Event = new(handle.Event)
	return b.saga(saga.Definition[order]{Name: "checkout", RolledBack: saga.Local(b.note("reject")), Steps: []saga.Step[order]{
		{Name: "reserve", Do: command, Compensate: command},
		{Name: "charge", Do: command, Compensate: command},
		{Name: "paid", Do: event, Timeout: time.Hour},
		{Name: "confirm", Do: saga.Local(b.note("confirm"))},
	}})
}

func read(t *testing.T, pattern string) (text string) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, files, pattern)
	for _, file := range files {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		text += string(content)
	}
	return text
}

func unindented(code string) string {
	return regexp.MustCompile(`(?m)^\s+`).ReplaceAllString(code, "")
}
