package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/store"
)

// A compensation may overtake the action that it undoes. Running it would release stock that was never
// reserved; skipping it would leave the later action in effect. So it first claims the action's key.

// Forestall takes the claim of key in the transaction of ctx, and reports whether its intent has had no effect.
// consumer.Consumer.Forestall describes it.
func (c *Transactional) Forestall(ctx context.Context, key dedup.Key) (bool, error) {
	d := c.newDelivery(Input{Key: key})
	if err := c.admit(ctx, d); err != nil {
		return false, fmt.Errorf("consumer %s: forestall: %w", c.config.Name, err)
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

func (c *Core) notForestalled(d *delivery, err error) error {
	return fmt.Errorf("consumer %s: forestall: claim %s: %w", c.config.Name, d.claim.ID, err)
}

// forestalled reports whether Forestall wrote a failed record. No policy may rerun its intent, and its
// message is not dead-lettered.
func forestalled(held *store.HeldRecord) bool { return held.Reason == store.Forestalled }

// Forestall records the intent of key as failed unless it may have had an effect, and reports whether it has.
// consumer.Leased.Forestall describes it.
func (l *Leased) Forestall(ctx context.Context, key dedup.Key) (bool, error) {
	e := l.newLeasedDelivery(Input{Key: key})
	never, err := l.forestall(ctx, e, l.sealNew)
	open := !never && e.verdict != dedup.Replay && e.verdict != dedup.Expired && (err == nil || errors.Is(err, ErrBusy))
	if open && address.IsActionKey(key) {
		if _, err := l.forestall(ctx, l.newLeasedDelivery(Input{Key: noteOfUndoing(key)}), l.seal); err != nil {
			return false, err
		}
	}
	return never, err
}

// noteOfUndoing returns the key of a record which says that a command's compensation has come while its outcome was open. The
// command's own record can't be written then, and it may be released and taken again before the compensation returns.
func noteOfUndoing(command dedup.Key) dedup.Key {
	return dedup.Key{Scope: command.Scope, ID: dedup.JoinParts(command.ID, "undoing has come")}
}

// noteHeldUndoing leaves that note for a compensation that a restore holds, since an operator may release its command first.
func (l *Leased) noteHeldUndoing(ctx context.Context, e *leasedDelivery) error {
	if e.restored == "" || e.isCall() || l.service.Receiver == letter.AnswersItself || !address.UndoesCommand(e.message.Metadata) {
		return nil
	}
	to, err := address.From(e.message.Metadata)
	if err != nil {
		return nil //nolint:nilerr // its handler reports that
	}
	_, err = l.forestall(ctx, l.newLeasedDelivery(Input{Key: noteOfUndoing(to.Action().Key())}), l.seal)
	return err
}

// isUndone reports whether a delivery is a command that has such a note, and no call that may have had an effect.
func (l *Leased) isUndone(ctx context.Context, e *leasedDelivery, o *owned) (bool, error) {
	if e.created || e.isCall() || !address.IsCommand(e.message.Metadata) || !address.IsActionKey(e.key) {
		return false, nil
	}
	note := l.newDelivery(Input{Key: noteOfUndoing(e.key)})
	if err := l.admit(ctx, note); err != nil {
		return false, err
	}
	if held, err := l.store.Find(ctx, note.claim.ID, ""); held == nil || err != nil {
		return false, err
	}
	made, err := l.store.Calls(ctx, e.claim.ID)
	return err == nil && !mayHaveEffect(made, o.lease.Generation), err
}

// endUndone ends such a delivery as its compensation would have.
func (l *Leased) endUndone(ctx context.Context, e *leasedDelivery, o *owned) Outcome {
	if _, err := l.seal(ctx, e, o); err != nil {
		return l.unavailable(ctx, e, l.classOf(err), err)
	}
	e.verdict = dedup.FailedBefore
	return l.ack(ctx, e.delivery, ackForestalled, e.event(EventDuplicate))
}

// forestall is Forestall for a delivery of the key. sealFree ends a record that it could take at once.
func (l *Leased) forestall(ctx context.Context, e *leasedDelivery, sealFree func(context.Context, *leasedDelivery, *owned) (bool, error)) (bool, error) {
	e.relied, e.forestalls = true, true
	if err := l.admit(ctx, e.delivery); err != nil {
		return false, fmt.Errorf("consumer %s: forestall: %w", l.config.Name, err)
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
		return sealFree(ctx, e, o)
	case e.verdict == dedup.Busy:
		return false, l.notForestalled(e.delivery, dedup.NotNow(l.busyError(e, held)))
	}
	if e.verdict != dedup.FailedBefore || held.Record.Failure == dedup.ClassIndeterminate || forestalled(held) {
		return e.verdict == dedup.FailedBefore && forestalled(held), nil
	}
	return l.sealFailed(ctx, e, held)
}

// sealNew prevents an intent that has no effect on record, unless a restore may have lost one.
func (l *Leased) sealNew(ctx context.Context, e *leasedDelivery, o *owned) (bool, error) {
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
func (l *Leased) sealFailed(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (bool, error) {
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
func (l *Leased) seal(ctx context.Context, e *leasedDelivery, o *owned) (bool, error) {
	err := l.settle(ctx, o, store.Ending{Class: dedup.ClassPermanent, Reason: store.Forestalled}, nil)
	if err == nil {
		return true, nil
	}
	return false, l.leaveUnsealed(ctx, e, o, err)
}

func (l *Leased) leaveUnsealed(ctx context.Context, e *leasedDelivery, o *owned, err error) error {
	released := l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not be forestalled"})
	return l.notForestalled(e.delivery, errors.Join(err, released))
}
