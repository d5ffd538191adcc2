package rules

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// Record is an intent of the leased path. It follows the transitions of [dedup.Record]. After an error of one of its
// methods it must not be saved.
type Record struct {
	dedup.Record
	ID       dedup.ClaimID
	Consumer store.Consumer
	// Key is the key as it is kept; see [store.RecordClaim.KeptKey].
	Key dedup.Key
	// Holder is the latest owner, if it identified itself.
	Holder [16]byte
	// CreatedAt is when the first generation began, and BeganAt this one.
	CreatedAt, BeganAt time.Time
	// Saga is the instance on whose behalf it was taken.
	Saga     dedup.ClaimID
	Attempts int
	// Ended means that the owner has said how its run ended.
	Ended  bool
	Reason string
	Answer store.Answer
	// AnswerEnd is when the answer expires; zero if it lasts as long as the record.
	AnswerEnd time.Time
}

// NewRecord returns the record of a claim that is taken for the first time.
func NewRecord(claim store.RecordClaim, now time.Time) (Record, error) {
	begun, err := dedup.Begin(claim.Fingerprint, now, claim.Lease)
	r := Record{Record: begun, ID: claim.ID, Consumer: claim.Consumer, Saga: claim.Saga, CreatedAt: now, BeganAt: now}
	r.handTo(claim)
	return r, err
}

// handTo also restores a key that an erasure has withheld, since a reconciler may need it after this run.
func (r *Record) handTo(claim store.RecordClaim) {
	r.Ended, r.Holder = false, claim.Holder
	r.Key.Scope, r.Key.ID = claim.KeptKey()
}

// TakeAgain gives a new lease to an owner whose reply was lost. It reports false for any other claim.
func (r *Record) TakeAgain(claim store.RecordClaim, now time.Time) bool {
	if claim.Holder == [16]byte{} || r.Holder != claim.Holder || r.Status != dedup.Processing || r.Ended {
		return false
	}
	r.LockedUntil = now.Add(claim.Lease)
	return true
}

// TakeOver is [store.Records.Reclaim].
func (r *Record) TakeOver(claim store.RecordClaim, seen int64, now time.Time) (err error) {
	if !r.Ended {
		r.Attempts++
	}
	r.Record, err = r.Reclaim(seen, now, claim.Lease)
	r.handTo(claim)
	return err
}

// NextGeneration is [store.Records.Renew].
func (r *Record) NextGeneration(claim store.RecordClaim, seen int64, now time.Time) error {
	next, err := r.Renew(claim.Fingerprint, now, claim.Lease)
	if err != nil || r.LockVersion != seen {
		return dedup.ErrLeaseLost
	}
	r.begin(next, now)
	r.handTo(claim)
	return nil
}

// Replace takes the record for a unit of [store.Answering]. It returns [store.ErrConflict] unless the record is still over.
func (r *Record) Replace(claim store.RecordClaim, over dedup.Record, now time.Time) error {
	take := r.TakeOver
	if over.Status.Terminal() {
		take = r.NextGeneration
	}
	if take(claim, over.LockVersion, now) != nil {
		return store.ErrConflict
	}
	return nil
}

// InFlight is what [store.Answering] says of a key that another unit holds.
func InFlight() *store.HeldRecord {
	return &store.HeldRecord{Held: store.Held{Record: dedup.InFlight()}}
}

// IsKeyless reports whether a unit of [store.Answering] is to store no record.
func IsKeyless(claim store.RecordClaim) bool { return claim.Key == dedup.Key{} }

func (r *Record) begin(next dedup.Record, now time.Time) {
	attempts := 0
	if r.Reason == parked.HandedOver {
		attempts = r.Attempts
	}
	*r = Record{Record: next, ID: r.ID, Consumer: r.Consumer, Key: r.Key, Holder: r.Holder, Saga: r.Saga, CreatedAt: r.CreatedAt, BeganAt: now, Attempts: attempts}
}

// Reissue opens the next generation of a terminal record, and releases it for the next delivery. It leaves others alone.
func (r *Record) Reissue(now time.Time) error {
	if !r.Status.Terminal() {
		return nil
	}
	next, err := r.Renew(r.Fingerprint, now, time.Second)
	if err == nil {
		next, err = next.Release(next.LockVersion, now, true)
	}
	r.begin(next, now)
	r.Ended = true
	return err
}

// token is the fencing token of a lease. That of another holder is void: its record is gone, and this one has counted
// from 1 again.
func (r *Record) token(lease store.RecordLease) int64 {
	if lease.Holder != [16]byte{} && lease.Holder != r.Holder {
		return 0
	}
	return lease.LockVersion
}

