package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
)

// Errors of [Repairs].
var (
	// ErrNoLetter means that there is no such dead letter: it was redriven or dropped.
	ErrNoLetter = errors.New("no such dead letter")
	// ErrNoClaim means that no claim has this id: the intent was never handled, or its claim was deleted.
	ErrNoClaim = errors.New("no such claim")
	// ErrClaimTaken means that a dead letter's intent took effect through another message, or may have. A redriven
	// message would be acked as a duplicate, or run a second time. The error text gives the case.
	ErrClaimTaken = errors.New("intent of this letter has taken effect, or its outcome is unknown")
	// ErrKeyTaken means that a letter's key belongs to another intent, so that its message would be
	// quarantined again.
	ErrKeyTaken = errors.New("key of this letter belongs to another intent: send its content as a new message, with a key of its own")
)

// Repairs is the role of a store in which operators manage dead letters and claims. Every change is
// recorded with who and why, in the same transaction. All methods are safe for concurrent use.
type Repairs interface {
	RecordLister

	// FindClaim returns a claim of the transactional path, or [ErrNoClaim].
	FindClaim(ctx context.Context, id dedup.ClaimID) (FoundClaim, error)

	// ForgetClaim removes such a claim, so that the next delivery of its intent is handled as new. Errors:
	// [ErrNoClaim], or [ErrClaimTaken] if the claim has a dead letter; redrive or drop that instead.
	ForgetClaim(ctx context.Context, order ClaimOrder) error

	// ListLetters returns up to limit (1 to 1000) dead letters without metadata and payload, newest first.
	ListLetters(ctx context.Context, which LetterQuery, limit int) ([]StoredLetter, error)

	// FindLetter returns a dead letter, whole, or [ErrNoLetter].
	FindLetter(ctx context.Context, id [16]byte) (StoredLetter, error)

	// Redrive appends a letter's message to the outbox, allows its intent to run again and removes the letter, in one
	// transaction. A relay publishes the message to the letter's topic, where other consumers ack it without running;
	// see [RedriveOrder.Message]. kept is how long the message is delayed so that the broker does not drop it as a
	// duplicate; see [Resending]. If the consumer defers messages, nothing is published; see [Deferring].
	//
	// Errors: [ErrNoLetter], [ErrClaimTaken], [ErrKeyTaken], [ErrMessage], [ErrChanged], [ErrUnreadable].
	Redrive(ctx context.Context, order RedriveOrder) (kept time.Duration, err error)

	// DropLetter removes a letter permanently, or returns [ErrNoLetter] or [ErrChanged]. Its claim stays, until its
	// retention is over.
	DropLetter(ctx context.Context, order LetterOrder) error

	// Distrust records that a consumer's claims may be missing, for example after a restore. Claims up to order.Until
	// count as swept; see [Sweeping].Forgotten. Errors: [ErrNoConsumer].
	Distrust(ctx context.Context, order DistrustOrder) error

	// Repaired returns up to limit (1 to 1000) of the latest changes, newest first.
	Repaired(ctx context.Context, limit int) ([]RepairEntry, error)
}

// Releasing is the role of a store that can't redrive each letter, so that an operator sends its message again by other means.
// One without an outbox refuses [Repairs].Redrive with [errors.ErrUnsupported].
type Releasing interface {
	// ReleaseLetter allows a letter's intent to run with its next delivery, under the conditions of a redrive and with its
	// errors. It ignores the order's Topic. The letter stays until it is dropped, since it may be the only copy.
	ReleaseLetter(ctx context.Context, order RedriveOrder) error
}

// FoundClaim is a claim of the transactional path.
type FoundClaim struct {
	// ClaimID is its id, Consumer the consumer's name.
	ClaimID  dedup.ClaimID
	Consumer string
	// At is when it was claimed.
	At time.Time
	// Failed means that its message was dead-lettered.
	Failed bool
	// Timed means that it is kept by the day of its key's stable time.
	Timed bool
	// Undone reports whether a later compensation relies on the intent's failure; see [Inbox].ClaimAlso.
	Undone bool
}

