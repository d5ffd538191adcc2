package store

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
)

// Turn says why a message must not run although its claim is free. It answers [Claim].Lane and [Claim].Entity.
type Turn struct {
	// Behind means that its lane has deferred messages. [Turns] must not set it for a message that was dropped, which
	// would be stored again.
	Behind bool
	// Stale means that a higher version of its entity was applied, or that [Erasing] has dropped its deferred message.
	Stale bool
}

// Turns is the role of a [Unit] and of a [Batch] whose store is [Deferring] or [Versioned]. A wrapper must pass it on.
type Turns interface {
	// Turn returns what was found when a claim was taken. claim is its index, which is 0 in a Unit.
	Turn(claim int) Turn
}

// Versioned is the role of a store that keeps the highest version applied to each entity.
//
// A unit that takes a claim with an Entity waits for other units that have taken one with that entity, and raises the
// version when it commits the claim. In a batch, the earlier claims that were taken count as applied. On the leased
// path the store waits for no call: [Records.Take] compares, and an [Ending] raises if its effect has or may have happened.
// A success with a write compares again, in turn with the others of its entity; see [ErrStale].
type Versioned interface {
	// AppliedVersion returns the highest version applied to an entity, and whether there is one.
	AppliedVersion(ctx context.Context, entity [16]byte) (version int64, has bool, err error)

	// SwapCaller makes next the caller of the claim's entity, if that has none or has former. It returns the caller that the entity
	// then has, and whether the claim is stale. A caller is a short text of ASCII, which names the lease that may call a provider.
	SwapCaller(ctx context.Context, claim Claim, former, next string) (caller string, turn Turn, err error)
}

// ErrStale is the error of [Records.SettleRecord] for a success with a write, if a higher version of its entity was applied
// during its lease. The write has not run, and the record is unchanged.
var ErrStale = errors.New("a later version of the entity was applied")

// Deferred is a message that waits in the store, whole. Its broker has had an ack, so this is the only copy.
type Deferred struct {
	// ID is the same whenever this message is deferred in this lane. Required.
	ID [16]byte
	// Lane stands for the consumer, the topic and the ordering key. Required.
	Lane [16]byte
	// Consumer is the consumer that will retry it, and ClaimID the claim that it has there. A redriven letter may have none,
	// and a message that no handler takes has none.
	Consumer Consumer
	ClaimID  dedup.ClaimID
	// Topic is the topic of the subscription.
	Topic string
	// MessageID, Metadata and Payload are the message as its subscriber gave it.
	MessageID string
	Metadata  map[string]string
	Payload   []byte
	// Broker is what the message came from, such as "kafka", and Place its position there. Each may be empty.
	Broker string
	Place  []byte
	// Stamp is the message's timestamp if its claim may have been swept before it was deferred, and otherwise zero.
	// A store that is [Distrusting] returns [Due].At in place of zero if the claims of that time are distrusted.
	Stamp time.Time
}

// Validate checks the required fields.
func (d Deferred) Validate() error {
	if d.ID == ([16]byte{}) || d.Lane == ([16]byte{}) {
		return errors.New("ID and Lane are required")
	}
	return nil
}

// AsDeferred returns a letter as the message that redrives it through [Deferring]. It has the lane that the letter was
// in. Letters from none may have had any ordering key, so those of a consumer's topic share one, and run in turn.
func (l DeadLetter) AsDeferred() Deferred {
	letter := l.ID()
	sum := sha256.Sum256(append([]byte("oncebox redriven 1"), letter[:]...))
	message := Deferred{
		ID: [16]byte(sum[:16]), Consumer: l.Consumer, ClaimID: l.ClaimID,
		Topic: l.Topic, MessageID: l.MessageID, Metadata: maps.Clone(l.Metadata), Payload: l.Payload,
	}
	sum = sha256.Sum256([]byte(dedup.JoinParts("oncebox redriven lane 1", l.Consumer.Name, l.Topic)))
	message.Lane = [16]byte(sum[:16])
	if lane, err := hex.DecodeString(l.Metadata[headers.Lane]); err == nil && len(lane) == len(message.Lane) && [16]byte(lane) != [16]byte{} {
		message.Lane = [16]byte(lane)
	}
	delete(message.Metadata, headers.Lane)
	return message
}

