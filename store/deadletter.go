package store

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// MaxReasonBytes bounds the text that says why a message was dead-lettered.
const MaxReasonBytes = 2048

// DeadLetter is a message that failed permanently or exhausted its retries, stored whole, with the reason. It
// can be run again once its cause is fixed.
type DeadLetter struct {
	// Consumer is the consumer that dead-lettered the message.
	Consumer Consumer
	// ClaimID is the message's claim; zero if the message had no usable key.
	ClaimID dedup.ClaimID
	// Class is the class of the final failure.
	Class dedup.Class
	// Reason is the error's text, cut to [MaxReasonBytes]. It is for operators with access
	// to the table; it is never logged.
	Reason string
	// Attempts is how many runs failed.
	Attempts int
	// Topic is the topic that the message came from, if known.
	Topic string
	// MessageID is the message's own id, as its broker or producer gave it; may be empty.
	MessageID string
	// Metadata is the message's metadata.
	Metadata map[string]string
	// Payload is the message's payload.
	Payload []byte
}

// StoredLetter is a dead letter as a store returns it.
type StoredLetter struct {
	DeadLetter
	// ID identifies the letter; see [DeadLetter.ID].
	ID [16]byte
	// Seen counts how often this letter was stored.
	Seen int
	// FirstAt and LastAt are when it was first and last stored, by the store's clock.
	FirstAt, LastAt time.Time
}

// DeadLetters is the role of a store that keeps dead letters.
type DeadLetters interface {
	// Letters returns up to limit letters of the named consumer, newest first. The limit
	// must be from 1 to 1000.
	Letters(ctx context.Context, consumer string, limit int) ([]StoredLetter, error)
}

// ID returns the letter's id, which is the same whenever one consumer dead-letters the same message under the same
// claim. Metadata is excluded, because brokers change it on redelivery. The exception is a message without an id:
// metadata may be all that distinguishes it, and storing it twice is better than losing it.
func (l DeadLetter) ID() [16]byte {
	hash := sha256.New()
	part := func(b []byte) {
		hash.Write(binary.BigEndian.AppendUint64(nil, uint64(len(b))))
		hash.Write(b)
	}
	part([]byte("oncebox dead letter 1"))
	part([]byte(l.Consumer.Name))
	part(l.ClaimID[:])
	part([]byte(l.Topic))
	part([]byte(l.MessageID))
	part(l.Payload)
	if l.MessageID == "" {
		for _, name := range slices.Sorted(maps.Keys(l.Metadata)) {
			part([]byte(name))
			part([]byte(l.Metadata[name]))
		}
	}
	return [16]byte(hash.Sum(nil)[:16])
}
