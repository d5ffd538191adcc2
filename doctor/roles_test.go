package doctor_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
)

func TestDoctor_NamesTheChecksThatAWrapperKeepsFromRunning(t *testing.T) {
	t.Parallel()
	b := setup(t)
	leftOut := func(st doctor.Store) []string {
		facts, err := doctor.Gather(t.Context(), b.db.Pool, st, migrations.Options{Schema: b.db.Schema})
		require.NoError(t, err)
		return subjects(doctor.Diagnose(facts), "check-left-out")
	}
	require.Empty(t, leftOut(b.st))
	require.ElementsMatch(t, []string{"outbox-restored", "grants-missing", "deferred-unretried"}, leftOut(struct{ doctor.Store }{b.st}))
	require.Equal(t, []string{"outbox-restored"}, leftOut(struct {
		doctor.Store
		store.Checking
		store.DeferralReader
	}{b.st, b.st, b.st}))
}
