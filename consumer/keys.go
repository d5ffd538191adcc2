package consumer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
)

// ErrNoKey means that the key is absent from a message. [FirstOf] then tries its next Keyer; if there is
// none, the message is dead-lettered.
var ErrNoKey = errors.New("message has no key")

// Keyer extracts the idempotency key of a message, which identifies its intent and is the same on every
// delivery. If the key is absent, the error wraps [ErrNoKey]. Any error dead-letters the message.
//
// Implementations must be safe for concurrent use and must not modify the message. They must not use the
// store's pool, because the previous message may still hold its connection.
type Keyer interface {
	Key(msg *message.Message) (dedup.Key, error)
}

// KeyFunc adapts a function to a [Keyer].
type KeyFunc func(msg *message.Message) (dedup.Key, error)

// Key calls f.
func (f KeyFunc) Key(msg *message.Message) (dedup.Key, error) { return f(msg) }

// checkedKeyer is a Keyer whose constructor arguments [New] validates.
type checkedKeyer interface {
	Keyer
	check() error
}

// keyer is what the constructors of this package return.
type keyer struct {
	KeyFunc
	fault error
	timed bool // its keys may have a stable time
}

func (k keyer) check() error { return k.fault }

func (k keyer) hasTime() bool { return k.timed }

// timed reports whether one of the keys is known to have a stable time.
func timed(keyers ...Keyer) bool {
	return slices.ContainsFunc(keyers, func(k Keyer) bool {
		made, ok := k.(interface{ hasTime() bool })
		return ok && made.hasTime()
	})
}

// scopedKeyer is a keyer whose keys may have a scope from [InScope].
type scopedKeyer struct{ keyer }

func isScoped(k Keyer) bool {
	_, is := k.(scopedKeyer)
	return is
}

// madeOf returns k, marked as scoped if one of its parts is.
func madeOf(parts []Keyer, k keyer) Keyer {
	if slices.ContainsFunc(parts, isScoped) {
		return scopedKeyer{k}
	}
	return k
}

// faultOf returns the error from constructing k, if any.
func faultOf(k Keyer) error {
	if k == nil {
		return errors.New("one of the keys is nil")
	}
	if checked, ok := k.(checkedKeyer); ok {
		return checked.check()
	}
	return nil
}

// Metadata takes the key from the named metadata entry, in the global scope. [New] rejects a name that
// suggests a value that changes between retries; the check, dedup.VetName, is a heuristic.
func Metadata(name string) Keyer {
	fault := dedup.VetName(name)
	if name == "" {
		fault = errors.New("metadata name is empty")
	}
	return keyer{func(msg *message.Message) (dedup.Key, error) {
		id, present := msg.Metadata[name]
		if !present {
			return dedup.Key{}, fmt.Errorf("metadata %q: %w", name, ErrNoKey)
		}
		return dedup.Key{Scope: dedup.Global, ID: id}, nil
	}, fault, false}
}

// MessageUUID uses the message's Watermill UUID as the key. That identifies a publication, not the intent: a producer
// that publishes twice creates two UUIDs. A message that Watermill did not publish may have none, which is an error.
func MessageUUID() Keyer {
	return keyer{KeyFunc: func(msg *message.Message) (dedup.Key, error) {
		if msg.UUID == "" {
			return dedup.Key{}, fmt.Errorf("message UUID: %w", ErrNoKey)
		}
		return dedup.Key{Scope: dedup.Global, ID: msg.UUID}, nil
	}}
}

// NoMessages is the Keyer for a consumer that is used only through Do or Perform, whose callers pass the
// key. Any message that reaches it is dead-lettered.
func NoMessages() Keyer {
	return keyer{KeyFunc: func(*message.Message) (dedup.Key, error) {
		return dedup.Key{}, fmt.Errorf("consumer is not for messages: %w", ErrNoKey)
	}}
}

