package consumer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// An unfinished record may name a handler other than the delivery's. That one was renamed, or it runs elsewhere and
// calls another provider; nothing shows which. So the intent is parked if it may have had an effect, and taken over
// otherwise.
//
// Invariant: a handler never runs on a record that names another, which would take the run for its own and repeat it.
// Only a new generation stores a new fingerprint, so a takeover ends the old one first.

var errOtherHandler = fmt.Errorf("%w: a handler of another name, or with a Fingerprint, has begun it, so this one must not repeat it", ErrUnresolved)

// handedOver is the reason of a generation that a takeover has ended.
const handedOver = "handed over: it had no effect, and another handler is to run it"

func isHandedOver(held *store.HeldRecord) bool {
	return held.Record.Status == dedup.Failed && held.Reason == handedOver
}

// standingOf returns the record to decide on. One whose takeover is unfinished counts as released.
func standingOf(held *store.HeldRecord) dedup.Record {
	if isHandedOver(held) {
		return dedup.Record{Status: dedup.Processing, Released: true, Fingerprint: held.Record.Fingerprint}
	}
	return held.Record
}

// howToTakeOver is howToTake for a released record of another handler.
func (l *Leased) howToTakeOver(ctx context.Context, e *effort, held *store.HeldRecord) (taking, error) {
	called, err := l.mayHaveCalled(ctx, e, held)
	if err != nil {
		return nil, err
	}
	if called || e.repeats {
		e.verdict, e.repeats = dedup.Recover, false // follow parks it
		return l.store.Reclaim, nil
	}
	return func(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
		if err := l.handOver(ctx, e, claim, seen); err != nil {
			return store.RecordLease{}, err
		}
		ended, err := l.store.Find(ctx, claim.ID, "")
		if err != nil {
			return store.RecordLease{}, err
		}
		if ended == nil || !isHandedOver(ended) {
			return store.RecordLease{}, dedup.ErrLeaseLost
		}
		return l.store.Renew(ctx, claim, ended.Record.LockVersion)
	}, nil
}

// handOver ends the generation of a released record.
func (l *Leased) handOver(ctx context.Context, e *effort, claim store.RecordClaim, seen int64) (err error) {
	_, _ = rand.Read(claim.Holder[:]) // after a lost answer, Take must not give the effort this lease to run on
	o := &owned{since: time.Now(), of: e.delivery}
	if o.lease, err = l.store.Reclaim(ctx, claim, seen); err != nil {
		return err
	}
	if err := l.settle(ctx, o, store.Ending{Class: dedup.ClassPermanent, Reason: handedOver}, nil); err != nil {
		return errors.Join(err, l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not be handed over"}))
	}
	l.logFault(ctx, slog.LevelWarn, "handler takes over an intent that another handler has tried without effect", "claim", claim.ID.String(),
		"next", renameAdvice)
	return nil
}
