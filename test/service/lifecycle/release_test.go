package lifecycle_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/random/rig/release"
)

// buildReleased compiles the program with the code of the last release.
func buildReleased(t *testing.T) (binary string) {
	t.Helper()
	last, err := release.Last(t.Context())
	require.NoError(t, err)
	binary, err = child.BuildWith(t.Context(), last, t.TempDir(), "program_test.go", "shop_test.go")
	require.NoError(t, err)
	return binary
}

func TestRebuild_ThatAReleaseHasBegunGoesOn(t *testing.T) {
	t.Parallel()
	released, r := buildReleased(t), role{Name: billing, Publishes: true}
	for _, name := range []string{"NATS", "Postgres"} {
		t.Run("through an upgrade and a rollback/"+name, func(t *testing.T) { takeTurns(setup(t, settings[name]), released, r) })
	}
	t.Run("without events for dropped letters", func(t *testing.T) {
		b := setup(t, onPostgres)
		b.spawnFrom(released, r, rebuildOf(r)).kill()
		for _, letter := range b.leaveLetters(r) {
			require.NoError(t, roles.Of(b.store).Repairs.DropLetter(t.Context(), store.LetterOrder{Letter: letter.ID, Who: "ann", Why: "paid by hand"}))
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
