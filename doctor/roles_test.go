package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
)

func TestDoctor_NamesTheChecksThatAWrapperKeepsFromRunning(t *testing.T) {
	t.Parallel()
	b := setup(t)
	leftOut := func(st Store) []string {
		facts, err := Gather(t.Context(), b.db.Pool, st, migrations.Options{Schema: b.db.Schema})
		require.NoError(t, err)
		return subjects(Diagnose(facts), "check-left-out")
	}
	require.Empty(t, leftOut(b.st))
	require.ElementsMatch(t, []string{"outbox-restored", "grants-missing", "deferred-unretried"}, leftOut(struct{ Store }{b.st}))
	require.Equal(t, []string{"outbox-restored"}, leftOut(struct {
		Store
		store.Checking
		store.DeferralReader
	}{b.st, b.st, b.st}))
}
