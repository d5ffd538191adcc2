package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// A redrive publishes a copy of a dead letter to its topic, where every reader gets it. The others have had the
// original: they have handled it, or have a letter of their own. Their claims may be swept by now, so they must not
// take the copy for a new message.

// isRedriven reports whether a message must be delivered alone, where isForeignRedrive sees it.
func (m *Message) isRedriven() bool { return m.Metadata[headers.Redrive] != "" }

// isRedrivenAfter reports whether a delivery has a copy that was made after a time.
func (d *delivery) isRedrivenAfter(at time.Time) bool {
	return !d.isCall() && d.message.isRedriven() && headers.ParseCopy(d.message.Metadata[headers.Redrive]).At.After(at)
}

// isForeignRedrive reports whether a message is a copy for another consumer, which this one must not handle.
//
// Invariant: it declines only what is certain to be the copy itself. A handler may have passed the header on to its
// own events, which have no other way to their consumers.
func (c *Core) isForeignRedrive(d *delivery) bool {
	message := d.message
	if !message.isRedriven() || c.identity.Shadow || message.InsideAddressee {
		return false
	}
	sent := headers.ParseCopy(message.Metadata[headers.Redrive])
	return sent.Consumer != "" && sent.Consumer != c.config.Name && (sent.ID == "" || sent.ID == headers.Digest(message.ID)) && d.cameThrough(sent.Topic)
}

// cameThrough reports whether a message was published to a topic. A subscription may name a stream, a pattern or a
// queue instead, so what its subscriber says of the delivery comes first. Without a router, topics don't exist.
func (d *delivery) cameThrough(topic string) bool {
	switch metadata := d.message.Metadata; {
	case d.source == headers.NATS && metadata["nats_subject"] != "":
		return metadata["nats_subject"] == topic
	case d.source == headers.Kafka && metadata["kafka_topic"] != "":
		return metadata["kafka_topic"] == topic
	case d.source == headers.AMQP && (metadata["amqp_routing_key"] == topic || metadata["amqp_exchange"] == topic):
		return true
	}
	return d.message.Topic == topic || d.message.Topic == ""
}

// skipForeignRedrive acks such a copy as a duplicate. A consumer that may be its addressee under a new name keeps it as a
// dead letter instead, since no other would run it. That is one which has no claim for it, if the addressee does not turn up.
func (c *Core) skipForeignRedrive(ctx context.Context, d *delivery) Outcome {
	sent := headers.ParseCopy(d.message.Metadata[headers.Redrive])
	var fate copyFate
	asking, cancel := c.bounded(ctx)
	defer cancel()
	unclaimed, err := c.isUnclaimed(asking, d)
	if unclaimed && err == nil {
		fate, err = c.fateOf(asking, d, sent)
	}
	switch {
	case err != nil && !errors.Is(err, store.ErrNoRights) && !errors.Is(err, store.ErrNoTables):
		return c.retryAfterOutage(ctx, d, err)
	case fate == awaited:
		return c.retryLater(ctx, d, d.event(EventBusy), Waits(errNoAddresseeYet, addresseePause))
	case fate == orphaned:
		return c.quarantine(ctx, d, dedup.ClassPermanent, fmt.Errorf(parked.Foreign+"%s, which has been silent since this one began: "+
			"if this is that consumer's new name, redrive this letter; if not, drop it", sent.Consumer))
	case fate == untaken:
		return c.quarantine(ctx, d, dedup.ClassPermanent, fmt.Errorf(parked.Foreign+"%s, which has not come for it: "+
			"if this is that consumer's new name, redrive this letter; if not, drop it", sent.Consumer))
	}
	d.verdict = dedup.Replay
	return c.ack(ctx, d, ackForeignRedrive, d.event(EventDuplicate))
}

// copyFate is what becomes of a copy at its addressee.
type copyFate int

const (
	taken    copyFate = iota // or it is of another store
	awaited                  // the addressee may still report
	untaken                  // it has not reported since the redrive
	orphaned                 // it has fallen silent when this consumer began
)

var errNoAddresseeYet = errors.New("it was redriven for another consumer, which has not come for it yet")

// An addressee reports with its copy. Others wait addresseeWithin for that.
const addresseeWithin, addresseePause = 30 * time.Second, time.Second

// rollout is how long a consumer's former name may still run beside its new one.
const rollout = time.Hour

// longSilence spans several reports of a consumer that gets messages.
const longSilence = 5 * time.Minute

// fateOf tells by the store's clock.
func (c *Core) fateOf(ctx context.Context, d *delivery, sent headers.Copy) (copyFate, error) {
	if c.roles.Watched == nil || sent.First.IsZero() {
		return taken, nil
	}
	all, err := c.roles.Watched.Overview(ctx)
	stateOf := func(name string) (store.ConsumerState, bool) {
		for _, one := range all.Consumers {
			if one.Name == name && !one.Shadow {
				return one, true
			}
		}
		return store.ConsumerState{Since: sent.At}, false
	}
	own, _ := stateOf(c.config.Name)
	former, known := stateOf(sent.Consumer)
	published := restore.Later(sent.At, d.stamp) // the outbox may be behind
	if due := d.due(); due != nil {
		published = due.At
	}
	mayStillCome := all.Now.Sub(published) < addresseeWithin
	switch {
	case err != nil || !known:
		return taken, err
	case hasFollowed(own, former, sent) && mayStillCome:
		return awaited, nil
	case hasFollowed(own, former, sent):
		return orphaned, nil
	case sent.At.Sub(former.SeenAt) < 2*reportEvery:
		return taken, nil
	case mayStillCome:
		return awaited, nil
	}
	return untaken, nil
}

