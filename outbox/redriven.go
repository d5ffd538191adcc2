package outbox

import (
	"maps"
	"slices"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// dropDelivery removes what brokers, redrives and subscribers have noted about a delivery. That describes the copy which a handler got, and
// must not steer the messages to which it passes its metadata on.
func dropDelivery(from *Message) {
	maps.DeleteFunc(from.Headers, func(name, _ string) bool {
		return headers.IsOfDelivery(name) || name == headers.Stored || name == headers.FirstStamp || name == headers.Tombstone && len(from.Payload) > 0
	})
}

// restored returns the messages as a sink gets them. A redriven copy has the ID, the key and the headers that it came with, even if they are
// not text. A payload is nil only if it was appended as nil, with a key. The argument is not changed, since it may be parked.
func restored(messages []store.Outgoing) []store.Outgoing {
	differs := func(message store.Outgoing) bool {
		return message.Headers[headers.Restore] != "" || message.Headers[headers.Tombstone] == headers.WasNil || message.Payload == nil
	}
	if !slices.ContainsFunc(messages, differs) {
		return messages
	}
	messages = slices.Clone(messages)
	for i := range messages {
		message := &messages[i]
		if !differs(*message) {
			continue
		}
		if message.Headers = maps.Clone(message.Headers); message.Headers[headers.Restore] != "" {
			message.ID, message.Key = headers.Restored(message.ID, message.Key, message.Headers)
		}
		if message.Payload == nil {
			message.Payload = []byte{}
		}
		if message.Headers[headers.Tombstone] == headers.WasNil {
			delete(message.Headers, headers.Tombstone)
			message.Payload = nil
		}
	}
	return messages
}
