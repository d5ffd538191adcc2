package oncebox

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"regexp"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/store"
)

// sendable returns an ordering key in a form that the outbox takes.
func sendable(key string) string {
	if len(key) > store.MaxMessageTextBytes || !headers.IsPlain(key) {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(key)))
	}
	return key
}

// sentKey returns the ordering key that a message was sent with, or "". It is for messages whose type has none.
func (d *dispatcher) sentKey(msg *message.Message) string {
	sent := headers.OrderingKey(msg.Metadata)
	if sent == "" && d.settings.Defer.OnDead == consumer.HoldKey && d.isFirst("no ordering key") {
		d.settings.Logger.WarnContext(msg.Context(), "a message has no ordering key, so HoldKey holds only those with its idempotency key",
			"consumer", d.settings.Name, "next", `tag the field that names its entity with once:"order"`)
	}
	return sendable(sent)
}

// orderingKey returns what a message's type says about its order, or else the key that it was sent with, or else the key of
// its intent. For what [Publish] has sent, these agree.
func (d *dispatcher) orderingKey(msg *message.Message) string {
	r, names, _ := d.choose(msg) // its key has the error
	switch {
	case r == nil:
		return d.otherOrderingKey(msg, names)
	case r.order != nil:
		return d.entityOf(r.kind, msg)
	}
	if sent := d.sentKey(msg); sent != "" || r.key == nil {
		return sent
	}
	return r.orderBy(r.key, msg)
}

// entityOf returns the ordering key of a type that has one. With HoldKey, a message that can't be decoded has that of its
// readable members.
func (d *dispatcher) entityOf(k *kind, msg *message.Message) string {
	if d.settings.Defer.OnDead == consumer.HoldKey {
		if _, err := k.read(msg); err != nil {
			if key := k.orderOfPart(k.salvage(msg.Payload)); key != "" && key != k.orderOfPart(reflect.New(k.of)) {
				return sendable(key)
			}
		}
	}
	return k.orderBy(k.order, msg)
}

// orderOfPart returns the ordering key of a value that lacks fields, or "". The program's functions need not expect that.
func (k *kind) orderOfPart(value reflect.Value) (key string) {
	defer func() { _ = recover() }()
	if key, err := k.inTenant(k.order)(value); err == nil {
		return key
	}
	return ""
}

// HoldsUnread is for package consumer, which describes it.
func (d typedKey) HoldsUnread(msg *message.Message) bool {
	if d.rules != contract.Strict {
		d.tellLenience(msg.Context(), "later messages pass one of their ordering key that can't be read, in spite of HoldKey")
	}
	return d.rules == contract.Strict
}

// orderBy returns the ordering key that a function of its type gives a message.
func (k *kind) orderBy(from func(reflect.Value) (string, error), msg *message.Message) string {
	key, err := through(k, msg, false, k.inTenant(from))
	if err != nil { // it becomes a dead letter, or has only its sender's order
		key = headers.OrderingKey(msg.Metadata)
	}
	return sendable(key)
}

// otherOrderingKey returns the ordering key that another deployment gives a message, so that it keeps its place in a rollout.
func (d *dispatcher) otherOrderingKey(msg *message.Message, names []payload.Name) string {
	others, _ := d.look(msg.Context())
	other := others.typeOf(names)
	if other.readsOrder() {
		return other.order.orderBy(other.order.order, msg)
	}
	sent := headers.OrderingKey(msg.Metadata)
	if other.runs && other.ordered && !d.fitsLanes(sent) && d.isFirst("unknown ordering key") {
		d.settings.Logger.WarnContext(msg.Context(), "only another deployment can read the ordering key of a message, so later ones may pass it",
			"consumer", d.settings.Name, "type", allShown(names), "next", "finish the rollout, or send the type with its ordering key")
	}
	if sent == "" && len(names) > 0 && d.fateOf(msg, names) != skipped { // those of its type at least stay in order
		sent = unhandledError{names}.KeptAs()
	}
	return sendable(sent)
}

// fitsLanes reports whether a key that a message was sent with can be that of the consumer's own types.
func (d *dispatcher) fitsLanes(sent string) bool {
	return sent != "" && (d.routes[0].tenant == nil || withTenant.MatchString(sent))
}

// withTenant matches the ordering keys that [Publish] gives a type with a Tenant.
var withTenant = regexp.MustCompile(`^\d+:.*,\d+:`)

// sharesVersions refuses a type whose named versions can't be compared with those of the others, or are not shared at all
// although its key is its entity.
func (d *dispatcher) sharesVersions(r *route) error {
	own, shared := r.termsUnder(&d.settings), false
	for _, other := range d.routes {
		theirs := other.termsUnder(&d.settings)
		if !own.CountsAs(theirs) {
			return fmt.Errorf("type %v: its version is %s, and that of %v under the same name is %s"+ifLenient, r.kind.of, own.Version.From, other.kind.of, theirs.Version.From)
		}
		shared = shared || other != r && theirs.Entity == own.Entity
	}
	if r.keyIsEntity && r.terms.Entity != "" && own.Entity != "" && d.settings.Key == nil && !shared {
		return fmt.Errorf("type %v: %w", r.kind.of, errKeyIsEntity)
	}
	return nil
}

// agreesOnTenant refuses two types of one consumer of which only one has a Tenant.
func (k *kind) agreesOnTenant(first *kind) error {
	if (k.tenant == nil) == (first.tenant == nil) {
		return nil
	}
	return fmt.Errorf("only one of the types %v and %v has a Tenant, so their messages would not stay in order: Describe both with it", first.of, k.of)
}

// inTenant keeps equal ordering keys of two tenants apart.
func (k *kind) inTenant(order func(reflect.Value) (string, error)) func(reflect.Value) (string, error) {
	return func(v reflect.Value) (string, error) {
		key, err := order(v)
		return k.ofTenant(v, key), err
	}
}

func (k *kind) ofTenant(v reflect.Value, name string) string {
	if k.tenant == nil || name == "" {
		return name
	}
	return dedup.JoinParts(k.tenant(v), name)
}

// routeOf returns the route of a message that has a handler here, and otherwise nil.
func (d *dispatcher) routeOf(msg *message.Message) *route {
	r, _, _ := d.choose(msg) // its key has the error
	return r
}

// versioned is the version of an entity.
type versioned struct {
	entity  string
	version int64
}

// version is consumer.Config.Version for the types that have one.
func (d *dispatcher) version(msg *message.Message) (entity string, version int64, err error) {
	r := d.routeOf(msg)
	if r == nil || r.version == nil {
		return "", 0, nil
	}
	said, err := through(r.kind, msg, false, func(v reflect.Value) (versioned, error) {
		said, err := r.version(v)
		return versioned{r.ofTenant(v, said.entity), said.version}, err
	})
	return said.entity, said.version, err
}
