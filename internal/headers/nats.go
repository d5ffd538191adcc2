package headers

import (
	"cmp"
	"maps"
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

// IsNATSServers reports whether a header of this name would instruct the server.
func IsNATSServers(name string) bool {
	const prefix = "Nats-"
	return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
}

// NATSSubjectFault says why no stream would store a subject, or returns "". The client and the server accept some of these.
func NATSSubjectFault(subject string) string {
	switch {
	case strings.ContainsAny(subject, " \t\r\n\f\x00"), strings.Contains("."+subject+".", ".."):
		return "has a space or an empty part between dots"
	case strings.HasPrefix(subject, "$JS."), strings.HasPrefix(subject, "$SYS."):
		return "is a request to the server"
	}
	return ""
}

// NATSAPI returns the prefix of the subjects of JetStream's API, for the options of a client. Both may be empty.
func NATSAPI(domain, prefix string) string {
	if domain != "" {
		return "$JS." + domain + ".API."
	}
	return strings.TrimSuffix(cmp.Or(prefix, "$JS.API"), ".") + "."
}

// NATSSize returns how many bytes the sink sends for a header.
func NATSSize(name, value string) (size int) {
	sent, named := NATSValue(value), IsNATSName(name) && !IsNATSServers(name)
	if named {
		size = len(name) + len(sent) + len(": \r\n")
	}
	if !named || sent != value {
		size += len(AppendNATSEncoded("", name, value)) + len("&")
	}
	return size
}

// trimmed are the characters that the client removes from both ends of a value.
const trimmed = " \t\r\n"

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// NATSValue returns a header's value as the NATS client sends it: trimmed, and on one line.
func NATSValue(value string) string {
	value = strings.Trim(value, trimmed)
	if strings.ContainsAny(value, "\r\n") {
		return lineBreaks.Replace(value)
	}
	return value
}

// sparing escapes only what it must, because a stream limits the size of headers.
var sparing = strings.NewReplacer("%", "%25", "&", "%26", "=", "%3D", ";", "%3B", "+", "%2B", " ", "+", "\t", "%09", "\r", "%0D", "\n", "%0A")

// In [NATSEncoded], a name with this prefix holds only what was trimmed from both ends of a value, with a bar between.
const margins = ":"

// AppendNATSEncoded adds a header to the value of [NATSEncoded]. If its name is valid and not the server's, it must also
// be sent as [NATSValue] returns it.
func AppendNATSEncoded(encoded, name, value string) string {
	if encoded != "" {
		encoded += "&"
	}
	if before, after, found := strings.Cut(value, NATSValue(value)); found && IsNATSName(name) && !IsNATSServers(name) {
		name, value = margins+name, before+"|"+after
	}
	return encoded + sparing.Replace(name) + "=" + sparing.Replace(value)
}

// DecodeNATS returns a message's headers as they were before [AppendNATSEncoded]. It does not change sent.
func DecodeNATS(sent map[string][]string) map[string][]string {
	if len(sent[NATSEncoded]) == 0 {
		return sent
	}
	all := maps.Clone(sent)
	encoded, _ := url.ParseQuery(sent[NATSEncoded][0]) // what is malformed is left out
	for name, values := range encoded {
		name, areMargins := strings.CutPrefix(name, margins)
		switch has := sent[name]; {
		case areMargins && len(has) == 1:
			before, after, _ := strings.Cut(values[0], "|")
			all[name] = []string{before + has[0] + after}
		case !areMargins && (len(has) == 0 || has[0] == NATSValue(values[0])): // else someone has changed it since
			all[name] = values
		}
	}
	return all
}
