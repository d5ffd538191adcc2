package lifecycle_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store"
)

// buildWith compiles the program with a release's code.
func buildWith(t *testing.T, release string) (binary string) {
	t.Helper()
	binary, err := child.BuildWith(t.Context(), release, t.TempDir(), "program_test.go", "shop_test.go")
	require.NoError(t, err)
	return binary
}

func TestRebuild_ThatAReleaseHasBegunGoesOn(t *testing.T) {
	t.Parallel()
	released, r := buildWith(t, "d158059e"), role{Name: billing, Publishes: true}
	for _, name := range []string{"NATS", "Postgres"} {
		t.Run("through an upgrade and a rollback/"+name, func(t *testing.T) { takeTurns(setup(t, settings[name]), released, r) })
	}
	t.Run("without events for dropped letters", func(t *testing.T) {
		b := setup(t, onPostgres)
		b.spawnFrom(released, r, rebuildOf(r)).kill()
		for _, one := range b.leaveLetters(r) {
			require.NoError(t, roles.Of(b.store).Repairs.DropLetter(t.Context(), store.LetterOrder{Letter: one.ID, Who: "ann", Why: "paid by hand"}))
		}
		b.start(rebuildOf(r)).says("rebuild has caught up")
		b.handlesFrom(rebuilt, 1)
		require.Equal(t, []int{1, 4}, b.events())
	})
}

// takeTurns lets a release begin a rebuild. Then each consumer is ahead in each release, and the other catches up in the other one.
func takeTurns(b *bed, released string, r role) {
	b.t.Helper()
	turn := func(p *process, names ...string) {
		b.t.Helper()
		b.send(10)
		for _, name := range names {
			b.handlesFrom(name, 1)
		}
		b.hasSentOnce(r)
		if p.system.Load() == nil {
			p.stop()
		} else {
			p.kill()
		}
	}
	turn(b.spawnFrom(released, r), billing)
	turn(b.spawnFrom(released, rebuildOf(r)), rebuilt)
	turn(b.start(r), billing)
	turn(b.spawnFrom(released, r), billing)
	turn(b.start(rebuildOf(r)), rebuilt)
	turn(b.spawnFrom(released, r), billing)
	turn(b.start(r), billing)
	turn(b.spawnFrom(released, rebuildOf(r)), rebuilt)
	turn(b.start(r, rebuildOf(r)), billing, rebuilt)
}
