package triage_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func TestRestoreLeft_NamesTheConsumersThatNoServiceReplays(t *testing.T) {
	t.Parallel()
	backup := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	report := func(name string, age time.Duration, settings store.Settings) store.Reported {
		return store.Reported{At: backup.Add(-age), Report: store.Report{Consumer: store.Consumer{Name: name}, Settings: settings}}
	}
	messages := store.Settings{Front: "messages"}
	facts := triage.Facts{
		Standings: servicestate.Standings{"of a service": {At: backup}},
		Reports: []store.Reported{
			report("loop", 0, messages), report("loop", time.Minute, messages), report("of a service", 0, messages),
			report("endpoint", 0, store.Settings{Front: "http"}), report("retired", 0, store.Settings{Front: "messages", Retired: true}),
			report("rarely used", 3*24*time.Hour, messages),
		},
	}
	facts.Restore.From, facts.Restore.Until = backup, backup.Add(time.Hour)
	require.Equal(t, []string{"loop", "rarely used"}, facts.RestoreLeft().Unwatched)
}

func TestRestoreLeft_NeverSaysThatAReplayIsOverWhichItCantSee(t *testing.T) {
	t.Parallel()
	other := []string{"paying"}
	for step, left := range map[string]triage.RestoreLeft{
		"end it once clients": {}, "end it once the senders": {Untold: other}, "wait for the replay": {Replaying: other},
		"reconcile the payments": {Holding: other}, "book the payments": {Unbooked: other},
	} {
		left.Unwatched = []string{"loop"}
		require.Regexp(t, `^no service replays for "loop", so move .* has caught up, `+step, left.String())
	}
}
