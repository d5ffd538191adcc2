package rules

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Erased stands in for a text that was erased.
const Erased = "erased"

// IsState reports whether a record's reason is no error, but state that consumers read. Package consumer has the last.
func IsState(reason string) bool {
	return reason == store.Forestalled || reason == store.Repeated || reason == "handed over: it had no effect, and another handler is to run it"
}

// IsRun reports whether a scope may be that of a job's run, from which the job reads the run's time.
func IsRun(scope string) bool {
	_, err := time.Parse(time.RFC3339, scope)
	return err == nil
}

// ErasedKey returns a record's key after an erasure that has found the person in it: as if it had been withheld. Consumers
// know the record in that form too, and the next run of its intent puts the key back for reconcilers.
func ErasedKey(key dedup.Key) dedup.Key {
	withhold := !IsRun(key.Scope) && !(store.Unresolved{Key: key}).Withheld()
	key.Scope, key.ID = store.RecordClaim{Key: key, WithholdKey: withhold}.KeptKey()
	return key
}

// IsDoubtful reports whether the record may have had an effect that no run has booked.
func (r *Record) IsDoubtful(now time.Time) bool {
	return r.Unresolved(now, 0) || r.Status == dedup.Processing && r.Released && r.Reason == store.Repeated
}

// Stays returns why the record can't be erased now, apart from its saga. A released one can: it has had no effect, and no
// retry may ever come.
func (r *Record) Stays(now time.Time) store.Stay {
	switch {
	case r.IsDoubtful(now):
		return store.StaysUnresolved
	case r.Status == dedup.Processing && !r.Released:
		return store.StaysRunning
	}
	return ""
}

// Erase leaves the claim ID, fingerprint, status and code, by which a duplicate is answered.
func (r *Record) Erase(key bool) {
	if key {
		r.Key = ErasedKey(r.Key)
	}
	if r.Reason != "" && !IsState(r.Reason) {
		r.Reason = Erased
	}
	why := r.Answer.Omitted
	if r.Answer.Header != nil || r.Answer.Body != nil {
		why = store.OmittedByPolicy
	}
	r.OmitAnswer(why)
}
