package store_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestProspect_NoLetterBecomesSafeByGrowingOld(t *testing.T) {
	t.Parallel()
	failed := time.Date(2026, 3, 10, 0, 0, 0, 0, time.UTC)
	earlier, later := failed.Add(-time.Hour), failed.Add(time.Hour)
	letterOf := func(class dedup.Class, claim dedup.ClaimID) store.StoredLetter {
		return store.StoredLetter{FirstAt: failed, LastAt: failed, DeadLetter: store.DeadLetter{
			Consumer: store.Consumer{Name: "billing"}, Topic: "orders", MessageID: "m-1", Class: class, ClaimID: claim,
		}}
	}
	reused, freed := letterOf(dedup.ClassKeyReused, dedup.ClaimID{1}), letterOf(dedup.ClassPermanent, dedup.ClaimID{1})
	unread := letterOf(dedup.ClassInvalidKey, dedup.ClaimID{})
	unreadAgain := unread
	unreadAgain.Metadata, unreadAgain.FirstAt = unread.AsDeferred().Metadata, later.Add(time.Hour)
	kept, young := unread, unread
	kept.Consumer.Retention, young.Consumer.Retention = 24*time.Hour, time.Since(failed).Abs()+24*time.Hour

	for name, c := range map[string]struct {
		letter     store.StoredLetter
		sweptUntil time.Time
		want       store.Prospect
	}{
		"a reused key that an operator has freed":        {reused, time.Time{}, store.Runs},
		"a reused key, swept up to before the letter":    {reused, earlier, store.TooOld},
		"a reused key, swept beyond the letter":          {reused, later, store.TooOld},
		"a freed claim, swept up to before the letter":   {freed, earlier, store.Runs},
		"a freed claim, swept beyond the letter":         {freed, later, store.TooOld},
		"no key, swept up to before the letter":          {unread, earlier, store.NoKey},
		"no key, swept beyond the letter":                {unread, later, store.TooOld},
		"no key, swept into the retention before it":     {kept, earlier, store.TooOld},
		"no key, and that retention is still kept":       {kept, failed.Add(-25 * time.Hour), store.NoKey},
		"no key, and younger than the retention":         {young, earlier, store.NoKey},
		"no key after a redrive, swept beyond the first": {unreadAgain, later, store.TooOld},
		"the broker's last try, which could not be read": {letterOf(dedup.ClassExhausted, dedup.ClaimID{}), later, store.TooOld},
	} {
		got, _ := store.Standing{Forgotten: c.sweptUntil}.Prospect(c.letter)
		require.Equal(t, c.want, got, name)
	}
}
