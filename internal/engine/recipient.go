package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// A leased consumer may serve several handlers, and a message of one must not pass for a duplicate of another's. The
// second handler may turn up at any time, so without Config.Fingerprint every claim records its handler, in one of
// two forms:
//
//   - A [typedFingerprint], which has no type if the message has none, and no content under NoFingerprint.
//   - The [nameFingerprint] of the handler, under NoFingerprint, for a message without a type where there may be several
//     handlers. Records have this form since v0.2.0.

// Recipient is the router's handler that has received a message of a leased consumer. The zero value stands for none.
type Recipient struct {
	// Name is the handler's name in the router.
	Name string
	// Several means that the consumer may be on another handler of this process too.
	Several bool
	// PerMessage means that the handler is wrapped anew for each message, as by package cqrs.
	PerMessage bool
	// Tag tells the handler from its namesakes. It is zero if the handler is not recorded.
	Tag Tag
	// Handlers is asked only if a record is found.
	Handlers Handlers
}

// Handlers is what a process knows about the handlers that one consumer is on, as one wrapped function sees them.
type Handlers interface {
	// OwnNames returns the names of the handlers that have this function.
	OwnNames() []string
	// AllNames returns the names of all running handlers.
	AllNames() []string
	// AnyNamesakes reports whether two functions have had messages under one handler name.
	AnyNamesakes() bool
	// IsUnique reports whether exactly one function has the tag.
	IsUnique(tag Tag) bool
}

// renameAdvice is the way out for a handler that has met the claim of another.
const renameAdvice = "nothing, if the handler was renamed or shares its intents on purpose; otherwise give each handler a consumer with its own Name"

// staysWithOther reports whether a record of another handler makes the delivery's key a reused one. An unfinished record
// does so only if its handler is known to be there to finish it; see below.
func (d *delivery) staysWithOther(held dedup.Record) bool {
	return d.to.Several && (held.Status.Terminal() || d.isOfAny(held.Fingerprint, d.to.Handlers.AllNames()...))
}

// Tag is a digest of a wrapped function's name and its topic, which tells apart functions with one handler name. It ends the
// holder of a record, since other releases would take a longer fingerprint for a reused key.
type Tag [2]byte

// TagOf returns the tag of a function, by its Go name, for the messages of a topic.
func TagOf(function, topic string) Tag {
	sum := digest("oncebox function 1", function, topic)
	return Tag{sum[0] | 1, sum[1]}
}

func tagIn(holder *[16]byte) *Tag { return (*Tag)(holder[len(holder)-len(Tag{}):]) }

// isOwnTag reports whether a record is known to have been taken last by the delivery's own function.
func (e *leasedDelivery) isOwnTag(held *store.HeldRecord) bool {
	return e.to.Handlers.IsUnique(e.to.Tag) && *tagIn(&held.Holder) == e.to.Tag
}

// doubtNamesake changes the verdict on a record that may be of another function with the same handler name.
func (l *Leased) doubtNamesake(e *leasedDelivery, held *store.HeldRecord) {
	switch {
	case !l.recordsHandler(e.delivery) || !e.to.Handlers.AnyNamesakes() || e.isOwnTag(held):
	case e.verdict == dedup.Replay:
		e.verdict = dedup.KeyReused
	case e.verdict == dedup.Recover:
		e.heldByOther = true
		*tagIn(&e.holder) = Tag{} // taking the record to park it must not make it its own
	}
}

// recordsHandler reports whether the handler's name is a part of the delivery's fingerprint.
func (c *Core) recordsHandler(d *delivery) bool {
	return d.to.Name != "" && !c.config.HasFingerprint
}

// handlerFingerprint returns the fingerprint that records the handler of a message without a type.
func (d *delivery) handlerFingerprint() (dedup.Fingerprint, error) {
	if (d.to.Several || d.to.PerMessage) && !d.id.Fingerprint.Declared() { // such handlers are found one by one, also by other processes
		return nameFingerprint("handler", d.to.Name)
	}
	parts := newHandlerFingerprint(d.key, d.to.Name)
	parts.content = contentOf(d.id.Fingerprint)
	return parts.fingerprint()
}

// isOfOwnHandler reports whether a claim's fingerprint records the delivery's handler, or one that has the same wrapped
// function.
func (d *delivery) isOfOwnHandler(held dedup.Fingerprint) bool {
	if d.to.Name == "" {
		return false
	}
	theirs, _ := splitFingerprint(held)
	// The fingerprint of an event in a group is made before its key gets the type.
	return theirs.hasHandler() && theirs.handler == d.kind.parts.handler || d.isOfAny(held, d.to.Name) || d.isOfAny(held, d.to.Handlers.OwnNames()...)
}

// isOfAny reports whether a claim's fingerprint records one of the named handlers.
func (d *delivery) isOfAny(held dedup.Fingerprint, names ...string) bool {
	theirs, _ := splitFingerprint(held)
	return slices.ContainsFunc(names, func(name string) bool {
		if theirs.hasHandler() {
			return theirs.handler == newHandlerFingerprint(d.key, name).handler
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
func (l *Leased) howToTakeOver(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (taking, error) {
	called, err := l.mayHaveCalled(ctx, e, held)
	if err != nil {
		return nil, err
	}
	if called || e.repeats {
		e.verdict, e.repeats = dedup.Recover, false // follow parks it
		return l.store.Reclaim, nil
	}
	return l.takingAnew(e), nil
}

// takingAnew ends the generation of a released record without effect, and opens the next.
func (l *Leased) takingAnew(e *leasedDelivery) taking {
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
	}
}

// handOver ends the generation of a released record.
func (l *Leased) handOver(ctx context.Context, e *leasedDelivery, claim store.RecordClaim, seen int64) (err error) {
	_, _ = rand.Read(claim.Holder[:]) // after a lost answer, Take must not give the delivery this lease to run on
	o := &owned{since: time.Now(), of: e.delivery}
	if o.lease, err = l.store.Reclaim(ctx, claim, seen); err != nil {
		return err
	}
	if err := l.settle(ctx, o, store.Ending{Class: dedup.ClassPermanent, Reason: parked.HandedOver}, nil); err != nil {
		return errors.Join(err, l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not be handed over"}))
	}
	if e.heldByOther {
		l.LogFault(ctx, slog.LevelWarn, "handler takes over an intent that another handler has tried without effect", "claim", claim.ID.String(),
			"next", renameAdvice)
	}
	return nil
}
