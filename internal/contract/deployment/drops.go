package deployment

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract/note"
	"github.com/oncebox/oncebox/internal/lifecycle"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// A rebuild publishes nothing for what an operator has given up. The audit trail keeps each drop for as long as its claim would be kept.

// mostEntries is more than the trail has for one claim.
const mostEntries = 100

// WasDropped reports whether an operator has dropped or erased a message at an earlier consumer of the rebuild c.
//
// What goes with the retirement of that consumer during the rebuild does not count: those are the messages that the rebuild takes over.
func (r *Deployment) WasDropped(ctx context.Context, c *Consumer, left rebuild.Unfinished) (bool, error) {
	at, err := lastDrop(ctx, r.Apart, left)
	if err != nil || at.IsZero() {
		return false, note.UnlessUnprepared(err)
	}
	earlier, err := lifecycle.ContractOf(ctx, r.Apart.Lifecycle, left.Consumer)
	retired := earlier.Retired
	return c.outset == nil || retired.Before(c.outset.Decided) || at.Before(retired), err
}

// lastDrop returns when a message was dropped, or zero if it was not, or was redriven since.
func lastDrop(ctx context.Context, st *roles.Store, left rebuild.Unfinished) (at time.Time, err error) {
	which := store.TrailQuery{About: store.AboutClaim, ClaimID: left.Claim} // as a deferred message
	if left.Failed {
		which.About = store.AboutLetter
	}
	var entries []store.TrailEntry
	if st.Auditing != nil {
		entries, err = st.Auditing.Trail(ctx, which, mostEntries)
	}
	entries = slices.DeleteFunc(entries, func(one store.TrailEntry) bool { return one.Verb == store.VerbReveal })
	if len(entries) > 0 && entries[0].Verb == store.VerbDrop {
		at = entries[0].At
	}
	for i := 0; st.Drops != nil && i < len(left.Letters) && err == nil && at.IsZero(); i++ {
		at, err = st.Drops.Dropped(ctx, left.Letters[i])
	}
	return at, err
}
