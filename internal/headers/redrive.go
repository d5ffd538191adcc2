package headers

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"time"
)

// Redrive is the header that describes a redriven copy; see [Copy].
const Redrive = "oncebox_redrive"

// Lane is the header of a dead letter that has its lane of deferred messages, in hexadecimal.
const Lane = "oncebox_lane"

// FirstStamp is the header that keeps the broker's timestamp, in RFC 3339, with a deferred message or a dead letter of a rebuild.
const FirstStamp = "oncebox_first_stamp"

// KeptKey is the header of a deferred message or a dead letter whose key can't be read from it again. No handler sees it.
const KeptKey = "oncebox_kept_key"

// Tenant and Cause are the headers of a deferred message that say whose it is, and why it waits. Cause is masked. No handler sees them.
const (
	Tenant = "oncebox_deferred_tenant"
	Cause  = "oncebox_deferred_cause"
)

// Copy describes a message that a redrive has sent.
type Copy struct {
	// Consumer is the name of the consumer that the copy is for. It is empty if the copy is for every reader.
	Consumer string
	// Topic is where the copy was sent, and ID the [Digest] of its message ID, or empty if it had none. They tell the
	// copy from the messages to which a handler has passed its headers on.
	Topic, ID string
	// At is the time of the redrive by the database's clock.
	At time.Time
	// First is when the message first became a dead letter, by the same clock; zero if that is not known.
	First time.Time
	// Original has what the broker said of the first delivery, such as its offset, as a URL query.
	Original string
}

func (c Copy) isOf(messageID string) bool { return c.ID == "" || c.ID == Digest(messageID) }

// IsCopy reports whether a redrive has sent a message. A handler may have passed the header of one on to its own events.
func IsCopy(metadata map[string]string, messageID string) bool {
	return metadata[Redrive] != "" && ParseCopy(metadata[Redrive]).isOf(messageID)
}

// String returns the value of the header [Redrive], which is a URL query.
func (c Copy) String() string {
	fields := url.Values{"for": {c.Consumer}, "topic": {c.Topic}, "id": {c.ID}, "at": {c.At.UTC().Format(time.RFC3339Nano)}}
	if !c.First.IsZero() {
		fields.Set("first", c.First.UTC().Format(time.RFC3339Nano))
	}
	if c.Original != "" {
		fields.Set("original", c.Original)
	}
	return fields.Encode()
}

// ParseCopy reads the value of the header [Redrive]. Fields that are missing or malformed are zero.
func ParseCopy(value string) Copy {
	fields, _ := url.ParseQuery(value)
	at, _ := time.Parse(time.RFC3339Nano, fields.Get("at"))
	first, _ := time.Parse(time.RFC3339Nano, fields.Get("first"))
	return Copy{Consumer: fields.Get("for"), Topic: fields.Get("topic"), ID: fields.Get("id"), At: at, First: first, Original: fields.Get("original")}
}

// FailedBefore returns [Copy].First of a redriven message, and zero for any other, also if it has the headers of one.
func FailedBefore(metadata map[string]string, messageID string) time.Time {
	sent := ParseCopy(metadata[Redrive])
	if !sent.isOf(messageID) {
		return time.Time{}
	}
	return sent.First
}

// Digest returns 32 hexadecimal digits that stand for a text.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// WebhookSender names the sender of an event that a webhook has taken.
const WebhookSender = "webhook_sender"
