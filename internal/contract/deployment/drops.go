package deployment

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// A rebuild publishes nothing for what an operator has given up. The audit trail keeps each drop for as long as its claim would be kept.
// A handler's transaction may hold the only connection, so the trail is read beforehand: at the start, at a resume, and now and then.

// trailPage is the largest page of [store.Auditing].Trail.
const trailPage = 1000

// drops are those of the consumers that one rebuilds.
type drops struct {
	reading sync.Mutex           // guards newest, and is held while the trail is read
	newest  map[string]time.Time // of the entries that were read, by consumer
	ids     sync.Map             // has the [16]byte of each dropped claim, and of each dropped letter without one
	// spared has the letters of dropped claims that nobody has dropped. The drop was then of another message with that key.
	spared sync.Map
}

// WasDropped reports whether an operator has dropped or erased a message at an earlier consumer of this rebuild.
func (c *Consumer) WasDropped(left rebuild.Unfinished) bool {
	return hasAny(&c.drops.ids, left.Letters...) || hasAny(&c.drops.ids, left.Claim) && !hasAny(&c.drops.spared, left.Own...)
}

func hasAny(set *sync.Map, ids ...[16]byte) bool {
	return slices.ContainsFunc(ids, func(id [16]byte) bool {
		_, has := set.Load(id)
		return has
	})
}

// FollowDrops reads new drops until ctx ends, for each rebuild whose earlier consumer is not retired.
func (r *Deployment) FollowDrops(ctx context.Context) {
	isOpen := func(c *Consumer) bool {
		of := c.Lineage.Load()
		return of != nil && len(of.Earlier) > 0 && of.Until.IsZero()
	}
	for slices.ContainsFunc(r.Consumers, isOpen) && deadline.Sleep(ctx, servicestate.BusyEvery) {
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		for _, one := range r.Consumers {
			if isOpen(one) {
				_ = one.readDrops(asking, r.Apart, one.Lineage.Load()) // the consumers report an outage
			}
		}
		cancel()
	}
}

// readAllDrops reads the drops for each rebuild in a state, before that is obeyed.
func (r *Deployment) readAllDrops(ctx context.Context, st *roles.Store, state servicestate.Lifecycle) (err error) {
	for _, one := range r.Consumers {
		isResumed := one.Gate.IsClosed() && state.Paused[one.Name].IsZero()
		if one.Lineage.Load() == nil || isResumed {
			err = errors.Join(err, one.readDrops(ctx, st, state.LineageOf(one.Name)))
		}
	}
	return err
}

// readDrops leaves out what has gone with the retirement of a consumer during the rebuild: those are the messages that the rebuild takes over.
func (c *Consumer) readDrops(ctx context.Context, st *roles.Store, of *rebuild.Lineage) error {
	if of == nil || st.Auditing == nil {
		return nil
	}
	d := &c.drops
	d.reading.Lock()
	defer d.reading.Unlock()
	for _, name := range of.Earlier {
		entries, err := trailSince(ctx, st.Auditing, name, d.newest[name])
		if err != nil {
			return servicestate.UnlessUnprepared(err)
		}
		if len(entries) == 0 {
			continue
		}
		earlier, err := servicestate.ContractOf(ctx, st.Lifecycle, name) // a retirement saves it before it drops
		if err != nil {
			return err
		}
		isRetiredMeanwhile := c.outset != nil && !earlier.Retired.Before(c.outset.Decided)
		if err := d.spareLetters(ctx, st, name, entries); err != nil {
			return servicestate.UnlessUnprepared(err)
		}
		for _, one := range entries {
			if !isRetiredMeanwhile || one.At.Before(earlier.Retired) {
				d.enter(one)
			} else {
				d.spared.Store(one.Letter, true)
			}
		}
		if d.newest == nil {
			d.newest = make(map[string]time.Time)
		}
		d.newest[name] = entries[len(entries)-1].At
	}
	return nil
}

// spareLetters notes the letters that are left of the claims which the entries newly drop.
func (d *drops) spareLetters(ctx context.Context, st *roles.Store, consumer string, entries []store.TrailEntry) error {
	claims := make(map[dedup.ClaimID]bool)
	for _, one := range entries {
		if one.Verb == store.VerbDrop && !one.ClaimID.IsZero() && !hasAny(&d.ids, one.ClaimID) {
			claims[one.ClaimID] = true
		}
	}
	for which := (store.LetterQuery{Consumer: consumer}); len(claims) > 0 && st.LetterLister != nil; {
		page, err := st.LetterLister.ListLetters(ctx, which, trailPage)
		for _, one := range page {
			if claims[one.ClaimID] {
				d.spared.Store(one.ID, true)
			}
		}
		if err != nil || len(page) < trailPage {
			return err
		}
		which.Before, which.BeforeID = page[trailPage-1].LastAt, page[trailPage-1].ID
	}
	return nil
}

func (d *drops) enter(one store.TrailEntry) {
	id := [16]byte(one.ClaimID)
	if one.ClaimID.IsZero() {
		id = one.Letter
	}
	switch one.Verb {
	case store.VerbReveal:
	case store.VerbDrop:
		d.ids.Store(id, true)
		d.spared.Delete(one.Letter)
	default: // it may run again, as after a redrive
		d.ids.Delete(id)
	}
}

// trailSince returns the entries about a consumer's letters and claims, oldest first. It begins a minute early, since an entry is dated
// before it commits.
func trailSince(ctx context.Context, from store.Auditing, consumer string, since time.Time) (all []store.TrailEntry, err error) {
	isOld := func(one store.TrailEntry) bool { return one.At.Before(since.Add(-time.Minute)) }
	for _, about := range []store.Subject{store.AboutLetter, store.AboutClaim} {
		for which := (store.TrailQuery{About: about, Consumer: consumer}); ; {
			page, err := from.Trail(ctx, which, trailPage)
			if err != nil {
				return nil, err
			}
			if all = append(all, page...); len(page) < trailPage || isOld(page[trailPage-1]) {
				break
			}
			which.Before, which.BeforeID = page[trailPage-1].At, page[trailPage-1].ID
		}
	}
	all = slices.DeleteFunc(all, isOld)
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b store.TrailEntry) int { return a.At.Compare(b.At) })
	return all, nil
}
