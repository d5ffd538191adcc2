//go:build ignore

package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// A compensation may overtake the action that it undoes. Running it would release stock that was never
// reserved; skipping it would leave the later action in effect. So it first claims the action's key.

// Forestall prevents c from ever running the intent of key, unless it has already taken effect. Call it in
// the compensating handler, on the consumer of the original action. It takes that consumer's claim in the
// handler's transaction:
//
//	never, err := reserving.Forestall(msg.Context(), key)
//	if err != nil || never {
//		return err // nothing was reserved, and nothing will be
//	}
//	// take the reservation back
//
// It returns true if there is no effect. Once the transaction commits there will be none: the intent's message is
// acked as a duplicate. It returns false if the intent has taken effect, or if another message has forestalled it
// before: the claim looks the same, so give all compensations of one intent the same key. While c's handler is running it returns
// [ErrBusy]; return that from your handler to get a redelivery without counting an attempt.
//
// The result is valid only while c keeps its claims; see [Config].Retention. If the intent may be older,
// call [Consumer.MayHaveForgotten] after a true result: the effect may exist although its claim is gone.
//
// key must equal the key that c derives from the intent's message, including its stable time, and both
// consumers must use the same store. In observe mode Forestall claims nothing and returns false.
func (c *Consumer) Forestall(ctx context.Context, key dedup.Key) (bool, error) {
	d := c.newDelivery(nil)
	if err := c.identify(d, key); err != nil {
		return false, fmt.Errorf("consumer %s: forestall: key: %w", c.config.Name, err)
	}
	if c.identity.Shadow {
		return false, nil
	}
	held, err := c.store.ClaimAlso(ctx, d.claim)
	switch {
	case err != nil:
		return false, c.notForestalled(d, err)
	case held == nil:
		return true, nil
	case !held.Record.Status.Terminal():
		return false, c.notForestalled(d, dedup.NotNow(ErrBusy))
	}
	return held.Record.Status == dedup.Failed, nil
}

func (c *core) notForestalled(d *delivery, err error) error {
	return fmt.Errorf("consumer %s: forestall: claim %s: %w", c.config.Name, d.claim.ID, err)
}

// forestalled reports whether Forestall wrote a failed record. No policy may rerun its intent, and its
// message is not dead-lettered.
func forestalled(held *store.HeldRecord) bool { return held.Reason == store.Forestalled }

// ErrObserves is returned by [Leased.Forestall] in observe mode, which can't prevent an effect.
var ErrObserves = errors.New("consumer only observes: it can't forestall anything")

// Forestall prevents l from ever running the intent of key, unless it may already have taken effect. It
// needs no transaction and commits immediately.
//
// It returns true if there is no effect and never will be: the record is FAILED, and a later message of the
// intent is acked. It returns false, and leaves the record unchanged, if the intent has taken effect or its
// outcome is unknown. To distinguish these cases, call [Leased.Perform] with the original action: it
// returns the stored answer or follows the [Recovery], which Forestall never does. An intent that has failed or was released counts
// as having no effect even if some of its provider calls have succeeded; the error of Perform names those.
//
// Errors: [ErrBusy] and [store.ErrFlooded], marked by [dedup.NotNow] and with the time to wait in [dedup.DelayOf];
// [ErrForeignKey]; [ErrObserves]; store errors. The call is safe to retry after any of them.
func (l *Leased) Forestall(ctx context.Context, key dedup.Key) (bool, error) {
	e := l.newEffort(nil)
	e.relied, e.forestalls = true, true
	if err := l.identify(e.delivery, key); err != nil {
		return false, fmt.Errorf("consumer %s: forestall: key: %w", l.config.Name, err)
	}
	e.holder = e.claim.ID // lets the next Forestall finish the work of one that crashed
	if l.identity.Shadow {
		return false, l.notForestalled(e.delivery, ErrObserves)
	}
	retries := retries{left: l.config.StoreRetries}
	o, held, err := l.claim(ctx, e)
	for err != nil && l.classOf(err) == dedup.ClassInfrastructure && retries.again(ctx) {
		o, held, err = l.claim(ctx, e) // it may have been taken, and the answer lost
	}
	switch {
	case errors.Is(err, store.ErrFlooded):
		return false, l.notForestalled(e.delivery, dedup.NotNow(dedup.RetryAfter(err, time.Minute)))
	case err != nil:
		return false, l.notForestalled(e.delivery, err)
	case o != nil:
		return l.sealNew(ctx, e, o)
	case e.verdict == dedup.Busy:
		return false, l.notForestalled(e.delivery, dedup.NotNow(l.busyError(e, held)))
	}
	if e.verdict != dedup.FailedBefore || held.Record.Failure == dedup.ClassIndeterminate || forestalled(held) {
		return e.verdict == dedup.FailedBefore && forestalled(held), nil
	}
	return l.sealFailed(ctx, e, held)
}

// sealNew prevents an intent that has no effect on record, unless a restore may have lost one.
func (l *Leased) sealNew(ctx context.Context, e *effort, o *owned) (bool, error) {
	lost, err := l.mayHaveRun(ctx, e, o)
	if err == nil && !lost {
		return l.seal(ctx, e, o)
	}
	if err == nil {
		err = l.settle(ctx, o, store.Ending{Class: dedup.ClassIndeterminate, Reason: e.restored}, nil)
	}
	if err != nil {
		return false, l.leaveUnsealed(ctx, e, o, err)
	}
	return false, nil
}

// sealFailed prevents a failed intent from running again if its dead letter is redriven.
func (l *Leased) sealFailed(ctx context.Context, e *effort, held *store.HeldRecord) (bool, error) {
	lease, err := l.store.Renew(ctx, l.recordClaim(e), held.Record.LockVersion)
	if errors.Is(err, dedup.ErrLeaseLost) {
		err = dedup.NotNow(ErrBusy) // another was faster
	}
	if err != nil {
		return false, l.notForestalled(e.delivery, err)
	}
	return l.seal(ctx, e, &owned{lease: lease, since: time.Now(), of: e.delivery})
}

// seal records an intent as failed without running it.
func (l *Leased) seal(ctx context.Context, e *effort, o *owned) (bool, error) {
	err := l.settle(ctx, o, store.Ending{Class: dedup.ClassPermanent, Reason: store.Forestalled}, nil)
	if err == nil {
		return true, nil
	}
	return false, l.leaveUnsealed(ctx, e, o, err)
}

func (l *Leased) leaveUnsealed(ctx context.Context, e *effort, o *owned, err error) error {
	released := l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not be forestalled"})
	return l.notForestalled(e.delivery, errors.Join(err, released))
}
