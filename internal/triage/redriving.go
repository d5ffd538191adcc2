package triage

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
)

// SortForRedrive orders letters by when their messages first became letters. The messages of a key run in turn, so that
// is their order, however often they have been redriven or delivered since.
func SortForRedrive(letters []store.Forecast) {
	since := func(one store.Forecast) time.Time {
		if one.FailedBefore.IsZero() {
			return one.Letter.FirstAt
		}
		return one.FailedBefore
	}
	slices.SortStableFunc(letters, func(a, b store.Forecast) int { return since(a).Compare(since(b)) })
}
