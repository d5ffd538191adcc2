package timers_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/timers"
)

// verdict notes a failure, and lets the real test go on.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Fatalf(string, ...any) { v.failed = true }

func TestBeat_FailsOnlyWhatIsNeverQuicker(t *testing.T) {
	t.Parallel()
	stalled, took := &verdict{TB: t}, 3*time.Second
	timers.Beat(stalled, time.Second, func() time.Duration { took -= time.Second; return took })
	require.False(t, stalled.failed)
	waits := &verdict{TB: t}
	timers.Beat(waits, time.Second, func() time.Duration { return time.Second })
	require.True(t, waits.failed)
}
