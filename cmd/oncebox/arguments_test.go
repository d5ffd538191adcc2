package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
)

func TestActions_OfUpkeepNameCommandsAndFlagsThatExist(t *testing.T) {
	t.Parallel()
	now, id := time.Now(), dedup.ClaimID{1}
	for _, action := range []repair.Action{
		repair.BeginRestore{}, repair.EndRestore{}, repair.DecideRestoredSagas{}, repair.DecideRestoredSagas{TurnBack: true},
		repair.DistrustClaims{All: true}, repair.DistrustClaims{Consumer: "a", Lost: true, Until: now}, repair.ShowClaim{Claim: id}, repair.ForgetClaim{Claim: id},
		repair.ListConsumers{}, repair.PauseConsumer{Consumer: "a"}, repair.ResumeConsumer{Consumer: "a"}, repair.RetireConsumer{Name: "a", Stream: "b", Drop: true},
		repair.RunJob{Job: "a", At: now}, repair.RetireJob{Job: "a"}, repair.ResetVersions{Consumer: "a", All: true}, repair.ResetVersions{Consumer: "a", Entity: id},
		repair.ShowSweeps{}, repair.Sweep{Outage: -1, Tombstones: 1, Budget: 1, Published: 1, Letters: 1, Audit: 1, Streams: 1},
		repair.Erase{Drop: true, Include: []string{"a"}, Wait: -1},
		repair.Reconcile{Provider: "a", Since: time.Hour, Until: now, IgnoreAmounts: true, Release: []string{"a"}},
	} {
		command, rest, err := rootCommand().Find(action.Arguments())
		require.NoError(t, err)
		require.True(t, command.Runnable(), repair.Line(action))
		require.NoError(t, command.ParseFlags(rest), repair.Line(action))
		require.NoError(t, command.ValidateArgs(command.Flags().Args()), repair.Line(action))
	}
}