// ClaimOrder is an operator's request about a claim.
type ClaimOrder struct {
	// ClaimID identifies the claim.
	ClaimID dedup.ClaimID
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
}

// LetterQuery selects dead letters. Empty fields select all.
type LetterQuery struct {
	// Consumer, Class and Topic are as in the letter.
	Consumer string
	Class    dedup.Class
	Topic    string
	// ClaimID is the letter's claim.
	ClaimID dedup.ClaimID
	// Before and BeforeID are the LastAt and ID of the previous page's last letter.
	Before   time.Time
	BeforeID [16]byte
}

// LetterOrder is an operator's request about a dead letter.
type LetterOrder struct {
	// Letter is the letter's id.
	Letter [16]byte
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
	// Expect is the forecast that the operator has seen, and Until the letter's LastAt then, or a later
	// cut-off. A letter with another forecast, or that was stored since, is refused with [ErrChanged]. Optional.
	Expect Prospect
	Until  time.Time
}

// RedriveOrder asks for a letter's message to be sent again.
type RedriveOrder struct {
	LetterOrder
	// Topic is where the message goes; empty for the letter's own.
	Topic string
	// AsNew runs the intent even if it took effect before, or may have, and so can repeat an effect. Without it, such
	// a redrive is refused with [ErrClaimTaken].
	AsNew bool
	// Dry only checks whether the redrive would be refused. Who and Why may then be empty.
	Dry bool
	// KeptBefore is the longest time that an earlier letter of the same run was kept back. A message from a broker that
	// drops duplicates is kept back at least as long, so that it does not pass that one. Optional.
	KeptBefore time.Duration
}

// Validate checks Who and Why, unless Dry is set. The error omits their values.
func (o RedriveOrder) Validate() error {
	if o.Dry {
		return nil
	}
	return Order{Who: o.Who, Why: o.Why}.Validate()
}

// RepairEntry is a change that an operator made.
type RepairEntry struct {
	// At is the time of the change.
	At time.Time
	// Consumer, ClaimID and Letter identify what was changed; zero if not applicable.
	Consumer string
	ClaimID  dedup.ClaimID
	Letter   [16]byte
	// Verb, Who and Why are the action, its author and the reason.
	Verb, Who, Why string
}

// Verbs of a [RepairEntry].
const (
	VerbRedrive      = "redrive"
	VerbRedriveAsNew = "redrive as new"
	VerbRelease      = "release"
	VerbReleaseAsNew = "release as new"
	VerbDrop         = "drop"
	VerbForget       = "forget"
	VerbDistrust     = "distrust"
)

// Verb returns the verb under which the order is recorded.
func (o RedriveOrder) Verb() string {
	if o.AsNew {
		return VerbRedriveAsNew
	}
	return VerbRedrive
}

// Forestalled is the failure reason of a record whose compensation arrived before it ran. Its intent must never run.
const Forestalled = "forestalled: its undoing came first"

// undoneError is an [ErrClaimTaken] without its words, since the intent may never have run.
type undoneError struct{}

func (undoneError) Error() string {
	return "it was undone since, and would not be undone a second time"
}
func (undoneError) Unwrap() error { return ErrClaimTaken }

// Forgettable returns nil if the intent may run again once its claim is gone, else [ErrClaimTaken].
func (c FoundClaim) Forgettable() error {
	if c.Undone {
		return undoneError{}
	}
	return nil
}

// Resending is how long after its last delivery a broker may drop a message as a duplicate. JetStream does so within
// its duplicate window, 2 minutes by default. If a stream's window exceeds Resending, redrive only letters older than
// that window.
const Resending = 5 * time.Minute

// HeaderRedriven marks a redriven message and holds its claim id. The redrive has already checked that the intent may
// run, so the consumer looks only for claims that were swept since then.
const HeaderRedriven = "oncebox_redriven"

