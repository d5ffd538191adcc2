package repair_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
)

func TestJournal_LogsOnlyBeginningsAndEnds(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	journal, now := repair.NewJournal(roles.Of(nil), slog.New(slog.NewTextHandler(&log, nil))), time.Now()
	note := func(kinds ...triage.Kind) string {
		var needs []triage.Need
		for _, kind := range kinds {
			needs = append(needs, triage.Need{Kind: kind, Whose: "shop", What: now.String()})
		}
		log.Reset()
		journal.Note(t.Context(), now, needs)
		now = now.Add(time.Minute)
		return log.String()
	}
	require.Regexp(t, `^\S+ level=WARN msg="needs an operator" rule=no_sweeper of=shop .* next="oncebox sweep status" runbook=\S+#clean-up\n$`,
		note(triage.Unswept, triage.Unswept))
	require.Empty(t, note(triage.Unswept, triage.NoRelay), "a relay may be restarting")
	require.Regexp(t, `^\S+ level=INFO msg="needs an operator no longer" rule=no_sweeper of=shop after=2m0s\n$`, note())
	require.Contains(t, note(triage.Unswept, triage.NoRelay), "rule=no_sweeper")
	require.Contains(t, note(triage.Unswept, triage.NoRelay), "rule=no_relay")
}
