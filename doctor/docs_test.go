package doctor_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/doctor/source"
)

const page = "../docs/doctor.md"

func TestDocs_ListWhatIsLookedFor(t *testing.T) {
	t.Parallel()
	content, err := os.ReadFile(page)
	require.NoError(t, err)
	lists := regexp.MustCompile("(?m)(^\\* `.*\n)+")
	found, err := source.Scan("source/testdata/...") // its tests show that these break every rule
	require.NoError(t, err)
	expected := []string{listOf(doctor.Rules()), listOf(slices.CompactFunc(found, func(a, b doctor.Finding) bool { return a.Rule == b.Rule }))}
	if os.Getenv("ONCEBOX_UPDATE") != "" {
		next := 0
		content = lists.ReplaceAllFunc(content, func([]byte) []byte {
			next++
			return []byte(expected[next-1])
		})
		require.NoError(t, os.WriteFile(page, content, 0o644))
	}
	require.Equal(t, expected, lists.FindAllString(string(content), -1), "if that is meant, run the test with ONCEBOX_UPDATE=1")
}

func listOf(rules []doctor.Finding) string {
	var rows strings.Builder
	for _, one := range rules {
		fmt.Fprintf(&rows, "* `%s` (%s): %s.\n", one.Rule, one.Severity, one.Means)
	}
	return rows.String()
}

// Senders are documented, and known to package webhook, as the doctor knows them.
func TestDocs_SendersResendForAsLongAsTheDoctorThinks(t *testing.T) {
	t.Parallel()
	content, err := os.ReadFile("../docs/webhooks.md")
	require.NoError(t, err)
	documented := make(map[string]int)
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)`.* \\| (\\d+) days? \\| \\d+ s \\|$").FindAllStringSubmatch(string(content), -1) {
		if name := strings.ToLower(row[1]); name != "cloudevents" && name != "pubsub" && name != "meta" { // in a name these tell of no sender
			documented[name], err = strconv.Atoi(row[2])
			require.NoError(t, err)
		}
	}
	require.Equal(t, doctor.Resends, documented)
}