// Message returns the message that redrives letter, which was last stored age ago. A relay publishes it with the
// letter's id, ordering key and headers. Those that the outbox can't store as text are encoded in a header; the
// returned message then has a digest as its id or key.
//
// The message is for the letter's consumer, and other consumers ack it. If the order names a topic that the letter
// did not come from, it is for every reader of that topic.
func (o RedriveOrder) Message(letter StoredLetter, age time.Duration) (Message, error) {
	from := letter.Metadata
	message := Message{Topic: cmp.Or(o.Topic, topicOf(letter)), Headers: make(map[string]string), Payload: letter.Payload}
	if message.Topic == "" {
		return message, fmt.Errorf("%w: Topic: the letter names none, so give one", ErrMessage)
	}
	if limit := from[headers.SQSLimit]; limit != "" && o.Topic == "" {
		return message, fmt.Errorf("%w: with the headers of a redrive it is too large for its queue, which took %.9s bytes: "+
			"raise MaximumMessageSize, and name the queue as the topic", ErrMessage, limit)
	}
	var exact headers.Exact
	wire := wireOf(from)
	message.ID, exact.ID = storable(letter.MessageID)
	message.Key, exact.Key = storable(headers.OrderingKey(from))
	for _, name := range slices.Sorted(maps.Keys(from)) {
		stem, binary, isBinary := headers.BinaryIn(from, name)
		isBinary = isBinary && !wire.Replaces(name)
		switch value := from[name]; {
		case headers.IsOfDelivery(name):
		case !isHeaderName(name) || !plain(value):
			if isBinary {
				name, value = stem, binary
			}
			exact.Headers = append(exact.Headers, headers.Field{Name: []byte(name), Value: []byte(value)})
		default:
			message.Headers[name] = value
			if isBinary {
				exact.Binary = append(exact.Binary, stem)
			}
		}
	}
	for name, value := range map[string]string{
		headers.Redrive: o.copyOf(letter, message.Topic, age).String(),
		headers.Restore: headers.Encode(exact),
		headers.OnWire:  headers.Encode(wire),
	} {
		if value != "" {
			message.Headers[name] = value
		}
	}
	if !letter.ClaimID.IsZero() {
		message.Headers[HeaderRedriven] = letter.ClaimID.String()
	}
	if from["nats_stream"] != "" {
		message.Delay = max(0, Resending-age, o.KeptBefore)
	}
	return message, nil
}

// ToOwnTopic reports whether the order sends a letter to where it came from, so that only its consumer is meant.
func (o RedriveOrder) ToOwnTopic(letter StoredLetter) bool {
	return o.Topic == "" || o.Topic == letter.Topic || o.Topic == topicOf(letter)
}

// copyOf says whom a redriven message is for.
func (o RedriveOrder) copyOf(letter StoredLetter, topic string, age time.Duration) headers.Copy {
	sent := headers.Copy{Topic: topic, First: letter.firstFailure()}
	if !letter.LastAt.IsZero() {
		sent.At = letter.LastAt.Add(age)
	}
	if letter.MessageID != "" {
		sent.ID = headers.Digest(letter.MessageID)
	}
	own := []string{topicOf(letter), letter.Metadata["amqp_routing_key"], letter.Metadata["amqp_exchange"]}
	isOfEndpoint := letter.MessageID == "" && letter.Metadata[headers.WebhookSender] != "" // no consumer has had it yet
	if own[0] == "" && !isOfEndpoint || slices.Contains(own, topic) {
		sent.Consumer, sent.Original = letter.Consumer.Name, headers.Original(letter.Metadata, letter.MessageID)
	}
	return sent
}

// firstFailure returns when the message of a whole letter first became one.
func (l StoredLetter) firstFailure() time.Time {
	return cmp.Or(headers.FailedBefore(l.Metadata, l.MessageID), l.FirstAt)
}

// storable returns an id or a key that the outbox takes. If that is a stand-in, it also returns the original.
func storable(text string) (stored string, exact []byte) {
	if checkText("", text) == nil {
		return text, nil
	}
	return headers.Digest(text), []byte(text)
}

