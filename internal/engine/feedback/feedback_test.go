package feedback_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// braking returns a brake that has just gone on, at the 32nd message that has failed in a row.
func braking(t *testing.T) *feedback.Brake {
	t.Helper()
	brake := new(feedback.Brake)
	for i := range byte(31) {
		for _, outcome := range []feedback.Outcome{feedback.Failed, feedback.Failed, feedback.Neutral} {
			require.Empty(t, brake.Note([16]byte{i}, outcome))
		}
		brake.NoteTried(strconv.Itoa(int(i)))
	}
	require.Zero(t, brake.Ask(feedback.New, time.Second)+brake.Ask(feedback.New, time.Second))
	require.False(t, brake.HasTried("0"))
	require.Equal(t, feedback.BrakeOn, brake.Note([16]byte{31}, feedback.Failed))
	return brake
}

func TestBrake_IsOnFromTheThresholdToTheNextSuccess(t *testing.T) {
	t.Parallel()
	brake := braking(t)
	require.Empty(t, brake.Note([16]byte{32}, feedback.Failed))
	require.Equal(t, []bool{true, true, false}, []bool{brake.On(), brake.HasTried("0"), brake.HasTried("new")})
	require.Equal(t, feedback.BrakeOff, brake.Note([16]byte{}, feedback.Worked))
	require.Empty(t, brake.Note([16]byte{33}, feedback.Failed))
	require.False(t, brake.On())
}

func TestBrake_LetsOneProbeStartInItsInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for probe, interval := range map[feedback.Probe]time.Duration{feedback.New: time.Second, feedback.Retry: 5 * time.Second} {
			brake := braking(t)
			require.Zero(t, brake.Ask(probe, time.Second))
			require.Equal(t, time.Second, brake.Ask(probe, time.Second))
			time.Sleep(interval - 1)
			require.EqualValues(t, 1, brake.Ask(probe, time.Second))
			time.Sleep(time.Nanosecond)
			require.Zero(t, brake.Ask(probe, time.Second))
			brake.Wasted(probe)
			require.Zero(t, brake.Ask(probe, time.Second))
		}
	})
}

func TestGate_StopsHandlersASecondAfterItHasClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gate := feedback.NewGate()
		require.Equal(t, []bool{false, true, false}, []bool{gate.Set(false), gate.Set(true), gate.Set(true)})
		gate.AwaitClosed(t.Context(), time.Second)
		require.Equal(t, []bool{true, false}, []bool{gate.IsClosed(), gate.StopsHandlers()})
		time.Sleep(time.Nanosecond)
		require.True(t, gate.StopsHandlers())

		time.AfterFunc(time.Hour, func() { gate.Set(false) })
		require.True(t, gate.AwaitOpen(t.Context()))
		require.False(t, gate.IsClosed() || gate.StopsHandlers())
	})
}

func TestNote_HangsAfterTwiceItsTimeoutAndAMargin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var note feedback.Note
		note.Runs(time.Now(), time.Minute)
		time.Sleep(2*time.Minute + 5*time.Second)
		require.False(t, note.Hangs())
		time.Sleep(time.Nanosecond)
		require.True(t, note.Hangs())
		note.Returned()
		require.False(t, note.Hangs())
	})
}

func TestNote_DoubtEndsWithItsLastSuccess(t *testing.T) {
	t.Parallel()
	note := feedback.Note{Doubt: new(atomic.Int32)}
	note.Doubt.Store(2)
	for _, outcome := range []feedback.Outcome{feedback.Worked, feedback.Failed, feedback.Neutral, feedback.Worked} {
		require.True(t, note.MayHaveKilled())
		note.Tell(outcome)
	}
	require.False(t, note.MayHaveKilled())
}

func TestPlace_FollowsTheNumbersOfOneSourceAcrossEachByte(t *testing.T) {
	t.Parallel()
	source := feedback.SourceOf("orders 0")
	for bits := 0; bits < 48; bits += 8 {
		before, at := source.At(1<<bits-1), source.At(1<<bits)
		require.Equal(t, []bool{true, true, false}, []bool{at.AtOrAfter(before), at.AtOrAfter(at), before.AtOrAfter(at)}, bits)
		require.False(t, feedback.SourceOf("orders 1").At(1<<bits).AtOrAfter(before))
	}
}

func TestGate_CatchesUpForAsLongAsItWasClosed(t *testing.T) {
	for paused, catchUp := range map[time.Duration]time.Duration{time.Second: 10 * time.Second, time.Minute: time.Minute, time.Hour: 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			gate := feedback.NewGate()
			require.False(t, gate.IsCatchingUp())
			gate.Set(true)
			time.Sleep(paused)
			require.True(t, gate.IsCatchingUp())
			gate.Set(false)
			time.Sleep(catchUp - time.Nanosecond)
			require.True(t, gate.IsCatchingUp())
			time.Sleep(time.Nanosecond)
			require.False(t, gate.IsCatchingUp())
		})
	}
}