// FirstOf uses the first key that is present. A present but invalid key is an error: falling through to the
// next would give one intent two keys. A key does not record which Keyer found it, so an order_id 1 and a
// refund_id 1 are one intent: list only sources of the same value, or values that are unique everywhere.
func FirstOf(keyers ...Keyer) Keyer {
	return madeOf(keyers, keyer{func(msg *message.Message) (dedup.Key, error) {
		for _, one := range keyers {
			key, err := one.Key(msg)
			if err == nil || !errors.Is(err, ErrNoKey) {
				return key, err
			}
		}
		return dedup.Key{}, fmt.Errorf("none of %d keys: %w", len(keyers), ErrNoKey)
	}, faultOfAll(keyers), timed(keyers...)})
}

// Join combines several keys, which must all be present and in the same scope. The encoding includes each
// part's length, so different lists never collide. The stable time is that of the first part that has one.
func Join(keyers ...Keyer) Keyer {
	return madeOf(keyers, keyer{func(msg *message.Message) (dedup.Key, error) {
		var joined dedup.Key
		parts := make([]string, len(keyers))
		for i, one := range keyers {
			key, err := one.Key(msg)
			if err != nil {
				return dedup.Key{}, err
			}
			if key, err = key.Canonical(); err != nil {
				return dedup.Key{}, err
			}
			if i > 0 && key.Scope != joined.Scope {
				return dedup.Key{}, errors.New("parts of a joined key have different scopes")
			}
			joined.Scope, parts[i] = key.Scope, key.ID
			if joined.At.IsZero() {
				joined.At = key.At
			}
		}
		joined.ID = dedup.JoinParts(parts...)
		return joined, nil
	}, faultOfAll(keyers), timed(keyers...)})
}

// InScope places key in the scope given by the ID that scope extracts, such as a tenant or an account. It replaces the
// scope that key has, so [New] rejects an InScope inside another. For a scope of two parts, pass a [Join] as scope.
func InScope(scope, key Keyer) Keyer {
	fault := faultOfAll([]Keyer{scope, key})
	if isScoped(scope) || isScoped(key) {
		fault = errors.Join(fault, errors.New("InScope inside InScope: the inner scope is dropped, so keys that differ only in it are one: "+
			"use InScope(Join(outer, inner), key), which makes new claims, or remove the inner InScope to keep the claims"))
	}
	return scopedKeyer{keyer{func(msg *message.Message) (dedup.Key, error) {
		within, err := scope.Key(msg)
		if err != nil {
			return dedup.Key{}, fmt.Errorf("scope: %w", err)
		}
		found, err := key.Key(msg)
		found.Scope = within.ID
		return found, err
	}, fault, timed(key)}}
}

// WithTime adds a stable time to key. at must return the same time for every message of an intent, such as an event's
// creation time, and never the time of sending or arrival. Claims are then stored in time order, which is cheaper,
// and expire a day at a time. Config.Retention is limited to 31 days. An error from at dead-letters the message.
func WithTime(key Keyer, at func(msg *message.Message) (time.Time, error)) Keyer {
	fault := faultOf(key)
	if at == nil {
		fault = errors.Join(fault, errors.New("time function is nil"))
	}
	return madeOf([]Keyer{key}, keyer{func(msg *message.Message) (dedup.Key, error) {
		found, err := key.Key(msg)
		if err != nil {
			return dedup.Key{}, err
		}
		if found.At, err = at(msg); err != nil {
			return dedup.Key{}, fmt.Errorf("stable time: %w", err)
		}
		if found.At.IsZero() {
			return dedup.Key{}, errors.New("stable time: is missing")
		}
		return found, nil
	}, fault, true})
}

func faultOfAll(keyers []Keyer) error {
	if len(keyers) == 0 {
		return errors.New("no keys are given")
	}
	faults := make([]error, len(keyers))
	for i, one := range keyers {
		faults[i] = faultOf(one)
	}
	return errors.Join(faults...)
}