// CheckOwner returns [dedup.ErrLeaseLost] unless the lease owns the record.
func (r *Record) CheckOwner(lease store.RecordLease) error {
	_, err := r.Extend(r.token(lease), time.Time{}, time.Second)
	return err
}

// Prolong is [store.Records.Extend].
func (r *Record) Prolong(lease store.RecordLease, length time.Duration, now time.Time) (err error) {
	r.Record, err = r.Extend(r.token(lease), now, length)
	return err
}

// EndRun is [store.Records.ReleaseRecord].
func (r *Record) EndRun(lease store.RecordLease, ended store.Release, now time.Time) (err error) {
	r.Record, err = r.Release(r.token(lease), now, ended.Repeatable)
	r.Ended, r.Reason = true, Cut(ended.Reason)
	if ended.Counted {
		r.Attempts++
	}
	return err
}

// Settle is the record's part of [store.Records.SettleRecord].
func (r *Record) Settle(lease store.RecordLease, ending store.Ending, now time.Time) (err error) {
	if ending.Class == "" {
		r.Record, err = r.Complete(r.token(lease), now, lease.Consumer.Retention)
	} else {
		r.Record, err = r.Fail(r.token(lease), ending.Class, now, lease.Consumer.Retention)
	}
	r.Reason, r.Answer, r.AnswerEnd = Cut(ending.Reason), copyAnswer(ending.Answer), time.Time{}
	if ending.AnswerKept > 0 {
		r.AnswerEnd = now.Add(ending.AnswerKept)
	}
	if err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	return nil
}

// UnlessStale returns the write of an ending, which first compares its version. *applied must be set by then.
func UnlessStale(ending store.Ending, applied *int64, write func(context.Context) error) func(context.Context) error {
	if write == nil || ending.Entity == [16]byte{} || ending.Class != "" {
		return write
	}
	return func(ctx context.Context) error {
		if *applied > ending.Version {
			return store.ErrStale
		}
		return write(ctx)
	}
}

// Raises reports whether an ending applies its version.
func Raises(ending store.Ending) bool {
	return ending.Entity != [16]byte{} && (ending.Class == "" || ending.Class == dedup.ClassIndeterminate)
}

// Decide is the record's part of [store.Resolver.Resolve]. After [store.ResolveReopened] its calls are to be dismissed.
func (r *Record) Decide(asked store.Resolution, now time.Time) (err error) {
	r.Ended, r.Answer, r.AnswerEnd = true, copyAnswer(asked.Answer), time.Time{}
	if r.Reason == store.Repeated {
		r.Reason = ""
	}
	switch asked.Verb {
	case store.ResolveCompleted:
		r.Record, err = r.Resolve(asked.Seen, "", now, asked.Retention)
	case store.ResolveFailed:
		r.Record, err = r.Resolve(asked.Seen, dedup.ClassPermanent, now, asked.Retention)
	case store.ResolveReopened:
		r.Record, err = r.Reopen(asked.Seen, now)
		r.Answer, r.Attempts, r.BeganAt = store.Answer{}, 0, now
	case store.ResolveRepeated:
		r.Record, err = r.Reopen(asked.Seen, now)
		r.Answer, r.Attempts, r.Reason = store.Answer{}, 0, store.Repeated
	}
	if err != nil {
		return fmt.Errorf("resolve record: %w", err)
	}
	return nil
}

// Lease returns the lease of the claim that has just taken the record.
func (r *Record) Lease(claim store.RecordClaim, now time.Time) store.RecordLease {
	return store.RecordLease{
		ClaimID: r.ID, Consumer: claim.Consumer, LockVersion: r.LockVersion, Holder: r.Holder, Generation: r.Generation,
		Attempts: r.Attempts, Age: now.Sub(r.BeganAt), IdleTimeout: claim.IdleTimeout,
	}
}

// Held returns the record as other callers see it.
func (r *Record) Held(now time.Time) *store.HeldRecord {
	answer := copyAnswer(r.Answer)
	if !r.AnswerEnd.IsZero() && !r.AnswerEnd.After(now) && answer.Omitted == "" {
		answer = store.Answer{Code: answer.Code, Omitted: store.OmittedAge}
	}
	return &store.HeldRecord{
		Held:  store.Held{Record: r.Record, Now: now},
		Scope: r.Key.Scope, Attempts: r.Attempts, Reason: r.Reason, Answer: answer,
		Holder: r.Holder, Silent: r.Status == dedup.Processing && !r.Ended,
	}
}

