//go:build ignore

package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
	"weak"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/parked"
	"github.com/oncebox/oncebox/store"
)

// A leased consumer may serve several handlers, and a message of one must not pass for a duplicate of another's. The
// second handler may turn up at any time, so without Config.Fingerprint every claim records its handler, in one of
// two forms:
//
//   - A [mark], which has no type if the message has none. It matches any fingerprint that is set later.
//   - The [nameFingerprint] of the handler, for a message without a type where there may be several handlers. Release
//     1f313ed stores and expects this form once it knows of several, and would take a mark for a reused key.

// recipient is the router's handler that has received a message.
type recipient struct {
	name string
	at   *routercheck.Place
	// several means that the consumer may be on another handler of this process too.
	several bool
	// heldByOther means that the claim was last found to have a fingerprint that is not this handler's.
	heldByOther bool
	// tag tells it from its namesakes. It is zero if the handler is not recorded.
	tag tag
}

// renameAdvice is the way out for a handler that has met the claim of another.
const renameAdvice = "nothing, if the handler was renamed or shares its intents on purpose; otherwise give each handler a consumer with its own Name"

// staysWithOther reports whether a record of another handler makes the delivery's key a reused one. An unfinished record
// does so only if its handler is known to be there to finish it; see below.
func (c *core) staysWithOther(d *delivery, held dedup.Record) bool {
	return d.to.several && (held.Status.Terminal() || d.isOfAny(held.Fingerprint, c.places.Names()...))
}

// tag is a digest of a wrapped function's name and its topic, which tells apart functions with one handler name. It ends the
// holder of a record, since other releases would take a longer fingerprint for a reused key.
type tag [2]byte

// tagOf returns the tag of a function that has received a message of a topic, and notes its place.
func (l *Leased) tagOf(at *routercheck.Place, function, topic string) tag {
	sum := digest("oncebox function 1", function, topic)
	own := tag{sum[0] | 1, sum[1]}
	if first, _ := l.tags.LoadOrStore(own, weak.Make(at)); first != weak.Make(at) {
		l.tags.Store(own, nil) // it is that of several
	}
	return own
}

func tagIn(holder *[16]byte) *tag { return (*tag)(holder[len(holder)-len(tag{}):]) }

// isOwnTag reports whether a record is known to have been taken last by the delivery's own function.
func (l *Leased) isOwnTag(e *effort, held *store.HeldRecord) bool {
	sole, _ := l.tags.Load(e.to.tag)
	return sole != nil && *tagIn(&held.Holder) == e.to.tag
}

// doubtNamesake changes the verdict on a record that may be of another function with the same handler name.
func (l *Leased) doubtNamesake(e *effort, held *store.HeldRecord) {
	switch {
	case !l.recordsHandler(e.delivery) || !l.places.AnyNamesakes() || l.isOwnTag(e, held):
	case e.verdict == dedup.Replay:
		e.verdict = dedup.KeyReused
	case e.verdict == dedup.Recover:
		e.to.heldByOther = true
		*tagIn(&e.holder) = tag{} // taking the record to park it must not make it its own
	}
}

// recordsHandler reports whether the handler's name stands in for the delivery's fingerprint.
func (c *core) recordsHandler(d *delivery) bool {
	return d.to.name != "" && c.config.Fingerprint == nil
}

// handlerFingerprint returns the fingerprint that records the handler of a message without a type.
func (c *core) handlerFingerprint(d *delivery) (dedup.Fingerprint, error) {
	if d.to.several || d.to.at == c.places.Late() { // such handlers are found one by one, also by other processes
		return nameFingerprint("handler", d.to.name)
	}
	return newUntypedMark(d.key, d.to.name).fingerprint()
}

// isOfOwnHandler reports whether a claim's fingerprint records the delivery's handler, or one that has the same wrapped
// function.
func (d *delivery) isOfOwnHandler(held dedup.Fingerprint) bool {
	if d.to.name == "" {
		return false
	}
	theirs, _ := markOf(held)
	// The mark of an event in a group is made before its key gets the type.
	return theirs.hasHandler() && theirs.handler == d.kind.mark.handler || d.isOfAny(held, d.to.name) || d.isOfAny(held, d.to.at.Names()...)
}

// isOfAny reports whether a claim's fingerprint records one of the named handlers.
func (d *delivery) isOfAny(held dedup.Fingerprint, names ...string) bool {
	theirs, _ := markOf(held)
	return slices.ContainsFunc(names, func(name string) bool {
		if theirs.hasHandler() {
			return theirs.handler == newUntypedMark(d.key, name).handler
		}
		return isOfName(held, "handler", name)
	})
}

// An unfinished record may name a handler other than the delivery's. That one was renamed, or it runs elsewhere and
// calls another provider; nothing shows which. So the intent is parked if it may have had an effect, and taken over
// otherwise.
//
// Invariant: a handler never runs on a record that names another, which would take the run for its own and repeat it.
// Only a new generation stores a new fingerprint, so a takeover ends the old one first.

var errOtherHandler = fmt.Errorf("%w: a handler of another name, or with a Fingerprint, has begun it, so this one must not repeat it", ErrUnresolved)

func isHandedOver(held *store.HeldRecord) bool {
	return held.Record.Status == dedup.Failed && held.Reason == parked.HandedOver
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
	if err := l.settle(ctx, o, store.Ending{Class: dedup.ClassPermanent, Reason: parked.HandedOver}, nil); err != nil {
		return errors.Join(err, l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not be handed over"}))
	}
	l.logFault(ctx, slog.LevelWarn, "handler takes over an intent that another handler has tried without effect", "claim", claim.ID.String(),
		"next", renameAdvice)
	return nil
}
