package triage

import (
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Share is a group of letters with the same prospect.
type Share struct {
	// Prospect is common to all Forecasts.
	Prospect  store.Prospect
	Forecasts []store.Forecast
}

// Shares divides forecasts by their prospects, in the order of [store.Prospects].
func Shares(forecasts []store.Forecast) []Share {
	prospects := store.Prospects()
	shares := make([]Share, len(prospects))
	for _, one := range forecasts {
		share := &shares[slices.Index(prospects, one.Prospect)]
		share.Prospect, share.Forecasts = one.Prospect, append(share.Forecasts, one)
	}
	return slices.DeleteFunc(shares, func(one Share) bool { return len(one.Forecasts) == 0 })
}

// Result is the outcome of a redrive.
type Result string

// The results. Each follows a number.
const (
	TookEffect Result = "handled"
	UnderWay   Result = "under way"
	CameBack   Result = "came back"
)

// ResultOf derives the outcome of a redrive from the intent's current state. A letter without a claim, or whose claim
// has since been deleted, appears as [UnderWay].
func ResultOf(now store.Standing) Result {
	switch {
	case now.Claim != nil && !now.Claim.Failed, now.Record != nil && now.Record.Record.Status == dedup.Completed:
		return TookEffect
	case now.Claim != nil, now.Record != nil && now.Record.Record.Status == dedup.Failed:
		return CameBack
	}
	return UnderWay
}

// Releases reports whether an operator releases the letters of st and sends their messages, since it can't redrive them.
func Releases(st *roles.Store) bool {
	return st.Releasing != nil && st.Outbox == nil
}
