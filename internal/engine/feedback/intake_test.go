package feedback_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine/feedback"
)

func second(n int64) time.Time { return time.Unix(n, 0) }

func TestIntake_IsFinishedOnceAllThatWaitedIsAcked(t *testing.T) {
	t.Parallel()
	var q feedback.Intake
	require.Equal(t, second(1), q.Finished(second(1), 0))
	slow := q.Take()
	require.Equal(t, second(1), q.Finished(second(2), 1))
	q.Settle(q.Take(), true)
	q.Settle(q.Take(), true)
	require.Equal(t, second(1), q.Finished(second(3), 0), "later acks don't stand for the slow one")
	q.Settle(slow, true)
	q.Take()
	require.Equal(t, second(2), q.Finished(second(4), 500), "a later backlog holds nothing up")
}

func TestIntake_LeavesToOtherProcessesWhatTheQueueNoLongerHas(t *testing.T) {
	t.Parallel()
	var q feedback.Intake
	require.Zero(t, q.Finished(second(1), 10))
	q.Settle(q.Take(), true)
	require.Zero(t, q.Finished(second(2), 1))
	require.Equal(t, second(3), q.Finished(second(3), 0))
}

func TestIntake_WaitsForAMessageThatHasGoneBack(t *testing.T) {
	t.Parallel()
	var q feedback.Intake
	first := q.Take()
	require.Zero(t, q.Finished(second(1), 0))
	q.Settle(first, false)
	require.Zero(t, q.Finished(second(2), 1))
	q.Settle(q.Take(), true)
	require.Equal(t, second(1), q.Finished(second(3), 1))
}
