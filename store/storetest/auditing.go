package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func auditing() []fact {
	return []fact{
		{"the trail has each reveal and repair, newest first and in pages", withAuditing | withRepairs, func(t *testing.T, b bench) {
			audit, letter := inInbox[store.Auditing](b), b.quarantined(letterOf(claimOf(t, "1")), dedup.ClassPermanent)
			reveal := store.Reveal{Consumer: billing.Name, Letter: letter.ID, Who: "ann", Why: "a complaint"}
			if !b.permitted(audit.NoteReveal(t.Context(), reveal)) {
				return
			}
			reveal.Consumer = "unknown"
			require.ErrorIs(t, audit.NoteReveal(t.Context(), reveal), store.ErrNoConsumer)
			b.advance(time.Minute)
			require.NoError(t, b.Repairs.DropLetter(t.Context(), store.LetterOrder{Letter: letter.ID, Who: "bob", Why: "obsolete"}))

			all := b.trail(store.TrailQuery{}, 10)
			require.Len(t, all, 2)
			require.Equal(t, []string{"bob", "obsolete"}, []string{all[0].Who, all[0].Why})
			require.Equal(t, []string{store.VerbReveal, "ann", "a complaint"}, []string{all[1].Verb, all[1].Who, all[1].Why})
			require.Equal(t, letter.ID, all[1].Letter)
			require.Equal(t, all[:1], b.trail(store.TrailQuery{}, 1))
			require.Equal(t, all[1:], b.trail(store.TrailQuery{Before: all[0].At, BeforeID: all[0].ID}, 10))
			require.Equal(t, all[1:], b.trail(store.TrailQuery{Who: "ann"}, 10))
			require.Equal(t, all, b.trail(store.TrailQuery{About: store.AboutLetter, Consumer: billing.Name}, 10))
			require.Empty(t, b.trail(store.TrailQuery{About: store.AboutSaga}, 10))
		}},
		{"the trail has each erasure", withAuditing | withErasing, func(t *testing.T, b bench) {
			if !b.permitted(inInbox[store.Erasing](b).NoteErasure(t.Context(), "ann", "a request", "1 letter")) {
				return
			}
			all := b.trail(store.TrailQuery{About: store.AboutErasure}, 10)
			require.Len(t, all, 1)
			require.Equal(t, []string{store.VerbErase, "ann", "a request", "1 letter"}, []string{all[0].Verb, all[0].Who, all[0].Why, all[0].Detail})
		}},
	}
}

func (b bench) trail(which store.TrailQuery, limit int) []store.TrailEntry {
	b.t.Helper()
	entries, err := inInbox[store.Auditing](b).Trail(b.t.Context(), which, limit)
	require.NoError(b.t, err)
	return entries
}
