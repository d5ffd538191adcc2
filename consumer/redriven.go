package consumer

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// A redrive publishes a copy of a dead letter to its topic, where every reader gets it. The others have had the
// original: they have handled it, or have a letter of their own. Their claims may be swept by now, so they must not
// take the copy for a new message.

// errRedriven takes a redriven copy out of its batch.
var errRedriven = errors.New("a redriven message is handled alone")

// isRedriven reports whether a message must be delivered alone, where skipForeignRedrive sees it.
func isRedriven(msg *message.Message) bool { return msg.Metadata[headers.Redrive] != "" }

// admittedKey marks the context of a copy that has reached its consumer. Its value is the copy's header.
type admittedKey struct{}

// skipForeignRedrive reports whether a message is a copy for another consumer, which this one must not handle. It is
// then reported as a duplicate, and is to be acked.
//
// Invariant: it declines only what is certain to be the copy itself. A handler may have passed the header on to its
// own events, which have no other way to their consumers.
func (c *core) skipForeignRedrive(ctx context.Context, d *delivery, msg *message.Message) (_ context.Context, skipped bool) {
	said := msg.Metadata[headers.Redrive]
	if said == "" || c.identity.Shadow || ctx.Value(admittedKey{}) == said { // a consumer within the addressee's handler runs
		return ctx, false
	}
	sent := headers.ParseCopy(said)
	if sent.Consumer == c.config.Name {
		return context.WithValue(ctx, admittedKey{}, said), false
	}
	if sent.Consumer == "" || sent.ID != "" && sent.ID != headers.Digest(msg.UUID) || !cameThrough(ctx, d, msg, sent.Topic) {
		return ctx, false
	}
	d.verdict = dedup.Replay
	c.tell(ctx, d, d.event(EventDuplicate))
	return ctx, true
}

// cameThrough reports whether a message was published to a topic. A subscription may name a stream, a pattern or a
// queue instead, so what its subscriber says of the delivery comes first. Without a router, topics don't exist.
func cameThrough(ctx context.Context, d *delivery, msg *message.Message, topic string) bool {
	switch {
	case d.source == headers.NATS && msg.Metadata["nats_subject"] != "":
		return msg.Metadata["nats_subject"] == topic
	case d.source == headers.Kafka && msg.Metadata["kafka_topic"] != "":
		return msg.Metadata["kafka_topic"] == topic
	case d.source == headers.AMQP && (msg.Metadata["amqp_routing_key"] == topic || msg.Metadata["amqp_exchange"] == topic):
		return true
	}
	subscribed := message.SubscribeTopicFromCtx(ctx)
	return subscribed == topic || subscribed == ""
}

// renewRedriven makes a copy as young as its redrive, which has checked that the intent may run. Its stamp may still
// be the original's. Once the claim of its run is swept, the copy is too old like any other message.
func (c *core) renewRedriven(d *delivery, msg *message.Message) {
	claim := msg.Metadata[store.HeaderRedriven]
	if claim == "" || d.stamp.IsZero() || claim != d.claim.ID.String() {
		return
	}
	// Earlier releases did not record the time. Then only the broker's own timestamp can tell.
	var at time.Time
	if d.from != nil {
		at = d.from.at
	}
	if sent := headers.ParseCopy(msg.Metadata[headers.Redrive]).At; !sent.IsZero() {
		at = sent.Add(min(clockSkew, c.config.Retention/2)) // the cutoff is by the same clock: this cancels what before allows
	}
	if at.After(d.stamp) {
		d.stamp = at
	}
}

// keptMetadata returns the metadata of a message's dead letter, with what its subscriber has noted for a redrive.
func keptMetadata(msg *message.Message) map[string]string {
	wire := headers.WireFrom(msg.Context(), msg)
	if wire == msg.Metadata[headers.OnWire] {
		return msg.Metadata
	}
	kept := make(map[string]string, len(msg.Metadata)+1)
	maps.Copy(kept, msg.Metadata)
	if kept[headers.OnWire] = wire; wire == "" {
		delete(kept, headers.OnWire)
	}
	return kept
}
