package repair_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func TestWords_AreThereForEachProspect(t *testing.T) {
	t.Parallel()
	for _, one := range store.Prospects() {
		words := repair.WordsOf(one)
		require.NotEmpty(t, words.Why, one)
		require.Equal(t, !one.Sent() && one != store.Gone, strings.HasPrefix(words.Short, "will stay"), one)
	}
}

func TestForLetter_NeverAdvisesToRunTheRetryUnderAReusedKey(t *testing.T) {
	t.Parallel()
	letter := store.StoredLetter{DeadLetter: store.DeadLetter{Class: dedup.ClassKeyReused}}
	for _, prospect := range []store.Prospect{store.KeyTaken, store.TooOld} {
		advice := repair.ForLetter(new(roles.Store), store.Forecast{Letter: letter, Prospect: prospect}, triage.Undoing{})
		require.IsType(t, repair.Drop{}, advice.Action)
		require.Contains(t, repair.LetterText(advice, store.StoredLetter{}), "unless it is a retry")
	}
}

func TestForLetter_DoesNotJustAdviseToRunTheCopyOfAnotherConsumer(t *testing.T) {
	t.Parallel()
	letter := store.StoredLetter{DeadLetter: store.DeadLetter{Class: dedup.ClassPermanent, Reason: "it was redriven for consumer billing, which has not come for it"}}
	advice := repair.ForLetter(new(roles.Store), store.Forecast{Letter: letter, Prospect: store.Runs}, triage.Undoing{})
	require.IsType(t, repair.Drop{}, advice.Action)
	require.Contains(t, repair.LetterText(advice, store.StoredLetter{}), "only if this is that consumer's new name")
}
