package headers

import (
	"net/url"
	"strings"
)

// Headers that the JetStream sink writes for itself and for consumer/nats.
const (
	// NATSRow tells a message from others with its ID: it is a digest of the outbox, the topic and the ID.
	NATSRow = "Oncebox-Row"
	// NATSEncoded holds the headers that NATS would refuse or change, as a URL query.
	NATSEncoded = "Oncebox-Encoded"
)

// NATSOwnID returns the Nats-Msg-Id of a message whose ID the stream has seen on another message.
func NATSOwnID(id, row string) string { return NATSValue(id) + "#" + row }

// IsNATSOwnID reports whether a Nats-Msg-Id was made by [NATSOwnID] for the message with this [NATSRow].
func IsNATSOwnID(msgID, row string) bool { return row != "" && strings.HasSuffix(msgID, "#"+row) }

// IsNATSName reports whether the NATS client accepts a header's name: printable ASCII without separators.
func IsNATSName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r)
	})
}

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// NATSValue returns a header's value as the NATS client sends it: trimmed, and on one line.
func NATSValue(value string) string {
	value = strings.Trim(value, " \t\r\n")
	if strings.ContainsAny(value, "\r\n") {
		return lineBreaks.Replace(value)
	}
	return value
}

// sparing escapes only what it must, because a stream limits the size of headers.
var sparing = strings.NewReplacer("%", "%25", "&", "%26", "=", "%3D", ";", "%3B", "+", "%2B", " ", "+", "\t", "%09", "\r", "%0D", "\n", "%0A")

// AppendNATSEncoded adds a header to the value of [NATSEncoded].
func AppendNATSEncoded(encoded, name, value string) string {
	if encoded != "" {
		encoded += "&"
	}
	return encoded + sparing.Replace(name) + "=" + sparing.Replace(value)
}

// ParseNATSEncoded returns the headers in the value of [NATSEncoded], without any that are malformed.
func ParseNATSEncoded(encoded string) url.Values {
	all, _ := url.ParseQuery(encoded)
	return all
}
