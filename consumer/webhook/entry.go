package webhook

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Headers of the outbox message that is stored for an event.
const (
	// HeaderID identifies the event across all senders: the sender's name, the scope and the ID, each prefixed with
	// its length. Consumers use it as their key.
	HeaderID = "webhook_id"
	// HeaderSender holds the sender's name.
	HeaderSender = "webhook_sender"
	// HeaderType holds the event's type, if it has one.
	HeaderType = "webhook_type"
	// HeaderScope holds the event's scope, such as an account, if the sender provides one.
	HeaderScope = "webhook_scope"
)

// entry is an event as it is stored.
type entry struct {
	key     dedup.Key
	message store.Message
}

var errNoID = errors.New("event has no id")

// entries converts the valid events, and returns the first error among the others.
func (i *Ingest) entries(events []Event) (usable []entry, fault error) {
	for n, event := range events {
		one, err := i.entry(event)
		if err == nil {
			usable = append(usable, one)
		} else if fault == nil {
			fault = fmt.Errorf("event %d of %d: %w", n+1, len(events), err)
		}
	}
	return usable, fault
}

func (i *Ingest) entry(event Event) (entry, error) {
	if len(event.ID) == 0 || slices.Contains(event.ID, "") {
		return entry{}, errNoID
	}
	name, scope := i.config.Sender.Name, event.Scope
	if event.global {
		scope = ""
	}
	id := dedup.JoinParts(append([]string{name, scope}, event.ID...)...)
	if strings.ContainsRune(id, utf8.RuneError) { // JSON decoding turns all invalid characters into it
		return entry{}, errors.New("id contains invalid Unicode or U+FFFD")
	}
	key, err := dedup.Key{Scope: cmp.Or(scope, dedup.Global), ID: id}.Canonical()
	if err != nil {
		return entry{}, err
	}
	id = key.ID
	// Invariant: this claim differs from that of a consumer keyed by HeaderID, even one with the same name.
	// Otherwise that consumer would skip the event as a duplicate.
	key.ID = dedup.JoinParts("received", id)
	headers := maps.Clone(event.Headers)
	if headers == nil {
		headers = make(map[string]string)
	}
	for header, value := range map[string]string{HeaderID: id, HeaderSender: name, HeaderType: event.Type, HeaderScope: event.Scope} {
		if delete(headers, header); value != "" {
			headers[header] = value
		}
	}
	encodeUnsendable(headers)
	one := entry{key, store.Message{Topic: i.config.Topic, Key: i.config.OrderingKey(event), Headers: headers, Payload: event.Payload}}
	return one, one.message.Validate(math.MaxInt) // the store enforces the size limit
}

// encodeUnsendable moves each value that no header can hold, such as one with a line break, in base64 to its name
// with the suffix "_base64", as subscribers do. If that name is taken it is left, and the event is refused.
func encodeUnsendable(headers map[string]string) {
	for name, value := range headers {
		if utf8.ValidString(value) && !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			continue
		}
		if _, taken := headers[name+"_base64"]; !taken {
			delete(headers, name)
			headers[name+"_base64"] = base64.StdEncoding.EncodeToString([]byte(value))
		}
	}
}
