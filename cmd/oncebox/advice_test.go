package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// accepts runs an action's command on an empty store, dry if it is a change, and expects no usage error.
func accepts(t *testing.T, action repair.Action) {
	t.Helper()
	words := action.Arguments()
	mustBeThere(t, "advice", words, true)
	if words[0] == "doctor" || words[0] == "top" || words[0] == "consumers" { // they need Postgres, a terminal or a consumer
		return
	}
	if command, _, _ := rootCommand().Find(words); command.Flag("why") != nil {
		words = repair.DryRun{Of: action}.Arguments()
	}
	status, _, errOut := executeOn(t, memory.New(), words...)
	require.NotEqual(t, cli.StatusWrongUse, status, "%s: %s", words, errOut)
}

func TestAdvice_ForEachRuleIsACommand(t *testing.T) {
	t.Parallel()
	for _, rule := range triage.Rules {
		advice := repair.ForNeed(triage.Need{Kind: rule.Kind, Whose: "billing", Claim: dedup.ClaimID{1}})
		require.NotEmpty(t, advice.Then, rule.Kind)
		accepts(t, advice.Look)
		for _, remedy := range advice.Remedies {
			accepts(t, remedy.Action)
		}
	}
}

func TestAdvice_ForEachForecastIsACommand(t *testing.T) {
	t.Parallel()
	st := roles.Of(memory.New())
	for _, prospect := range store.Prospects() {
		for _, reason := range []string{"no such account", parked.Unbooked} {
			one := store.Forecast{Prospect: prospect, Letter: store.StoredLetter{ID: [16]byte{1}, DeadLetter: store.DeadLetter{ClaimID: dedup.ClaimID{2}, Reason: reason}}}
			cause := triage.Cause{ID: triage.CauseID(one.Letter), Consumer: "billing", First: time.Now(), Last: time.Now()}
			which := repair.Letters{Selection: cause.Selection(prospect)}
			accepts(t, repair.ForLetter(st, one, triage.Undoing{}).Action)
			require.NotContains(t, repair.LetterText(repair.ForLetter(st, one, triage.Undoing{}), one.Letter), `--why ""`)
			accepts(t, repair.ForCause(st, one, which).Action)
			for _, action := range repair.LetterActions(st, one, which) {
				accepts(t, action)
			}
		}
	}
}

func TestActions_OfRepairAreCommandsWithAllTheirFields(t *testing.T) {
	t.Parallel()
	id := dedup.ClaimID{1}
	which := repair.Letters{Selection: triage.Selection{Topic: "orders", Class: dedup.ClassExpired, Holding: true}, Limit: 1}
	for _, action := range []repair.Action{
		repair.Redrive{Letters: which, To: "returns", AsNew: true, Anyway: true}, repair.Book{Anyway: true},
		repair.Resend{Topic: "orders", Skipped: true, Anyway: true}, repair.RetryDeferred{Consumer: "billing", Claim: id},
		repair.ChangeParked{Verb: repair.RetryParked, AllDead: true},
		repair.ChangeParked{Verb: repair.EditParked, Numbers: []int64{1}, Set: map[string]string{"a": "b"}, Unset: []string{"c", "d"}},
		repair.ResetOutbox{Split: new(database), Promoted: time.Now()}, repair.ShowLetter{ID: id}, repair.ListParked{After: 1},
	} {
		accepts(t, action)
	}
	unknown := store.RecordState{Calls: []store.MadeCall{{}}}
	unknown.ClaimID, unknown.Record = id, dedup.Record{Status: dedup.Failed, Failure: dedup.ClassIndeterminate, LockVersion: 1}
	var dead store.ParkedMessage
	dead.Number, dead.Dead = 1, true
	choices := slices.Concat(repair.ForRecord(unknown), repair.ForSagas(saga.Choices{}, store.Saga{ID: id}, store.Saga{ID: id}),
		repair.ForParked(dead))
	require.Len(t, choices, 10)
	for _, one := range choices {
		accepts(t, one.Action)
	}

	// The command for Postgres refuses a release, whatever its flags.
	release, rest, err := rootCommand().Find(repair.Release{Letters: which, AsNew: true, Sender: new(relay.Sender)}.Arguments())
	require.NoError(t, err)
	require.NoError(t, release.Flags().Parse(rest))
	require.True(t, release.Flags().Changed("send"))
}
