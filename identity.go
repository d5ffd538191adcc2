package oncebox

import (
	"crypto/sha256"
	"fmt"
	"reflect"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/typedkey"
)

// typedKey is the key of a typed consumer. Package consumer knows it by its further methods, and describes them.
type typedKey struct{ *dispatcher }

// Key makes the type a part of the intent, unless the program has a key of its own.
//
// Invariant: claims are derived from it, so it never changes.
func (d typedKey) Key(msg *message.Message) (dedup.Key, error) {
	r, names, err := d.choose(msg)
	switch {
	case err != nil:
		return dedup.Key{}, err
	case r == nil && d.fateOf(msg, names) != kept: // one that is skipped now was not when Wants was asked
		return d.StandIn(msg), nil
	case r == nil:
		d.logUnhandled(msg.Context(), "messages of a type without a handler are kept", names)
		if d.holdsKey(msg, names) {
			return d.StandIn(msg), nil
		}
		return dedup.Key{}, unhandledError{names}
	case !r.had.Load():
		d.noteFirst(r.had)
	}
	if d.settings.Key != nil {
		return d.settings.Key.Key(msg)
	}
	return through(r.kind, msg, false, func(value reflect.Value) (dedup.Key, error) {
		id, err := r.key(value)
		if r.tenant != nil {
			return typedkey.OfTenant(r.tenant(value), r.name, id), err
		}
		return typedkey.InService(r.name, id), err
	})
}

func (d typedKey) Own() consumer.Keyer { return d.settings.Key }

func (typedKey) StandIn(msg *message.Message) dedup.Key {
	return dedup.Key{Scope: "oncebox: no handler", ID: fmt.Sprintf("%x", sha256.Sum256([]byte(dedup.JoinParts(msg.UUID, string(msg.Payload)))))}
}

func (d typedKey) Unhandled(msg *message.Message) error {
	_, names, _ := d.choose(msg)
	return unhandledError{names}
}

func (d typedKey) TypeNames(msg *message.Message) []string {
	switch r := d.routeOf(msg); {
	case r == nil:
		return nil
	case d.isLenient(): // a claim has only the type in the metadata "name"
		return append(r.names(), msg.Metadata[nameMetadata])
	default:
		return r.names()
	}
}

func (d typedKey) OtherFingerprints(msg *message.Message) (all []dedup.Fingerprint) {
	r := d.routeOf(msg)
	if r == nil {
		return nil
	}
	if d.isLenient() && r.ownDecode == nil && !r.generated && d.settings.Fingerprint == nil { // release a31056e4 has missed other spellings
		if value, accepted := r.decodePlainly(msg.Payload); accepted {
			if plain, err := r.fingerprint(d.settings.Name, value); err == nil {
				all = append(all, plain)
			}
		}
	}
	others, _ := d.look(msg.Context())
	content, _, _ := r.unwrap(msg.Payload) // it has been decoded
	for _, form := range others.fingerprints[r.name] {
		value, _, err := form.decodeJSON(content)
		if err != nil {
			continue
		}
		if theirs, err := form.fingerprint(d.settings.Name, value); err == nil && !d.couldMake(r, form, value, theirs) {
			all = append(all, theirs)
		}
	}
	return all
}

// couldMake reports whether this deployment gives another form's fingerprint to a message too, as it does if a new field is
// left out when empty. A claim with that fingerprint may then be of a message that really differs.
func (d *dispatcher) couldMake(r *route, form *kind, value reflect.Value, theirs dedup.Fingerprint) bool {
	reduced, err := form.encode(value)
	if err == nil {
		value, _, err = r.decodeJSON(reduced)
	}
	if err != nil || d.settings.Fingerprint != nil || r.terms.Same == functionSame {
		return false
	}
	ours, err := r.fingerprint(d.settings.Name, value)
	return err == nil && ours.Equal(theirs)
}

// fingerprint always decodes. With a Key of the program's own, it is where a broken message fails before its key is claimed.
func (d *dispatcher) fingerprint(msg *message.Message) (dedup.Fingerprint, error) {
	r := d.routeOf(msg)
	if r == nil {
		return dedup.Fingerprint{}, nil
	}
	return through(r.kind, msg, r.plan.ComparesByMethod(), func(value reflect.Value) (dedup.Fingerprint, error) {
		if d.settings.Fingerprint != nil {
			return d.settings.Fingerprint(msg)
		}
		return r.fingerprint(d.settings.Name, value)
	})
}