// wireOf returns what only a sink for the letter's broker can restore.
func wireOf(from map[string]string) headers.Wire {
	wire := headers.Decode[headers.Wire](from[headers.OnWire])
	partition, err := strconv.Atoi(from["kafka_partition"])
	if err != nil || partition < 0 || cmp.Or(wire.Broker, headers.Kafka) != headers.Kafka {
		return wire
	}
	key, text := from["kafka_key"]
	_, binary := from["kafka_key"+headers.Base64]
	wire.Broker = headers.Kafka
	wire.Record = &headers.Record{Topic: from["kafka_topic"], Partition: partition, NullKey: !text && !binary, EmptyKey: text && key == ""}
	return wire
}

// topicOf returns the topic that the letter's message came from. It prefers the NATS subject, because a subscription
// names a stream or a pattern, which cannot be published to.
func topicOf(letter StoredLetter) string {
	if subject := letter.Metadata["nats_subject"]; subject != "" && letter.Metadata["kafka_topic"] == "" {
		return subject
	}
	return cmp.Or(letter.Topic, letter.Metadata["kafka_topic"])
}

// Auditing is the role of a store that has one audit trail of what operators and reconcilers did. All methods are
// safe for concurrent use.
type Auditing interface {
	// Trail returns up to limit (1 to 1000) entries, newest first. A saga's entries are deleted with its instance.
	Trail(ctx context.Context, which TrailQuery, limit int) ([]TrailEntry, error)

	// NoteReveal records that an operator viewed hidden data. Errors: [ErrNoConsumer].
	NoteReveal(ctx context.Context, reveal Reveal) error
}

// Subject is the kind of thing that an entry of the trail is about.
type Subject string

// The subjects.
const (
	// AboutLetter: a dead letter was redriven, dropped or shown.
	AboutLetter Subject = "letter"
	// AboutClaim: claims were forgotten or distrusted, a consumer was retired, or something of an intent was shown.
	AboutClaim Subject = "claim"
	// AboutRecord: an unknown outcome was resolved.
	AboutRecord Subject = "record"
	// AboutSaga: an operator has decided about an instance.
	AboutSaga Subject = "saga"
	// AboutOutbox: a parked message was changed, or the outbox as a whole.
	AboutOutbox Subject = "outbox"
	// AboutErasure: a person's data was erased.
	AboutErasure Subject = "erasure"
)

// Subjects returns all subjects.
func Subjects() []Subject {
	return []Subject{AboutLetter, AboutClaim, AboutRecord, AboutSaga, AboutOutbox, AboutErasure}
}

// TrailQuery selects entries. Empty fields select all.
type TrailQuery struct {
	// About, ClaimID, Consumer and Who match the entry's fields. The last two scan the trail until enough match.
	About         Subject
	ClaimID       dedup.ClaimID
	Consumer, Who string
	// Before and BeforeID are the At and ID of the previous page's last entry.
	Before   time.Time
	BeforeID string
}

// TrailEntry is an action of an operator or a reconciler.
type TrailEntry struct {
	// At is the time of the action. ID distinguishes entries with the same time.
	At time.Time
	ID string
	// About is the kind of thing.
	About Subject
	// Consumer is the consumer or the saga; empty for the outbox, and for a record that is forgotten.
	Consumer string
	// ClaimID is the claim or the saga's instance, Letter the letter, Number the parked message; zero for none.
	ClaimID dedup.ClaimID
	Letter  [16]byte
	Number  int64
	// Verb, Who and Why are the action, its author and the reason.
	Verb, Who, Why string
	// Detail is the step of a saga, the topic of a parked message, the counts of an erasure, or what was retired.
	Detail string
}

// VerbReveal is what a [Reveal] is recorded as.
const VerbReveal = "reveal"

// Reveal describes an operator's access to hidden data.
type Reveal struct {
	// Consumer is the name of the consumer or the saga. Required.
	Consumer string
	// ClaimID is the claim or the saga's instance, Letter the letter; zero for none.
	ClaimID dedup.ClaimID
	Letter  [16]byte
	// Who is the operator, and Why the reason or what was viewed, each 1 to 255 bytes. Required.
	Who, Why string
}
