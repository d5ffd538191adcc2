package webhook

import (
	"errors"
	"fmt"
)

// Limits of what one request is split into. They grow with MaxBodyBytes, but are never below those of its default.
const (
	// bytesPerEvent is how much of MaxBodyBytes allows one event. Real events are longer, and each takes a kilobyte of
	// memory until it is stored.
	bytesPerEvent = 100
	// labelBytesPerEvent is the room for the ID, scope, type and headers of each event that is allowed. Many events can
	// get the same long one.
	labelBytesPerEvent = 800
)

// errTooMuch refuses a whole request, before any of its events is stored.
var errTooMuch = errors.New("request is too large to be split")

// mostEvents counts the larger default of a sender only as far as the body uses it.
func (i *Ingest) mostEvents(body []byte) int {
	room := i.config.MaxBodyBytes
	if room == i.config.Sender.MaxBodyBytes {
		room = int64(len(body))
	}
	return int(min(max(room, DefaultMaxBodyBytes)/bytesPerEvent, 1<<30))
}

// roomFor returns an error if the request may not have so many events.
func (r *Request) roomFor(events int) error {
	if r.most > 0 && events > r.most {
		return fmt.Errorf("%w: more than %d events: raise MaxBodyBytes, by %d for each", errTooMuch, r.most, bytesPerEvent)
	}
	return nil
}

// checkLabels bounds what events have beside their payloads.
func (r *Request) checkLabels(events []Event) error {
	var size int64
	for _, event := range events {
		size += int64(len(event.Scope) + len(event.Type))
		for _, part := range event.ID {
			size += int64(len(part))
		}
		for name, value := range event.Headers {
			size += int64(len(name) + len(value))
		}
	}
	if most := int64(r.most) * labelBytesPerEvent; size > most {
		return fmt.Errorf("%w: the IDs, scopes, types and headers of its events have %d bytes, more than %d: raise MaxBodyBytes", errTooMuch, size, most)
	}
	return nil
}
