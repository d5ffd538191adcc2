package engine

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// One lease at a time may call for an entity, or an older version could reach the provider last. The entity names that lease as its
// caller. The name needs no heartbeat and no removal, since it counts only while that lease does.

var errEntityBusy = fmt.Errorf("%w: a call for another version of its entity is under way", ErrBusy)

// giveBackIfEntityBusy ends a delivery whose entity has another caller, or has had a later version since the claim.
func (l *Leased) giveBackIfEntityBusy(ctx context.Context, e *leasedDelivery, o *owned) (_ Outcome, ended bool) {
	if o == nil || e.claim.Entity == [16]byte{} || e.superseded {
		return Outcome{}, false
	}
	isCaller := false
	err := l.ask(ctx, func(ctx context.Context) (err error) {
		isCaller, err = l.becomeCaller(ctx, e.claim, o.lease)
		return err
	})
	if isCaller {
		return Outcome{}, false
	}
	released := l.release(ctx, o, store.Release{
		Repeatable: e.verdict != dedup.Recover && !e.repeats, Reason: cmp.Or(e.unbooked, "waited for its entity before the handler began"),
	})
	if err != nil {
		return l.unavailable(ctx, e, l.classOf(err), errors.Join(err, released)), true
	}
	return l.retryLater(ctx, e.delivery, e.event(EventBusy), errors.Join(errEntityBusy, released)), true
}

func (l *Leased) becomeCaller(ctx context.Context, claim store.Claim, lease store.RecordLease) (bool, error) {
	own := fmt.Sprintf("%x %d", lease.ClaimID[:], lease.LockVersion)
	for former := ""; ; {
		caller, turn, err := l.roles.Versioned.SwapCaller(ctx, claim, former, own)
		if err != nil || caller == own {
			return err == nil && !turn.Stale, err
		}
		if calls, err := l.isLeased(ctx, caller); calls || err != nil {
			return false, err
		}
		former = caller
	}
}

// isLeased reports whether the lease that a caller names still holds its record.
func (l *Leased) isLeased(ctx context.Context, caller string) (bool, error) {
	var id dedup.ClaimID
	claim, lockVersion, _ := strings.Cut(caller, " ")
	if _, err := hex.Decode(id[:], []byte(claim)); err != nil {
		return false, fmt.Errorf("read the caller of an entity: %w", err)
	}
	held, err := l.store.Find(ctx, id, "")
	return held != nil && held.Silent && held.Record.LockedUntil.After(held.Now) && strconv.FormatInt(held.Record.LockVersion, 10) == lockVersion, err
}
