package engine

import (
	"context"
	"crypto/subtle"
	"errors"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// claim takes the record, or takes it over if permitted. If it gets no lease, held is the existing record
// and e.verdict the decision on it.
func (l *Leased) claim(ctx context.Context, e *leasedDelivery) (o *owned, held *store.HeldRecord, err error) {
	if err := l.findBare(ctx, e); err != nil {
		return nil, nil, err
	}
	if held, err := l.observedRecord(ctx, e); held != nil || err != nil {
		return nil, held, err
	}
	claim := l.recordClaim(e)
	claim.Saga, claim.AsksCutoffs = store.SagaOf(ctx), l.hasCutoff(e.delivery)
	o = &owned{since: time.Now(), of: e.delivery, holder: e.holder}
	err = l.askStore(ctx, func(ctx context.Context) (err error) {
		if err := l.releaseOwed(ctx, claim.ID); err != nil {
			return err
		}
		o.lease, held, err = l.store.Take(ctx, claim)
		e.unanswered = err != nil && !errors.Is(err, store.ErrFlooded)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	e.verdict, e.turn = dedup.Proceed, store.Turn{}
	if held == nil {
		e.created = o.lease.LockVersion == 1
		if o.lease.LockVersion > 1 { // it was taken over before, and the answer to that was lost
			e.verdict = e.tried
		}
		return o, nil, nil
	}
	if held.Record.Status == "" { // there is none
		e.takeTurn(held.Turn)
		return nil, held, nil
	}
	if l.foreign(e, held) {
		return nil, held, ErrForeignKey
	}
	if e.relied || l.keepsRecords() {
		held.Record.ExpiresAt = time.Time{}
	}
	e.verdict = l.decide(ctx, e.delivery, standingOf(held), held.Now)
	l.doubtNamesake(e, held)
	claim.Holder, o.holder = e.holder, e.holder
	e.repeats = e.verdict == dedup.Retry && held.Reason == store.Repeated
	if e.unbooked = ""; parked.IsUnbooked(held.Reason) {
		e.unbooked = held.Reason
	}
	if e.superseded, err = l.isSuperseded(ctx, e, held); err != nil {
		return nil, nil, err
	}
	take, err := l.howToTake(ctx, e, held)
	if take == nil || err != nil || !l.mayTakeNow(ctx, e, held) || !e.mayCall(ctx) {
		return nil, held, err
	}
	e.tried, e.before, o.since = e.verdict, held, time.Now()
	err = l.askStore(ctx, func(ctx context.Context) (err error) {
		o.lease, err = take(ctx, claim, held.Record.LockVersion)
		return err
	})
	switch {
	case errors.Is(err, dedup.ErrLeaseLost), errors.Is(err, dedup.ErrLeaseLive):
		e.verdict = dedup.Busy // another was faster
		return nil, held, nil
	case err != nil:
		e.unanswered = true
		return nil, nil, err
	}
	return o, held, nil
}

// isSuperseded reports whether a later version was applied while an effect of this one may exist.
func (l *Leased) isSuperseded(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (bool, error) {
	switch {
	case !held.Turn.Stale, e.claim.Entity == [16]byte{}, e.forestalls:
		return false, nil
	case e.verdict == dedup.Recover, e.repeats:
		return true, nil
	case e.verdict == dedup.Retry && held.Record.Status == dedup.Processing:
		return l.mayHaveCalled(ctx, e, held)
	}
	return false, nil
}

// mayTakeNow reports whether it is the turn of a delivery that may take a record over. If not, it sets the verdict.
func (l *Leased) mayTakeNow(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) bool {
	turn := held.Turn
	turn.Stale = turn.Stale && e.verdict != dedup.Recover && !e.repeats && !e.superseded // an unknown outcome must be found out
	if e.takeTurn(turn); turn != (store.Turn{}) {
		return false
	}
	if e.verdict == dedup.Recover && l.awaitsSuspectLock(ctx, e, held) {
		e.verdict = dedup.Busy
		return false
	}
	return true
}

// deferBehind ends a delivery that is behind deferred messages of its key.
func (l *Leased) deferBehind(ctx context.Context, e *leasedDelivery) Outcome {
	state, unread := l.restores.Read(ctx, l.roles)
	if forgotten, err := l.forgotten(ctx, e.delivery); forgotten || err != nil || unread != nil || state.Open || l.before(e.stamp, state.Until) {
		return l.Core.deferBehind(ctx, e.delivery, e.stamp)
	}
	return l.Core.deferBehind(ctx, e.delivery, time.Time{})
}

// recordClaim builds the store's claim for e.
func (l *Leased) recordClaim(e *leasedDelivery) store.RecordClaim {
	claim := store.RecordClaim{Claim: e.claim, Key: e.key, Holder: e.holder, WithholdKey: l.config.WithholdKeys, Lease: e.withinCall(l.config.Lease)}
	claim.IdleTimeout = e.withinCall(claim.IdleTimeout)
	claim.At = time.Time{} // it orders claims of the transactional path
	switch {
	case e.key.Scope == dedup.Global:
	case l.config.NewKeys == 0 && e.isCall() && !e.relied:
		claim.NewKeys = DefaultNewKeys
	default:
		claim.NewKeys = max(l.config.NewKeys, 0)
	}
	return claim
}

// claimGrace is ample time for an in-flight claim to finish.
const claimGrace = time.Second

// askStore calls claim, which may outlive ctx by claimGrace, as when a client disconnects. A record that is
// taken without this process learning of it looks as if its handler had run.
func (l *Leased) askStore(ctx context.Context, claim func(ctx context.Context) error) error {
	asking, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		deadline.Sleep(asking, claimGrace)
		cancel()
	})()
	return l.ask(asking, claim)
}

// foreign reports whether the key belongs to a scope other than the caller's.
func (l *Leased) foreign(e *leasedDelivery, held *store.HeldRecord) bool {
	if !l.config.OwnerBound {
		return false
	}
	scope, _ := l.recordClaim(e).KeptKey()
	return subtle.ConstantTimeCompare([]byte(scope), []byte(held.Scope))|subtle.ConstantTimeCompare([]byte(erasedScope(e.key)), []byte(held.Scope)) == 0
}

// erasedScope is the scope of a key's record after an erasure, which withholds it.
func erasedScope(key dedup.Key) string {
	scope, _ := store.RecordClaim{Key: key, WithholdKey: true}.KeptKey()
	return scope
}

// taking takes over a held record if its lock version still equals seen.
type taking func(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error)

// howToTake returns the function that takes over a held record, or nil if that is not permitted.
func (l *Leased) howToTake(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (taking, error) {
	switch {
	case e.repeats && e.forestalls:
		return nil, nil
	case e.verdict == dedup.Retry && isHandedOver(held):
		return l.store.Renew, nil
	case e.verdict == dedup.Retry && e.heldByOther && !l.identity.Shadow:
		return l.howToTakeOver(ctx, e, held)
	case e.verdict == dedup.Retry && !e.forestalls && parked.IsFinal(held.Reason):
		return l.howToTakeReleased(ctx, e, held)
	case e.verdict == dedup.Retry:
		return l.store.Reclaim, nil
	case l.identity.Shadow, e.forestalls:
		return nil, nil
	case e.verdict == dedup.Recover:
		return l.store.Reclaim, nil
	case e.rereads(held):
		return nil, nil
	case e.verdict == dedup.Expired && l.config.Expired == dedup.NewGeneration:
		return l.store.Renew, nil
	case e.relied || e.verdict != dedup.FailedBefore || !l.config.RetryFailure:
		return nil, nil
	case held.Record.Failure == dedup.ClassIndeterminate || forestalled(held):
		return nil, nil
	}
	// New keys would repeat any effect that the failed run had.
	if called, err := l.mayHaveCalled(ctx, e, held); called || err != nil {
		return nil, err
	}
	return l.store.Renew, nil
}

// mayHaveCalled reports whether a provider call of the record's generation may have had an effect.
func (l *Leased) mayHaveCalled(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (bool, error) {
	made, err := l.store.Calls(ctx, e.claim.ID)
	return mayHaveEffect(made, held.Record.Generation), err
}

// howToTakeReleased is for a record that an operator has released after an error that its provider repeats. Only a new key gets another
// answer, and that takes a new generation. But then a call that has succeeded would be made again.
func (l *Leased) howToTakeReleased(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (taking, error) {
	made, err := l.store.Calls(ctx, e.claim.ID)
	if mayHaveEffect(made, held.Record.Generation) || len(callsOf(made, held.Record.Generation)) == 0 {
		return l.store.Reclaim, err
	}
	return l.takingAnew(e), err
}
