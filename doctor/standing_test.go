package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

func TestDoctor_FindsABrokerThatCanDropAMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", nil)
	b.sweep()
	require.NoError(t, servicestate.StandingOf("billing").Save(t.Context(), roles.Of(b.st), servicestate.Standing{At: time.Now(), Risks: []string{"its queue has a limit"}}, 0))
	b.finds("broker-can-lose", "billing")
}

func TestDoctor_ComparesThePoolWithThePartitionsOfAProcess(t *testing.T) {
	t.Parallel()
	for members, isShort := range map[int]bool{2: true, 3: false} { // the pool has 16 connections
		b := setup(t)
		b.report("billing", func(r *store.Report) { r.Settings.Concurrency = 0 })
		b.sweep()
		fact := servicestate.Standing{At: time.Now(), Members: &members}
		fact.Mark.Next = make(map[int32]int64)
		for partition := range int32(33) {
			fact.Mark.Next[partition] = 0
		}
		require.NoError(t, servicestate.StandingOf("billing").Save(t.Context(), roles.Of(b.st), fact, 0))
		if isShort {
			b.finds("pool-below-concurrency", "billing")
		} else {
			for _, one := range b.ownFindings() {
				require.NotEqual(t, "pool-below-concurrency", one.Rule)
			}
		}
	}
}
