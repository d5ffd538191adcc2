package jobs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// A lease that was written while the store's clock was ahead ends far in the future. If its process has died, it would
// block all runs until then. A live process extends a shortened lease like any other.

// leaseSlack exceeds what a store adds to a lease for the skew of clocks.
const leaseSlack = time.Minute

// shortenLeases cuts the leases that are longer than any process of the job asks for. It first waits until a new
// process, whose Lease may be longer, has had the time to report that.
func (w *watch) shortenLeases(ctx context.Context, records []store.RecordState) error {
	longest := w.config.Lease
	tooLong := func(one store.RecordState) bool { return one.Record.LockedUntil.Sub(one.Now) > longest+leaseSlack }
	if !slices.ContainsFunc(records, tooLong) {
		w.doubted = time.Time{}
		return nil
	}
	if w.doubted.IsZero() {
		w.doubted = time.Now()
	}
	if time.Since(w.doubted) < w.pace.report {
		return nil
	}
	w.doubted = time.Time{}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	reports, err := w.ownReports(ctx)
	if err != nil {
		return err
	}
	for _, one := range reports {
		longest = max(longest, one.Settings.Lease)
	}
	for _, one := range records {
		if !tooLong(one) {
			continue
		}
		lease := store.RecordLease{ClaimID: one.ClaimID, Consumer: one.Consumer, LockVersion: one.Record.LockVersion}
		if err := w.store.Extend(ctx, lease, longest); err != nil && !errors.Is(err, dedup.ErrLeaseLost) {
			return err
		}
	}
	return nil
}
