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

// Copy describes a message that a redrive has sent.
type Copy struct {
	// Consumer is the name of the consumer that the copy is for. It is empty if the copy is for every reader.
	Consumer string
	// Topic is where the copy was sent, and ID the [Digest] of its message ID, or empty if it had none. They tell the
	// copy from the messages to which a handler has passed its headers on.
	Topic, ID string
	// At is the time of the redrive by the database's clock.
	At time.Time
}

// String returns the value of the header [Redrive], which is a URL query.
func (c Copy) String() string {
	return url.Values{"for": {c.Consumer}, "topic": {c.Topic}, "id": {c.ID}, "at": {c.At.UTC().Format(time.RFC3339Nano)}}.Encode()
}

// ParseCopy reads the value of the header [Redrive]. Fields that are missing or malformed are zero.
func ParseCopy(value string) Copy {
	fields, _ := url.ParseQuery(value)
	at, _ := time.Parse(time.RFC3339Nano, fields.Get("at"))
	return Copy{Consumer: fields.Get("for"), Topic: fields.Get("topic"), ID: fields.Get("id"), At: at}
}

// Digest returns 32 hexadecimal digits that stand for a text.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}
