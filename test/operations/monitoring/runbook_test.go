package monitoring_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	repository = "../../../"
	runbook    = "docs/operations.md"
)

var (
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor = regexp.MustCompile(`[^a-z0-9 _-]`)
)

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(repository + path)
	require.NoError(t, err)
	return string(text)
}

// sections returns the text below each heading, by the anchor that GitHub gives the heading.
func sections(page string) map[string]string {
	found := make(map[string]string)
	texts := heading.Split(page, -1)
	for i, one := range heading.FindAllStringSubmatch(page, -1) {
		kept := notInAnchor.ReplaceAllString(strings.ToLower(one[1]), "")
		found[strings.ReplaceAll(kept, " ", "-")] = texts[i+1]
	}
	return found
}

func TestRunbook_EachAlertLinksToAnEntryThatNamesIt(t *testing.T) {
	t.Parallel()
	entries := sections(readPage(t, runbook))
	for _, one := range alerts(t) {
		anchor, found := strings.CutPrefix(one.Annotations["runbook_url"], "https://github.com/oncebox/oncebox/blob/main/"+runbook+"#")
		require.True(t, found, one.Alert)
		require.Contains(t, entries[anchor], "`"+one.Alert+"`", "%s#%s", runbook, anchor)
		require.Regexp(t, "`"+one.Alert+"`.*\\(#"+anchor+"\\)", entries["start-here"])
	}
}

func TestRunbook_SaysWhichAlertsCanWait(t *testing.T) {
	t.Parallel()
	severities := make(map[string]string)
	for _, one := range alerts(t) {
		severities[one.Alert] += one.Labels["severity"]
	}
	canWait := map[string]string{"page": "no", "warn": "yes", "warnpage": "`warn`: yes; `page`: no"}
	index := sections(readPage(t, runbook))["start-here"]
	for name, severity := range severities {
		require.Regexp(t, "`"+name+"`[^|]*\\| "+canWait[severity]+" \\|", index)
	}
}
