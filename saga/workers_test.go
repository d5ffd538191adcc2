package saga

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/memory"
)

// pooled is a store with a limited number of connections.
type pooled struct {
	*memory.Store
	connections int
}

func (p pooled) MaxUnits() int { return p.connections }

func TestNewRunner_HasNoMoreWorkersThanConnectionsUnlessItIsToldTo(t *testing.T) {
	t.Parallel()
	checkout, err := New(memory.New(), Definition[struct{}]{Name: "checkout", Steps: []Step[struct{}]{
		{Name: "reserve", Do: Local(func(context.Context, *struct{}) error { return nil })},
	}})
	require.NoError(t, err)
	for _, c := range []struct{ connections, asked, workers int }{{3, 0, 3}, {3, 5, 5}, {0, 0, defaultConcurrency}, {100, 0, defaultConcurrency}} {
		runner, err := NewRunner(pooled{memory.New(), c.connections}, RunnerConfig{Concurrency: c.asked}, checkout)
		require.NoError(t, err)
		require.Equal(t, c.workers, runner.config.Concurrency, "%+v", c)
	}
}

func TestRound_KeepsWhatAnySagaHasFoundOrFailedAt(t *testing.T) {
	t.Parallel()
	var last round
	last.add(0, nil)
	require.Zero(t, last)
	last.add(1, nil)
	last.add(0, errors.New("down"))
	last.add(0, nil)
	require.Equal(t, round{found: true, failed: true}, last)
}
