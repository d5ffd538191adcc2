package browser_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/browser"
)

// chromium is one for all tests.
var chromium context.Context

func TestMain(m *testing.M) {
	opened, end, err := browser.Open(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	chromium = opened
	failed := m.Run()
	end()
	os.Exit(failed)
}

// folder writes pages into a folder.
func folder(t *testing.T, pages map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range pages {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(`<html lang="en">`+content), 0o644))
	}
	return dir
}

func TestFaults_SeesWhatIsWrong(t *testing.T) {
	t.Parallel()
	dir := folder(t, map[string]string{
		"boxes.html":     "<pre>+----+\n| it |\n+----+</pre>",
		"asks.html":      `<img src="missing.png" alt="">`,
		"pages/far.html": `<img src="../../missing.png" alt="">`,
		"says.html":      `<script>console.log("hello")</script>`,
		"dead.html":      `<a href="none.html">a</a> <a href="says.html#none">b</a> <a href="https://oncebox.invalid">c</a>`,
		"twice.html":     `<p id="a">a<p id="a">b`,
		"wide.html":      `<meta name="viewport" content="width=device-width"><p style="width: 500px">wide`,
		"cut.html":       `<svg viewBox="0 0 100 20" width="100"><title>Words</title><text x="80" y="10">some words</text></svg>`,
		"over.html":      `<p>below<p style="margin-top: -2em">above`,
		"row.html":       `<table><tbody><tr><th scope="row">tall<td>` + strings.Repeat("line<br>", 100) + `</table>`,
		"alone.html":     `<h1>First</h1><div style="height: 230mm"></div><h2>Alone</h2><p style="break-before: page">far away`,
		"tall.html":      `<svg viewBox="0 0 9 90" width="90mm"><title>Tall</title></svg>`,
		"faint.html":     `<body style="color-scheme: light dark; background: light-dark(#fff, #222); color: #767676">grey`,
		"untold.html":    `<h1>One</h1><h3>Three</h3><table><tr><th>a</table><svg></svg>`,
		"faultless.html": `<p><a href="says.html">a</a>`,
	})
	faults, err := browser.Faults(chromium, dir)
	require.NoError(t, err)
	require.Equal(t, []string{
		`alone.html: on A4, the heading "Alone" is alone at the end of a sheet`,
		`asks.html: on the console: Failed to load resource: net::ERR_FILE_NOT_FOUND`,
		`boxes.html: it has boxes made of letters, in place of a drawing`,
		`cut.html: 1280 px wide, "some words" is cut`,
		`cut.html: 390 px wide, "some words" is cut`,
		`cut.html: 768 px wide, "some words" is cut`,
		`dead.html: it leads to none.html, which is not there`,
		`dead.html: it leads to says.html#none, which has no such anchor`,
		`faint.html: dark, "grey" is faint: 3.5:1`,
		`over.html: 1280 px wide, "below" and "above" overlap`,
		`over.html: 390 px wide, "below" and "above" overlap`,
		`over.html: 768 px wide, "below" and "above" overlap`,
		`pages/far.html: it requests file://` + filepath.Dir(dir) + `/missing.png`,
		`pages/far.html: on the console: Failed to load resource: net::ERR_FILE_NOT_FOUND`,
		`row.html: on A4, the row "tall" is cut`,
		`says.html: it writes to the console`,
		`tall.html: on A4, the drawing "Tall" is cut`,
		`twice.html: two places have the anchor "a"`,
		`untold.html: "a" heads neither a column nor a row`,
		`untold.html: a drawing has no title`,
		`untold.html: the heading "Three" has none above it`,
		`wide.html: 390 px wide, it scrolls sideways, 508 px on 390`,
	}, faults)
}
