package triage_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func TestLag_FollowsTheProcessesThatStillReport(t *testing.T) {
	t.Parallel()
	now, billing := time.Now(), store.Consumer{Name: "billing"}
	report := func(ago, lag time.Duration) store.Reported {
		return store.Reported{At: now.Add(-ago), Report: store.Report{Consumer: billing, Stamp: now.Add(-ago - lag)}}
	}
	facts := triage.Facts{
		Whole:   store.Overview{Now: now, Consumers: []store.ConsumerState{{Consumer: billing, SeenAt: now, Behind: 181 * time.Second}}},
		Reports: []store.Reported{report(0, time.Second), report(50*time.Second, 3*time.Second), report(2*time.Minute, 181*time.Second)},
	}
	require.NoError(t, facts.FindStandings(t.Context(), new(roles.Store)))
	require.Equal(t, 3*time.Second, facts.Whole.Consumers[0].Behind)
}

func TestBacklog_NeedsAnOperatorHalfwayToALimit(t *testing.T) {
	t.Parallel()
	now, some, short := time.Now(), new(int64(5)), horizon.Backlog{Keeps: 10 * time.Minute, Limit: "the topic's retention.bytes"}
	for name, c := range map[string]struct {
		ago  time.Duration
		said horizon.Standing
		want string
	}{
		"young":                        {0, horizon.Standing{Unread: some, Oldest: now.Add(-4 * time.Minute), Backlog: short, Filled: 0.4}, ""},
		"old":                          {0, horizon.Standing{Unread: some, Oldest: now.Add(-6 * time.Minute), Backlog: short}, "in about 4m0s"},
		"large":                        {0, horizon.Standing{Unread: some, Oldest: now, Backlog: short, Filled: 0.7}, "70% of the topic's retention.bytes"},
		"idle since its last look":     {time.Minute, horizon.Standing{Unread: new(int64), Backlog: horizon.Backlog{Keeps: time.Second}}, ""},
		"stopped":                      {6 * time.Minute, horizon.Standing{Unread: new(int64), Backlog: short}, "no process reads it"},
		"stopped, on a queue":          {6 * time.Minute, horizon.Standing{Unread: new(int64), Rough: true, Backlog: short}, "no process reads it"},
		"stopped, and nothing expires": {time.Hour, horizon.Standing{Unread: some, Oldest: now.Add(-2 * time.Hour)}, ""},
	} {
		var fact servicestate.Standing
		fact.Enter(servicestate.Look{Standing: c.said, At: now.Add(-c.ago)})
		fact.SetReader(servicestate.Reader{ID: "1"}, true)
		needs := triage.Facts{Whole: store.Overview{Now: now}, Standings: servicestate.Standings{"billing": fact}}.Needs()
		if c.want == "" {
			require.Empty(t, needs, name)
			continue
		}
		require.Len(t, needs, 1, name)
		require.Equal(t, triage.BacklogDrops, needs[0].Kind, name)
		require.Contains(t, needs[0].What, c.want, name)
	}
}
