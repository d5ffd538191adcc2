package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// A restore loses records, and the calls that they had. An intent that began before the consumer was distrusted may have
// had later generations with other keys, and its provider may have forgotten them all. So it waits for an operator.

// restoreDoubt is what a leased delivery knows about a restore.
type restoreDoubt struct {
	// before is the record that it has taken over, or nil.
	before *store.HeldRecord
	// restored is the reason for which it must not run.
	restored string
	// cleared ends the reason of a failed run, if an operator has released the intent since. Its retry needs no second release.
	cleared string
}

// youngAge is less than any restore takes.
const youngAge = 10 * time.Second

// withOrigin passes the age of a delivery on to the sagas, calls and messages that its handler starts.
func (c *Core) withOrigin(ctx context.Context, d *delivery) context.Context {
	state := c.restores.Known()
	if at := c.causedAt(ctx, d, state); !at.IsZero() && (state.Open || state.Doubts(at)) {
		return restore.PassOn(ctx, at)
	}
	if at := d.earliest(); !at.IsZero() {
		return restore.WithOrigin(ctx, at)
	}
	return ctx
}

// causedAt returns the earliest time at which a delivery's first cause may have come into being. It is zero if the store was never restored.
//
// Only NATS and Kafka keep a message's timestamp in a replay. Elsewhere its sender sends it again, and it then looks new.
func (c *Core) causedAt(ctx context.Context, d *delivery, state whole.State) time.Time {
	if state.Until.IsZero() {
		return time.Time{}
	}
	skew := min(ClockSkew, c.config.Retention/2)
	stamped, shown := time.Now(), []time.Time{restore.Origin(ctx), d.key.At}
	if due := d.due(); !d.stamp.IsZero() {
		stamped = d.stamp
	} else if due != nil {
		stamped = due.At
	}
	arrived := stamped
	if !d.stamp.IsZero() {
		arrived = stamped.Add(-skew)
	}
	if !d.isCall() { // ctx may have the origin of another message of its batch
		shown[0] = restore.DateOf(d.message.Metadata)
		if first := headers.ParseCopy(d.message.Metadata[headers.Redrive]).First; !first.IsZero() && first.Before(arrived) {
			arrived = first
		}
	}
	if !d.stamp.IsZero() && (d.isCall() || d.source == headers.NATS || d.source == headers.Kafka) {
		shown = append(shown, arrived)
	}
	if shown = slices.DeleteFunc(shown, time.Time.IsZero); len(shown) == 0 {
		shown = append(shown, state.Ageless(stamped))
	}
	return slices.MinFunc(append(shown, arrived), time.Time.Compare)
}

// readRestores lets withOrigin know the last restore. If that fails, the delivery's messages have no origin, and the relay dates them.
func (c *Core) readRestores(ctx context.Context) { _, _ = c.restores.Held(ctx, c.roles) }

// awaitsReplay reports whether a retry is from the backup, and may depend on what is still to be replayed. Later ones are part of the replay.
func (c *Core) awaitsReplay(due store.Due) bool {
	state, _ := c.restores.Held(context.Background(), c.roles) // in an outage the delivery fails too
	return state.Open && state.Doubts(due.At)
}

// earliest returns when the intent of a message may have begun, or zero if it is young or has no timestamp.
func (d *delivery) earliest() time.Time {
	if d.stamp.IsZero() || time.Since(d.stamp) < youngAge {
		return time.Time{}
	}
	return d.stamp.Add(-ClockSkew)
}

// withOldestOrigin is withOrigin for a whole batch, whose handler may start a saga for any of its messages.
func (c *Core) withOldestOrigin(ctx context.Context, all []*delivery) context.Context {
	oldest := ctx
	for _, d := range all {
		own := c.withOrigin(ctx, d)
		if at, least := restore.Origin(own), restore.Origin(oldest); !at.IsZero() && (least.IsZero() || at.Before(least)) {
			oldest = own
		}
	}
	return oldest
}

// withLastingKey gives the command of a saga the provider keys that it had before its instance was lost. A lenient consumer does
// so only if the saga asks for it, since the commands of two databases might get equal keys.
func (l *Leased) withLastingKey(ctx context.Context, e *leasedDelivery) (context.Context, error) {
	if e.isCall() || e.message.Metadata[headers.SagaBegan] == "" || e.message.Metadata[headers.SagaRetention] == "" {
		return ctx, nil
	}
	if e.message.Metadata[headers.SagaLasting] == "" {
		if is, err := l.isLenient(ctx); is || err != nil {
			return ctx, err
		}
	}
	instance, began := e.message.Metadata[headers.SagaInstance], e.message.Metadata[headers.SagaBegan]
	id := strings.Replace(e.key.ID, dedup.JoinParts(instance, began), dedup.JoinParts(instance, headers.Timeless(began)), 1)
	retention, _ := time.ParseDuration(e.message.Metadata[headers.SagaRetention]) // zero gives no lasting keys
	return restore.WithLastingID(ctx, e.key, id, retention), nil
}

