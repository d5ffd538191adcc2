package consumer

import (
	"log/slog"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/wiring"
)

// Middleware outside a consumer takes each error for a fault of the message: a poison queue would take healthy messages during an outage. So
// a blameless error stays inside. The consumer nacks the subscriber's message itself, and returns nil, as it does for a deferred one.
// If it may have only a copy of that message, whose nack nobody would see, it tries again by itself.

// leastPause is the time between two such tries, beside the delay of a nack.
const leastPause = 100 * time.Millisecond

// keepsBlameless reports whether an error of the consumer must stay inside it.
func (c *core) keepsBlameless(msg *message.Message, err error) bool {
	ctx := msg.Context()
	return engine.IsBlameless(err) && !c.shared.InService() && !c.observes() && !bell.Closed(msg.Acked()) &&
		message.HandlerNameFromCtx(ctx) != "" && ctx.Value(witnessKey{}) == nil
}

// withhold deals with such an error. Unless the message is to be tried again, outcome is the result for the outer code.
func (c *core) withhold(msg *message.Message, err error) (again bool, outcome error) {
	ctx, outer := msg.Context(), wiring.OuterCode()
	if outer == wiring.Transparent {
		return false, err
	}
	if !bell.Closed(msg.Nacked()) && ctx.Err() == nil {
		c.shared.LogFault(ctx, slog.LevelWarn, "message waits, and uses no attempt", "cause", engine.CauseOf(err))
	}
	if said := arrivalOfCopy(ctx, msg); said != nil {
		said.of.Nack()
	} else if outer == wiring.Unknown {
		if !bell.Closed(msg.Nacked()) && deadline.Sleep(ctx, leastPause) {
			return true, nil
		}
		outcome = err
	}
	msg.Nack() // the ack of a poison queue then has no effect
	return false, outcome
}

// noteDeduplicator sets isDeduplicated if one was seen, and reports that. A service stops for it instead, and an observer changes nothing.
func (c *core) noteDeduplicator(isSeen bool) bool {
	if isSeen && !c.shared.InService() && !c.observes() {
		c.isDeduplicated.Store(true)
	}
	return c.isDeduplicated.Load()
}

// shielding returns handle, whose blameless errors stay inside the consumer.
func (c *core) shielding(handle message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) (produced []*message.Message, err error) {
		c.lookOutside.Do(func() { c.noteDeduplicator(wiring.IsBehindDeduplicator()) })
		for again := true; again; {
			if produced, err = handle(msg); err == nil || !c.keepsBlameless(msg, err) {
				break
			}
			again, err = c.withhold(msg, err)
		}
		return produced, err
	}
}
