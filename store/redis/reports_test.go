package redis_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

func TestReports_OfEndedProcessesAreSampledForEachConsumer(t *testing.T) {
	t.Parallel()
	st := open(t, shared(t), redis.Config{})
	processes, total := []byte{250, 1, 31, 32, 99, 2, 120, 40}, 0
	for i, count := range processes {
		consumer := store.Consumer{Name: fmt.Sprint("billing-", min(i, 6)), Shadow: i == 7, Retention: time.Hour}
		for process := range count {
			report := store.Report{Process: [16]byte{1, process}, Consumer: consumer, Clock: time.Now(), Stamp: time.Now()}
			if process == count/2 {
				report.Stamp = report.Stamp.Add(-time.Duration(i+1) * time.Hour)
			}
			require.NoError(t, st.ReportConsumer(t.Context(), report))
			total++
		}
	}
	count := func(which store.ReportSet) int {
		found, err := st.FindReports(t.Context(), "", which)
		require.NoError(t, err)
		return len(found)
	}
	require.Equal(t, total, count(store.ReportsCurrent), "they may all be running")

	st.Advance(time.Hour)
	require.Less(t, count(store.ReportsCurrent), total/4)
	require.Equal(t, len(processes), count(store.ReportsDistinct))
	view, err := st.Overview(t.Context())
	require.NoError(t, err)
	require.Len(t, view.Consumers, len(processes))
	for i, one := range view.Consumers {
		require.Equal(t, time.Duration(i+1)*time.Hour, one.Behind.Round(time.Hour))
	}
}