// mayHaveRun reports whether the intent of a lease may have had runs that the store has swept or lost.
func (l *Leased) mayHaveRun(ctx context.Context, e *leasedDelivery, o *owned) (bool, error) {
	state, err := l.restores.Read(ctx, l.roles)
	if err != nil {
		return false, err
	}
	old := state.Doubts(l.causedAt(ctx, e.delivery, state))
	forgotten, err := l.forgottenBefore(ctx, o)
	if err != nil || l.roles.Distrusting == nil || !forgotten && !old && l.hasCutoff(e.delivery) {
		return forgotten, err
	}
	read := func(ctx context.Context) (time.Time, error) { return l.roles.Distrusting.Distrusted(ctx, l.identity) }
	until := o.lease.Cutoffs.Distrusted
	if !forgotten {
		until, err = l.distrustCache.Read(ctx, read)
	} else if !o.lease.Cutoffs.Read {
		until, err = read(ctx)
	}
	until = restore.Later(until, state.Until)
	distrusted := old || forgotten && l.before(e.stamp, until) || !forgotten && !until.IsZero() && e.beganBefore(ctx, o, until)
	if err != nil {
		return forgotten, err
	}
	if !distrusted { // a call keeps its time, while a redrive renews that of a message
		return forgotten && (!e.isCall() || !e.wasReleased(ErrExpired.Error(), " (released after its retention)")), nil
	}
	reason, cleared := parked.Restored(until), " (released after the restore of "+until.UTC().Format(time.RFC3339Nano)+")"
	if e.wasReleased(reason, cleared) {
		return false, nil
	}
	if e.restored = reason; e.outlives(ctx, l.config.Retention) {
		e.restored += parked.Swept
	}
	return true, nil
}

// lostCallsOf asks the store only for a record that an operator has repeated.
func (l *Leased) lostCallsOf(ctx context.Context, e *leasedDelivery, o *owned) (lost lostCalls, err error) {
	if !e.repeats {
		return lost, nil
	}
	state, err := l.restores.Read(ctx, l.roles)
	if err != nil || state.Until.IsZero() {
		return lost, err
	}
	made, err := l.store.Calls(ctx, o.lease.ClaimID)
	caused := l.causedAt(ctx, e.delivery, state)
	lost.repeated = !mayHaveEffect(made, o.lease.Generation) && (len(made) == 0 || state.Doubts(caused))
	if lost.mayExist, lost.since = lost.repeated || state.Doubts(caused), state.From; caused.Before(lost.since) { // in case the backup is older than it shows
		lost.since = caused
	}
	return lost, err
}

// outlives reports whether an intent is known to be older than a retention.
func (e *leasedDelivery) outlives(ctx context.Context, retention time.Duration) bool {
	known := []time.Time{e.stamp, e.key.At, restore.Origin(ctx)}
	if !e.isCall() {
		known = append(known, restore.DateOf(e.message.Metadata))
	}
	return slices.ContainsFunc(known, func(at time.Time) bool { return !at.IsZero() && time.Since(at) > retention-min(ClockSkew, retention/2) })
}

// wasReleased reports whether an operator has released the intent since it was parked for the reason, and then sets e.cleared.
func (e *leasedDelivery) wasReleased(reason, cleared string) bool {
	was := e.before
	released := was != nil && (was.Record.Released && strings.TrimSuffix(was.Reason, parked.Swept) == reason || strings.HasSuffix(was.Reason, cleared))
	if released {
		e.cleared = cleared
	}
	return released
}

// beganBefore reports whether an intent without a broker's timestamp is known to be older than until.
func (e *leasedDelivery) beganBefore(ctx context.Context, o *owned, until time.Time) bool {
	known := []time.Time{o.since.Add(-o.lease.Age), restore.Origin(ctx), e.key.At}
	if e.verdict == dedup.FailedBefore && e.before != nil {
		known = append(known, e.before.Record.CompletedAt)
	}
	return slices.ContainsFunc(known, func(at time.Time) bool { return !at.IsZero() && at.Before(until) })
}

// distrustsFinding reports whether a reconciler may have looked for the wrong reference. Each generation has its own, as has
// each start of a saga.
func (l *Leased) distrustsFinding(e *leasedDelivery, found Finding) bool {
	several := !e.isCall() || e.relied || l.config.RetryFailure || l.config.Expired == dedup.NewGeneration
	return e.restored != "" && several && found.verb != store.ResolveCompleted
}

var errKeyKnown = errors.New("the reconciler has found nothing, but the provider knows the key from a call with other parameters, as after a restore")

// hasMismatch reports whether a provider has said that it knows a key of the current generation from a call that is not on record.
func (p Pending) hasMismatch() bool {
	return slices.ContainsFunc(callsOf(p.Calls, p.Generation), func(one store.MadeCall) bool { return one.Known == provider.Mismatch && one.Times == 1 })
}
