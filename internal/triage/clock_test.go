package triage_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func TestNeeds_AClockIsWrongIfItShortensTheLifeOfClaims(t *testing.T) {
	t.Parallel()
	now := time.Now()
	needs := func(behind time.Duration, sweeps ...store.SweepState) []triage.Need {
		report := store.Reported{Report: store.Report{Clock: now.Add(behind)}, At: now, Skew: behind}
		return triage.Facts{Whole: store.Overview{Now: now, Sweeps: sweeps}, Reports: []store.Reported{report, report}}.Needs()
	}
	require.Empty(t, needs(time.Minute))
	require.Len(t, needs(2*time.Hour, store.SweepState{}), 1)
	require.Len(t, needs(-2*time.Hour), 1)
	require.Empty(t, needs(-2*time.Hour, store.SweepState{}), "a sweeper has its own clock")
}