// AsDeferred is [DeadLetter.AsDeferred] with a header from which a later letter of the message gets [Forecast].FailedBefore.
func (l StoredLetter) AsDeferred() Deferred {
	message := l.DeadLetter.AsDeferred()
	if message.Metadata == nil {
		message.Metadata = make(map[string]string, 1)
	}
	message.Metadata[headers.Redrive] = RedriveOrder{}.copyOf(l, topicOf(l), 0).String()
	return message
}

// Due is a deferred message that was taken to be run.
type Due struct {
	Deferred
	// Lease identifies this taking. It has ended once the message is taken again, held or redriven.
	Lease [16]byte
	// At is when the message was deferred or redriven, by the store's clock.
	At time.Time
	// Again means that the lease before this one ran out, and Redriven that an operator has sent the message.
	Again, Redriven bool
	// Unreadable wraps [ErrUnreadable] if Metadata and Payload could not be decrypted. They are then empty, and the message
	// must be returned.
	Unreadable error
	// Amended asks ReturnDeferred to store Metadata too, in which the consumer has noted a new cause of the wait. Only
	// operators read that, so a store may ignore it.
	Amended bool
}

// Retrier names the deferred messages of one subscription.
type Retrier struct {
	// Consumer and Topic are as in [Deferred].
	Consumer Consumer
	Topic    string
}

// Deferring is the role of a store in which messages wait for their retry, in lanes. Only the first message of a lane is
// ever due. All methods are safe for concurrent use.
//
// Such a store answers [Claim].Lane, honours [DeadLetter].Holds, and keeps the claim, the record and the attempts of a
// deferred message from the sweeper. If it has [Repairs], a drop deletes the message that holds a lane, and a redrive
// frees it to run. The redrive of another letter defers [StoredLetter.AsDeferred] and publishes nothing, if its consumer
// and topic have been tended up to 5 minutes before the consumer's last report, or later.
type Deferring interface {
	// Defer stores a message durably, at the end of its lane. If the lane was empty, first is true and the message is due
	// after delay. Storing a message that is there changes nothing.
	Defer(ctx context.Context, message Deferred, delay time.Duration) (first bool, err error)

	// TakeDeferred takes up to limit messages that are due, the earliest first, and makes them due again after lease. Of
	// concurrent callers, one gets each. next is how long it is until the next is due, and at most lease.
	TakeDeferred(ctx context.Context, of Retrier, limit int, lease time.Duration) (taken []Due, next time.Duration, err error)

	// ReturnDeferred ends the lease of a message, which is due again after delay. If the lease has ended, it does nothing.
	ReturnDeferred(ctx context.Context, message Due, delay time.Duration) error

	// FinishDeferred deletes a message, and makes the next of its lane due. If the lease has ended, it does nothing.
	FinishDeferred(ctx context.Context, message Due) error

	// TendDeferred records that a process retries these messages. Unless another did within the last every, it also frees
	// each lane whose letter is gone, or whose unknown outcome was resolved as completed or failed. It returns how many
	// deferred messages the consumer has on all topics, counting up to most. Those without a ClaimID don't count, and
	// add next to nothing to the cost: there may be millions of them, in a few lanes.
	TendDeferred(ctx context.Context, of Retrier, every time.Duration, most int) (count int, err error)
}

// Marking is the role of a store that finds out which messages were running when a process died. All methods are safe for
// concurrent use, and take distinct claims.
type Marking interface {
	// BeginRuns marks claims whose handlers are about to run. deaths has an entry for each: how many of its marked runs
	// have never ended. A claim with deaths is only marked again if alone is set. Errors include [ErrNoTables].
	BeginRuns(ctx context.Context, consumer Consumer, claims []dedup.ClaimID, alone bool) (deaths []int, err error)

	// EndRuns removes the marks of claims, with their deaths.
	EndRuns(ctx context.Context, claims []dedup.ClaimID) error
}

// Drops is the role of a store that remembers which dead letters were dropped.
type Drops interface {
	// Dropped returns when a letter was last dropped, by the store's clock; zero if never.
	Dropped(ctx context.Context, letter [16]byte) (time.Time, error)
}