// State returns the record as operators see it.
func (r *Record) State(calls Calls, now time.Time) store.RecordState {
	state := store.RecordState{
		ClaimID: r.ID, Consumer: r.Consumer, CreatedAt: r.CreatedAt, Now: now,
		Record: r.Record, Attempts: r.Attempts, Reason: r.Reason, Saga: r.Saga, Calls: calls.Listed(r),
	}
	state.Record.Fingerprint = dedup.Fingerprint{}
	return state
}

// AsUnresolved returns the record as reconcilers see it.
func (r *Record) AsUnresolved(calls Calls, now time.Time) store.Unresolved {
	return store.Unresolved{HeldRecord: *r.Held(now), ClaimID: r.ID, Key: r.Key, Calls: calls.Listed(r)}
}

// stuckAfter is the default limit of attempts, which parks a message. Calls have none, and a client that keeps retrying renews the lease each time.
const stuckAfter = 10

// CountIn adds the record to the counts of its consumer.
func (r *Record) CountIn(state *store.ConsumerState, now time.Time) {
	switch {
	case r.Failure == dedup.ClassIndeterminate:
		state.Unresolved++
	case r.Status == dedup.Processing && !r.Released:
		if !r.Ended {
			state.Processing++
		}
		if !r.LockedUntil.After(now.Add(-time.Minute)) || r.Ended && r.Attempts > stuckAfter {
			state.Stuck++
		}
	}
}

// IsOver reports whether the sweeper may delete the record, unless a letter, a deferred message or a saga needs it. until
// is its consumer's cutoff.
func (r *Record) IsOver(until time.Time, tombstones time.Duration, now time.Time) bool {
	if r.Status == dedup.Processing {
		return (r.Released && r.Reason != store.Repeated || r.Consumer.Shadow) && r.LockedUntil.Before(until)
	}
	return (r.Consumer.Shadow || r.Failure != dedup.ClassIndeterminate) && !r.ExpiresAt.After(now.Add(-tombstones)) && r.CompletedAt.Before(until)
}

// AnswerUntil returns when the sweeper deletes the answer's header and body; zero if there are none.
func (r *Record) AnswerUntil() time.Time {
	if !r.Status.Terminal() || r.Answer.Body == nil && r.Answer.Header == nil {
		return time.Time{}
	}
	return Earliest(r.AnswerEnd, r.ExpiresAt)
}

// OmitAnswer leaves only the answer's code.
func (r *Record) OmitAnswer(why store.Omission) {
	r.Answer = store.Answer{Code: r.Answer.Code, Omitted: why}
}

// copyAnswer returns a deep copy without the omitted parts.
func copyAnswer(answer store.Answer) store.Answer {
	answer.Digest = bytes.Clone(answer.Digest)
	if answer.Omitted != "" {
		answer.Header, answer.Body, answer.Sealed = nil, nil, false
		return answer
	}
	answer.Body = bytes.Clone(answer.Body)
	answer.Header = maps.Clone(answer.Header)
	for name, values := range answer.Header {
		answer.Header[name] = slices.Clone(values)
	}
	return answer
}

// CheckUnresolved checks the arguments of [store.Resolver.Unresolved].
func CheckUnresolved(grace time.Duration, skip, limit int) error {
	if grace < 0 || skip < 0 {
		return fmt.Errorf("list unresolved records: grace, skip: %v, %d: one is negative", grace, skip)
	}
	return CheckLimit("list unresolved records", limit)
}

// Encrypted returns an answer as a store with keys keeps it. One that its consumer has encrypted stays as it is.
func Encrypted(keys seal.AEAD, claim dedup.ClaimID, answer store.Answer) (_ store.Answer, err error) {
	if seal.Encrypts(keys) && !answer.Sealed && answer.Omitted == "" && len(answer.Header)+len(answer.Body) > 0 {
		answer.Body, err = seal.Answer(keys, claim, answer.Header, answer.Body)
		answer.Header, answer.Sealed = nil, true
	}
	return answer, err
}

// Decrypted is the inverse of [Encrypted]. If the store lacks the key, the answer's consumer may have it.
func Decrypted(keys seal.AEAD, claim dedup.ClaimID, answer store.Answer) store.Answer {
	if !answer.Sealed {
		return answer
	}
	if header, body, err := seal.OpenAnswer(keys, claim, answer.Body); err == nil {
		answer.Header, answer.Body, answer.Sealed = header, body, false
	}
	return answer
}
