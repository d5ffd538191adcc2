package top

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// nightly is what a process has reported of a job.
func nightly(host string, ago time.Duration, change func(*store.JobReport)) store.Reported {
	says := store.JobReport{Schedule: "30 2 * * * Europe/Berlin", Next: noon.Add(time.Hour), Host: host}
	change(&says)
	return store.Reported{At: noon.Add(-ago), Report: store.Report{
		Process: [16]byte{1}, Consumer: store.Consumer{Name: "nightly"}, Settings: store.Settings{Path: "leased", Job: &says},
	}}
}

func TestTop_JobsShowWhereTheyRunAndHowOftenTheyHaveFailed(t *testing.T) {
	t.Parallel()
	seen := calm()
	seen.Whole.Consumers = append(seen.Whole.Consumers, store.ConsumerState{Consumer: store.Consumer{Name: "nightly"}, Processing: 1})
	seen.Reports = append(seen.Reports,
		nightly("worker-1", time.Second, func(says *store.JobReport) {
			says.Running = []store.JobRun{{For: noon.Add(-time.Hour), Began: noon.Add(-time.Hour)}}
			says.Runs, says.Failed = 30, 1
			says.Last = store.JobRun{Began: noon.Add(-26 * time.Hour), Ended: noon.Add(-25 * time.Hour)}
		}),
		nightly("worker-2", time.Minute, func(says *store.JobReport) {
			says.Runs, says.Failed = 10, 1
			says.Last = store.JobRun{Began: noon.Add(-2 * time.Hour), Ended: noon.Add(-90 * time.Minute)}
		}),
		nightly("worker-3", time.Hour, func(says *store.JobReport) { // was killed
			says.Running = []store.JobRun{{For: noon.Add(-2 * time.Hour), Began: noon.Add(-2 * time.Hour)}}
		}),
	)
	var w watch
	view := w.view(seen)
	require.Regexp(t, `(?m)^ +nightly +1h0m0s +1h30m0s +30m0s +2 of 40 +for 1h0m0s on worker-1$`, view.text())
	require.NotRegexp(t, `(?s)nightly.*nightly`, view.text(), "it is no consumer to look at")
	require.Contains(t, view.text(), "nothing needs attention")
}

func TestTop_MarksJobsThatNeedAttention(t *testing.T) {
	t.Parallel()
	for says, report := range map[string]store.Reported{
		"nightly: its last run has failed: oncebox records list --status failed --consumer nightly": nightly("a", time.Second, func(says *store.JobReport) {
			says.Last = store.JobRun{Ended: noon.Add(-time.Hour), Failed: true}
		}),
		"nightly: no process has looked after this job for 2h0m0s, and a run is due": nightly("a", 2*time.Hour, func(says *store.JobReport) {
			says.Next = noon.Add(-time.Hour)
		}),
	} {
		seen := calm()
		seen.Reports = append(seen.Reports, report)
		seen.Whole.Consumers = append(seen.Whole.Consumers, store.ConsumerState{
			Consumer: store.Consumer{Name: "nightly"}, SeenAt: report.At,
		})
		var w watch
		view := w.view(seen)
		require.Len(t, view.Needs, 1)
		require.Contains(t, view.text(), "\n"+attention+" "+says)
		require.Equal(t, report.At.Before(noon.Add(-triage.Silent)), strings.Contains(view.text(), "  no process  "))
	}
}