// hasFollowed reports whether a consumer began after a copy's original had failed or in a rollout before, and the copy's
// addressee has fallen silent.
func hasFollowed(own, former store.ConsumerState, sent headers.Copy) bool {
	if own.Forgotten.After(own.Since) && own.Since.Sub(sent.First) < rollout { // the original may have been its first message
		return false
	}
	overlapped := sent.First.Sub(own.Since) < rollout && own.Since.After(former.Since) && sent.At.Sub(former.SeenAt) > longSilence
	return (own.Since.After(sent.First) || overlapped) && former.SeenAt.Before(sent.At) && former.SeenAt.Sub(own.Since) < rollout
}

// isUnclaimed reports whether the consumer wants a message, and has no claim for it.
func (c *Core) isUnclaimed(ctx context.Context, d *delivery) (bool, error) {
	switch err := c.identifyWatched(ctx, d); {
	case unavailable.IsOutage(err):
		return false, err
	case err != nil:
		return !errors.Is(err, ErrUnwanted), nil
	}
	if records := c.roles.Records; records != nil && c.leased {
		held, err := records.Find(ctx, d.claim.ID, "")
		return held == nil && err == nil, err
	}
	unit, _, err := c.store.Begin(ctx, d.claim)
	if unit == nil {
		return false, err
	}
	return true, unit.Rollback(ctx)
}

// renewRedriven makes a copy as young as its redrive, which has checked that the intent may run. Its stamp may still
// be the original's. Once the claim of its run is swept, the copy is too old like any other message.
func (c *Core) renewRedriven(d *delivery) {
	claim := d.message.Metadata[store.HeaderRedriven]
	if claim == "" || d.stamp.IsZero() || claim != d.claim.ID.String() {
		return
	}
	// Earlier releases did not record the time. Then only the broker's own timestamp can tell.
	var at time.Time
	if d.from != nil {
		at = d.from.Stamp
	}
	if sent := headers.ParseCopy(d.message.Metadata[headers.Redrive]).At; !sent.IsZero() {
		at = sent.Add(age.Leeway(c.config.Retention)) // the cutoff is by the same clock: this cancels what before allows
	}
	if at.After(d.stamp) {
		d.stamp = at
	}
}

// staysRemoved reports whether storing a letter would undo an operator's drop or erasure.
func (c *Core) staysRemoved(ctx context.Context, d *delivery, letter store.DeadLetter) bool {
	forms, former := []store.DeadLetter{letter}, letter
	if former.Metadata = nil; letter.MessageID != "" && former.ID() != letter.ID() { // its ID in earlier releases
		forms = append(forms, former)
	}
	return slices.ContainsFunc(forms, func(one store.DeadLetter) bool { return c.wasDropped(ctx, d, one) || c.wasErased(ctx, d, one) })
}

// wasErased reports whether a letter has the mark of an erasure. If that can't be known, the letter is stored.
func (c *Core) wasErased(ctx context.Context, d *delivery, letter store.DeadLetter) bool {
	if c.roles.Drops == nil {
		return false
	}
	var failed dedup.ClaimID // a later failure or an unknown outcome needs its letter
	if d.verdict == dedup.FailedBefore && letter.Class == dedup.ClassPermanent {
		failed = letter.ClaimID
	}
	at, err := c.roles.Drops.Dropped(ctx, parked.ErasedMark(letter.ID(), failed, letter.Class))
	return err == nil && !at.IsZero()
}

// Lanes commit only their floor, so a new owner reads again what was finished long ago. That is harmless, except in the
// two cases below.

// wasDropped reports whether a message is the reread of one whose dead letter an operator has dropped, perhaps to erase it.
// If that can't be known, the letter is stored.
func (c *Core) wasDropped(ctx context.Context, d *delivery, letter store.DeadLetter) bool {
	var sent time.Time
	if due := d.due(); due != nil {
		sent = due.At
	} else if d.origin != nil && (d.origin.Place != (feedback.Place{}) || c.recheckOf(d) != nil) {
		sent = d.origin.Stamp
	}
	if sent.Unix() <= 0 || c.roles.Drops == nil {
		return false
	}
	dropped, err := c.roles.Drops.Dropped(ctx, letter.ID())
	return err == nil && dropped.After(sent) && dropped.After(d.stamp)
}

// rereads reports whether the record was last taken for this very message, or for a later one of its source. Only a new
// message may open a generation, whose new provider keys would charge again.
func (e *leasedDelivery) rereads(held *store.HeldRecord) bool {
	return e.origin != nil && e.origin.Place != (feedback.Place{}) && feedback.Place(held.Holder[:len(feedback.Place{})]).AtOrAfter(e.origin.Place)
}
