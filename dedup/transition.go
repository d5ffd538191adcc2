package dedup

import (
	"errors"
	"fmt"
	"time"
)

// ErrLeaseLost means that the writer is no longer the owner, and nothing was written. For a record, the lease was
// reclaimed or the record is already terminal, and the writer must drop its result. For an outbox bucket, another
// relay has taken over.
var ErrLeaseLost = errors.New("lease lost: another has taken over, or it is finished")

// ErrLeaseLive means that a record can't be reclaimed because its lease has not run out.
var ErrLeaseLive = errors.New("lease live: its owner may still be running")

// Begin returns the first record of a leased claim: PROCESSING, generation 1, owned with
// fencing token 1 until now plus lease.
func Begin(fp Fingerprint, now time.Time, lease time.Duration) (Record, error) {
	if err := positive("lease", lease); err != nil {
		return Record{}, err
	}
	return Record{
		Status: Processing, Fingerprint: fp, Generation: 1, LockVersion: 1, LockedUntil: now.Add(lease),
	}, nil
}

// Extend moves the end of the lease to now plus lease. It fails with [ErrLeaseLost]
// unless token owns the record. A lease that has run out but was not reclaimed may still
// be extended by its owner.
func (r Record) Extend(token int64, now time.Time, lease time.Duration) (Record, error) {
	if err := positive("lease", lease); err != nil {
		return r, err
	}
	if err := r.owned(token); err != nil {
		return r, err
	}
	r.LockedUntil = now.Add(lease)
	return r, nil
}

// Reclaim takes over a lease that has run out, by compare-and-swap on seen, the lock
// version that the caller read. The new owner's fencing token is the returned record's
// LockVersion.
func (r Record) Reclaim(seen int64, now time.Time, lease time.Duration) (Record, error) {
	if err := positive("lease", lease); err != nil {
		return r, err
	}
	if err := r.owned(seen); err != nil {
		return r, err
	}
	if r.LockedUntil.After(now) {
		return r, ErrLeaseLive
	}
	r.LockVersion++
	r.LockedUntil, r.Released = now.Add(lease), false
	return r, nil
}

// Complete makes the record COMPLETED at now, to be kept for retention from then.
func (r Record) Complete(token int64, now time.Time, retention time.Duration) (Record, error) {
	return r.settle(token, Completed, "", now, retention)
}

// Fail makes the record FAILED at now with a final class, to be kept for retention.
func (r Record) Fail(token int64, class Class, now time.Time, retention time.Duration) (Record, error) {
	if !class.Final() {
		return r, fmt.Errorf("fail: class %q is not final", class)
	}
	return r.settle(token, Failed, class, now, retention)
}

// Release ends the lease at now, so that another delivery may reclaim it immediately. If repeatable, that delivery
// may run the handler again; otherwise it must determine the outcome first.
func (r Record) Release(token int64, now time.Time, repeatable bool) (Record, error) {
	if err := r.owned(token); err != nil {
		return r, err
	}
	r.LockVersion++ // a late heartbeat must not revive the lease
	r.LockedUntil, r.Released = now, repeatable
	return r, nil
}

// Renew opens the next generation of a terminal record, owned until now plus lease. The caller must check that a
// recorded definitive failure or the [ExpiredPolicy] permits it. The fencing token keeps increasing across
// generations.
func (r Record) Renew(fp Fingerprint, now time.Time, lease time.Duration) (Record, error) {
	if err := positive("lease", lease); err != nil {
		return r, err
	}
	if !r.Status.Terminal() {
		return r, fmt.Errorf("renew: status %s is not terminal", r.Status)
	}
	if r.Failure == ClassIndeterminate {
		return r, errors.New("renew: the outcome is unknown; resolve the record first")
	}
	return Record{
		Status: Processing, Fingerprint: fp, Generation: r.Generation + 1,
		LockVersion: r.LockVersion + 1, LockedUntil: now.Add(lease),
	}, nil
}

// Unresolved reports whether the outcome is unknown at now: the owner has been silent for
// grace beyond its lease, or the record is FAILED as indeterminate.
func (r Record) Unresolved(now time.Time, grace time.Duration) bool {
	if r.Status == Processing {
		return !r.Released && !r.LockedUntil.Add(grace).After(now)
	}
	return r.Status == Failed && r.Failure == ClassIndeterminate
}

// Reopen lets the next delivery run an unresolved record. It increments the lock version to fence the former owner.
func (r Record) Reopen(seen int64, now time.Time) (Record, error) {
	if err := r.resolvable(seen, now); err != nil {
		return r, err
	}
	return Record{
		Status: Processing, Fingerprint: r.Fingerprint, Generation: r.Generation,
		LockVersion: r.LockVersion + 1, LockedUntil: now, Released: true,
	}, nil
}

// Resolve makes an unresolved record terminal: COMPLETED when class is empty, else FAILED.
func (r Record) Resolve(seen int64, class Class, now time.Time, retention time.Duration) (Record, error) {
	if err := r.resolvable(seen, now); err != nil {
		return r, err
	}
	to := Completed
	if class != "" {
		to = Failed
	}
	r.Status, r.LockVersion = Processing, r.LockVersion+1
	return r.settle(r.LockVersion, to, class, now, retention)
}

func (r Record) resolvable(seen int64, now time.Time) error {
	if r.LockVersion != seen || !r.Unresolved(now, 0) {
		return ErrLeaseLost
	}
	return nil
}

func (r Record) settle(token int64, to Status, class Class, now time.Time, retention time.Duration) (Record, error) {
	if err := positive("retention", retention); err != nil {
		return r, err
	}
	if err := r.owned(token); err != nil {
		return r, err
	}
	r.Status, r.Failure = to, class
	r.LockedUntil, r.Released = time.Time{}, false
	r.CompletedAt, r.ExpiresAt = now, now.Add(retention)
	return r, nil
}

// owned is the fence that every owner write passes.
func (r Record) owned(token int64) error {
	if r.Status != Processing || r.LockVersion != token {
		return ErrLeaseLost
	}
	return nil
}

func positive(field string, d time.Duration) error {
	if d <= 0 {
		return fmt.Errorf("%s: %v is not positive", field, d)
	}
	return nil
}
