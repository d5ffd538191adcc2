package outbox

import (
	"context"
	"log/slog"
	"time"
)

// EventKind is the kind of an [Event].
type EventKind string

// The kinds of event that a relay reports.
const (
	// EventPublished: the broker confirmed Count messages. Age is the age of the oldest.
	EventPublished EventKind = "published"
	// EventParked: Count messages were parked because they can't be published now, or follow a parked
	// message of their key.
	EventParked EventKind = "parked"
	// EventDead: Count messages were marked dead; they stay parked for an operator.
	EventDead EventKind = "dead"
	// EventHeldUp: parked messages block Count keys of the bucket. It is reported each time they are
	// polled, and once with a Count of 0 when none is left.
	EventHeldUp EventKind = "held_up"
	// EventLeased: the relay acquired the bucket.
	EventLeased EventKind = "leased"
	// EventReleased: the relay released the bucket.
	EventReleased EventKind = "released"
	// EventFenced: a write was refused, since another relay has taken the bucket over.
	EventFenced EventKind = "fenced"
	// EventOutage: the broker, or the topic named in Err, accepts no messages, so they wait. At most
	// ten topic outages are reported at a time. EventRecovered: all outages have ended.
	EventOutage    EventKind = "outage"
	EventRecovered EventKind = "recovered"
	// EventEmptied: Count slots (tables of the outbox's ring) were emptied. EventFull: Count slots are
	// waiting to be emptied.
	EventEmptied EventKind = "emptied"
	EventFull    EventKind = "full"
	// EventFailed: a database call failed. The relay restarts its session, unless the call was only a cleanup.
	EventFailed EventKind = "failed"
)

// Event describes something that happened in a relay, for metrics and logs. It contains no message data.
type Event struct {
	// Kind is what happened.
	Kind EventKind
	// Bucket is the bucket concerned, or -1 if there is none.
	Bucket int
	// Count is the number of messages, keys or slots, depending on Kind.
	Count int
	// Age is the time since the oldest message of a page was stored, by the store's clock.
	Age time.Duration
	// Err is the error, if any. It may name hosts and topics.
	Err error
}

// tell calls OnEvent, and recovers from a panic in it.
func (r *Relay) tell(ctx context.Context, event Event) {
	defer func() {
		if recover() != nil {
			r.panics.Log(ctx, r.config.Logger, slog.LevelError, "", "OnEvent of a relay panicked", "kind", event.Kind)
		}
	}()
	r.config.OnEvent(ctx, event)
}
