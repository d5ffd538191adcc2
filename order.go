package oncebox

import (
	"crypto/sha256"
	"fmt"
	"reflect"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// sendable returns an ordering key in a form that the outbox takes.
func sendable(key string) string {
	if len(key) > store.MaxMessageTextBytes || !headers.IsPlain(key) {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(key)))
	}
	return key
}

// sentKey returns the ordering key that a message was sent with, or "".
func sentKey(msg *message.Message) string { return sendable(headers.OrderingKey(msg.Metadata)) }

// orderingKey returns what a message's type says about its order, or else the key that it was sent with, or else the key of
// its intent. For what [Publish] has sent, these agree.
func (d *dispatcher) orderingKey(msg *message.Message) string {
	sent, r := sentKey(msg), d.routeOf(msg)
	if r == nil {
		return sent
	}
	from := r.order
	if from == nil && sent == "" {
		from = r.key
	}
	if from == nil {
		return sent
	}
	key, err := through(r, msg, r.inTenant(from))
	if err != nil { // it becomes a dead letter, or has only its sender's order
		return sent
	}
	return sendable(key)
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
	r, _ := d.choose(msg, d.typeOf(msg)) // its key has the error
	return r
}

// through returns what a function of its type says of a message.
func through[T any](r *route, msg *message.Message, of func(reflect.Value) (T, error)) (said T, err error) {
	value, err := r.decode(msg.Payload)
	if err != nil {
		return said, err
	}
	return of(value)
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
	said, err := through(r, msg, func(v reflect.Value) (versioned, error) {
		said, err := r.version(v)
		return versioned{r.ofTenant(v, said.entity), said.version}, err
	})
	return said.entity, said.version, err
}
