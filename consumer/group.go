package consumer

import (
	"context"
	"fmt"
	"net/url"
	"reflect"
	"runtime"
	"sync"
	"weak"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// In a group of event handlers, each type is an intent of its own. The first type that comes with a key takes
// the key's claim, as any message does. A later type finds that claim marked as another's, and steps aside to a
// claim of its own, whose key includes the type.
//
// Invariant: no event runs under the key's claim while a claim of its own exists. The key's claim is the older
// one, so it is swept first, and a redelivery of the later type then finds it free.

// ownClaim is the claim that an event of a group has for its type alone.
type ownClaim struct {
	id  dedup.ClaimID
	key dedup.Key
}

// identifyInGroup derives the event's own claim. A redriven message returns to the claim of its dead letter.
func (c *core) identifyInGroup(d *delivery, msg *message.Message) error {
	key := d.key
	key.ID = dedup.JoinParts("oncebox type", url.PathEscape(d.kind.name), key.ID)
	var own delivery
	if err := c.identify(&own, key); err != nil {
		return err
	}
	d.kind.own = &ownClaim{own.claim.ID, own.key}
	// A shadow claim is never retried, so it can't step aside later.
	if c.identity.Shadow || msg.Metadata.Get(store.HeaderRedriven) == own.claim.ID.String() {
		d.takeOwn()
	}
	return nil
}

// takeOwn moves the delivery to the claim of its type.
func (d *delivery) takeOwn() {
	d.claim.ID, d.key = d.kind.own.id, d.kind.own.key
	if d.letter != nil {
		d.letter.ClaimID = d.claim.ID
	}
	d.kind.own, d.kind.clash = nil, false
}

// stepAside reports whether a busy delivery has moved to the claim of its type, which it can try at once.
func (d *delivery) stepAside() bool {
	if !d.kind.clash || d.kind.own == nil {
		return false
	}
	d.takeOwn()
	return true
}

// claimOwnToo takes the claim of its type for an event that has taken the key's. If that is held, the event has to
// step aside. ctx carries the transaction.
func (c *Consumer) claimOwnToo(ctx context.Context, d *delivery) error {
	own := d.claim
	own.ID = d.kind.own.id
	held, err := c.store.ClaimAlso(ctx, own)
	if held != nil {
		d.verdict, d.kind.clash = dedup.Busy, true
	}
	return err
}

// findOwn moves an event of a group to the record of its type if there is one.
func (l *Leased) findOwn(ctx context.Context, e *effort) error {
	if e.kind.own == nil {
		return nil
	}
	return l.ask(ctx, func(ctx context.Context) error {
		held, err := l.store.Find(ctx, e.kind.own.id, "")
		if held != nil {
			e.takeOwn()
		}
		return err
	})
}

// secondHandlerError refuses the second handler that a group has for one event. Handlers of a group have no names,
// and their positions may change with any deployment, so nothing could tell their claims apart.
type secondHandlerError struct{ group string }

func (e secondHandlerError) Error() string {
	return fmt.Sprintf("two handlers of group %q take the same event, and the second would take it for a duplicate: call both from one handler, "+
		"or give each a consumer with a Name of its own, and select it in OnHandle by params.Handler", e.group)
}

func (secondHandlerError) Unwrap() error { return ErrSeveralHandlers }

// served remembers which handler of a group has had a message, for as long as the message exists. The message's
// context can't hold that, since OnHandle may replace it.
type served struct {
	by sync.Map // weak.Pointer[message.Message] → reflect.Value
}

// other reports whether a handler other than this one has had msg.
func (s *served) other(msg *message.Message, handler cqrs.GroupEventHandler) bool {
	first, found := s.by.Load(weak.Make(msg))
	// Values of package reflect are identical for copies of one interface value, even if its type is not comparable.
	return found && first != any(reflect.ValueOf(handler))
}

func (s *served) note(msg *message.Message, handler cqrs.GroupEventHandler) {
	key := weak.Make(msg)
	if _, found := s.by.LoadOrStore(key, reflect.ValueOf(handler)); !found {
		runtime.AddCleanup(msg, func(key weak.Pointer[message.Message]) { s.by.Delete(key) }, key)
	}
}

// refuseSecond nacks a message without counting an attempt.
func (c *core) refuseSecond(msg *message.Message, group string) error {
	d := c.newDelivery(nil)
	d.letter, d.from = c.letterOf(msg), arrivalOf(msg)
	event := d.event(EventFailed)
	event.Class = dedup.ClassInfrastructure
	return c.nack(msg.Context(), d, event, secondHandlerError{group})
}
