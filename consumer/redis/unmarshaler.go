package redis

import (
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// payloadField is the field of an entry that is its payload, as Watermill's publisher names it.
const payloadField = "payload"

// Unmarshaler converts stream entries from any producer into Watermill messages. It never fails, since that would
// stop the subscription. An unreadable entry keeps its fields and gets no UUID, so the consumer finds no key and
// stores it as a dead letter.
type Unmarshaler struct {
	// Watermill decodes the entries of Watermill's publisher; set it to redisstream's
	// DefaultMarshallerUnmarshaller. If nil, they are read like any other entry. Optional.
	Watermill interface {
		Unmarshal(values map[string]any) (*message.Message, error)
	}
}

// Unmarshal decodes Watermill's entries with u.Watermill. For any other entry, the field "payload" becomes the
// payload and the rest metadata. A value that is not text is stored in base64, under its name with the suffix
// "_base64". Such a message has no UUID, because the adapter does not pass on the entry's ID.
func (u Unmarshaler) Unmarshal(values map[string]any) (*message.Message, error) {
	_, own := values[subscription.UUIDHeader].(string)
	if own && u.Watermill != nil {
		if made, err := u.Watermill.Unmarshal(values); err == nil {
			return made, nil
		}
	}
	payload, _ := values[payloadField].(string)
	made := message.NewMessage("", []byte(payload))
	for name, one := range values {
		value, is := one.(string) // Redis returns only strings
		if is && name != payloadField && name != "" && subscription.IsText(name) {
			as, content := subscription.Text(name, value)
			made.Metadata.Set(as, content)
		}
	}
	return made, nil
}
