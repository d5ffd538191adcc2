package engine

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
)

// delivery is an input on its way through the engine.
type delivery struct {
	// The first fields are from the input.

	run Run
	// message is nil for a call.
	message *Message
	// publishes is as in [Input].
	publishes bool
	// keyless means that it is a request which only wants a transaction.
	keyless bool
	// accompanied means that the message is read beside others: in a batch, or while the one before it commits. suspect means that a
	// process may have died while it was read.
	accompanied, suspect bool
	// index is its place among the inputs of its batch.
	index int
	// origin is the arrival of its message, or of the message that it is a copy of. from is nil for a copy. Both are nil if no
	// subscriber has attached one.
	origin, from *Arrival
	// to is the handler that has received the message of a leased consumer.
	to Recipient

	// The door sets the next fields.

	// id is what the entrance has read from the message, or what the caller has given.
	id    Identity
	claim store.Claim
	// key is the key from which the claim was derived.
	key  dedup.Key
	kind kind
	// letter is the message as a dead letter. It is nil for a call and in a batch, which make none.
	letter *store.DeadLetter
	// stamp is when the broker stamped the message, or the call was first sent; zero if that is unknown.
	stamp time.Time
	// source is what the message came from, such as "kafka"; empty if that is unknown.
	source string
	// deferral is the subscription that may defer the message, or nil. lane is then the message's, once it has a claim.
	deferral *Deferral
	lane     [16]byte
	// invalid means that the key, fingerprint or version can't be read, and unwanted that the message is for another consumer.
	invalid, unwanted bool
	// twin is an earlier delivery in the batch with the same claim; usually nil.
	twin *delivery

	// The rest is the result of the latest attempt to claim.

	verdict dedup.Verdict
	// isNew means that the claim was free.
	isNew bool
	// wasKept means that the store has had the message without a claim. It is looked up only after a failover.
	wasKept bool
	// heldByOther means that the record has a fingerprint that is not this handler's.
	heldByOther bool
	// turn is why the handler does not run although the claim is free.
	turn store.Turn
	// number is the index of the claim in its transaction.
	number int
	// stray means that its run has failed with an error of [Stray].
	stray bool
	// probes means that its tenant's brake has let it run, and braked that it has not.
	probes, braked bool
	// muted says whether another consumer of its lineage has sent its events. It is nil unless a run has assumed the opposite.
	muted *bool

	// busy paces its waiting for another delivery.
	busy busyWait
	// outcome is set for the member of a batch that is to be acked.
	outcome Outcome

	watching
	journal
}

func (c *Core) newDelivery(in Input) *delivery {
	c.adoptHorizon(in)
	d := &delivery{run: in.Run, message: in.Message, publishes: in.Publishes, claim: c.blankClaim(), journal: journal{began: time.Now()}}
	d.busy.hold = c.config.BusyHold
	d.id.Key, d.id.Fingerprint, d.stamp = in.Key, in.Fingerprint, in.Sent
	if message := in.Message; message != nil {
		if d.origin, d.to = message.Arrival, message.Recipient; !message.Copied {
			d.from = message.Arrival
		}
	}
	return d
}

func (d *delivery) isCall() bool { return d.message == nil }

// blankClaim returns what all claims of the consumer have in common.
func (c *Core) blankClaim() store.Claim {
	if c.identity.Shadow { // it neither waits, nor ends a slow handler's transaction
		return store.Claim{Consumer: c.claimant(), Isolation: c.level()}
	}
	return store.Claim{
		Consumer: c.claimant(), Wait: c.config.Wait, Isolation: c.level(),
		// The handler's own deadline comes first; this frees the key if it ignores that.
		IdleTimeout: c.config.HandlerTimeout + c.config.HandlerTimeout/4,
	}
}

// withinCall cuts the time for which a key is held from now, so that it is free when a function is killed at its deadline.
func (d *delivery) withinCall(held time.Duration) time.Duration {
	if d.origin == nil || d.origin.KilledAt.IsZero() {
		return held
	}
	return min(held, max(time.Until(d.origin.KilledAt), time.Second))
}

// lanes returns the state of the lanes that have delivered the message, or nil.
func (d *delivery) lanes() *feedback.Lanes {
	if d.origin == nil {
		return nil
	}
	return d.origin.Lanes
}
