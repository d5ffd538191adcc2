package consumer

import (
	"crypto/sha256"
	"encoding"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
	"github.com/oncebox/oncebox/internal/stored/typedkey"
	"github.com/oncebox/oncebox/internal/unavailable"
)

// ErrNoKey means that the key is absent from a message. [FirstOf] then tries its next Keyer; if there is
// none, the message is dead-lettered.
var ErrNoKey = errors.New("message has no key")

// Keyer extracts the idempotency key of a message, which identifies its intent and is the same on every
// delivery. If the key is absent, the error wraps [ErrNoKey]. Any error dead-letters the message, except an outage, such
// as one marked by dedup.NotNow. The message is then redelivered. The same holds for fingerprints and versions.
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

// FingerprintFunc digests the fields that must be equal in all messages with one key. An error other than an outage dead-letters
// the message.
type FingerprintFunc func(msg *message.Message) (dedup.Fingerprint, error)

// KeyOf takes the key from a function of a message's payload and headers, in the global scope. An empty result is [ErrNoKey]. The rules of
// [Keyer] apply to id, so it must change neither argument. For the message's ID, [Join] it with [MessageUUID].
func KeyOf(id func(payload []byte, metadata map[string]string) (string, error)) Keyer {
	if id == nil {
		return keyer{fault: errors.New("KeyOf: function is nil")}
	}
	return keyer{made: "KeyOf(" + contract.Unseen + ")", KeyFunc: func(msg *message.Message) (dedup.Key, error) {
		found, err := id(msg.Payload, msg.Metadata)
		if err == nil && found == "" {
			err = ErrNoKey
		}
		return dedup.Key{Scope: dedup.Global, ID: found}, err
	}}
}

// FingerprintOf returns a Config.Fingerprint that digests the result of content, which must be equal in all messages with one key. It may
// have any bytes and any length. The rules of [Keyer] apply to content.
func FingerprintOf(content func(payload []byte, metadata map[string]string) (string, error)) FingerprintFunc {
	schema := dedup.Schema{Action: "content", Fields: []dedup.Field{{Name: "sha256"}}}
	return func(msg *message.Message) (dedup.Fingerprint, error) {
		found, err := content(msg.Payload, msg.Metadata)
		if err != nil {
			return dedup.Fingerprint{}, err
		}
		sum := sha256.Sum256([]byte(found))
		return schema.Fingerprint(map[string]dedup.Value{"sha256": dedup.String(hex.EncodeToString(sum[:]))})
	}
}

// ownKey returns the key that the program has set, which is nil if a service takes it from the types.
func ownKey(key Keyer) Keyer {
	if typed, ok := key.(decoded.Keyer); ok {
		return typed.Own()
	}
	return key
}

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
	made  string
}

// HowMade is for [contract.KeyText]. Invariant: stores hold these texts, so they never change.
func (k keyer) HowMade() string { return k.made }

// call returns the text of a constructor's call.
func call[T any](name string, arguments ...T) string {
	texts := make([]string, len(arguments))
	for i, one := range arguments {
		if texts[i] = contract.KeyText(one); reflect.TypeFor[T]() == reflect.TypeFor[string]() {
			texts[i] = fmt.Sprintf("%q", any(one))
		}
	}
	return name + "(" + strings.Join(texts, ", ") + ")"
}

func (k keyer) check() error { return k.fault }

func (k keyer) hasTime() bool { return k.timed }

// timed reports whether one of the keys is known to have a stable time.
func timed(keyers ...Keyer) bool {
	return slices.ContainsFunc(keyers, func(k Keyer) bool {
		made, ok := ownKey(k).(interface{ hasTime() bool })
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

// suspectName is the fault that [Sure] lifts.
type suspectName struct{ error }

func vetName(name string) error {
	if err := typedkey.VetName(name); err != nil {
		return suspectName{fmt.Errorf("%w; if the producer writes it once and repeats it, as an event's own time, wrap the key in consumer.Sure", err)}
	}
	return nil
}

// Sure is key without the check of the names given to [JSONFields] and [Metadata]. It is for a value that its producer writes once, and
// repeats on every retry, such as the time at which a sensor has measured. If a retry has another value, it takes effect again.
func Sure(key Keyer) Keyer {
	if key == nil {
		return keyer{fault: faultOf(key)}
	}
	return madeOf([]Keyer{key}, keyer{key.Key, beyondNames(faultOf(key)), timed(key), contract.KeyText(key)})
}

// beyondNames returns the faults that are no [suspectName].
func beyondNames(fault error) (rest error) {
	if joined, is := fault.(interface{ Unwrap() []error }); is {
		for _, one := range joined.Unwrap() {
			rest = errors.Join(rest, beyondNames(one))
		}
	} else if !errors.As(fault, new(suspectName)) {
		rest = fault
	}
	return rest
}

// Metadata takes the key from the named metadata entry, in the global scope. [New] rejects a name that
// suggests a value that changes between retries, such as a time or a nonce. [Sure] lifts that check.
func Metadata(name string) Keyer {
	fault := vetName(name)
	if name == "" {
		fault = errors.New("metadata name is empty")
	}
	return keyer{func(msg *message.Message) (dedup.Key, error) {
		id, present := msg.Metadata[name]
		if !present {
			return dedup.Key{}, fmt.Errorf("metadata %q: %w", name, ErrNoKey)
		}
		return dedup.Key{Scope: dedup.Global, ID: id}, nil
	}, fault, false, call("Metadata", name)}
}

// MessageUUID uses the message's Watermill UUID as the key. That identifies a publication, not the intent: a producer
// that publishes twice creates two UUIDs. A message that Watermill did not publish may have none, which is an error.
func MessageUUID() Keyer {
	return keyer{made: "MessageUUID()", KeyFunc: func(msg *message.Message) (dedup.Key, error) {
		if msg.UUID == "" {
			return dedup.Key{}, fmt.Errorf("message UUID: %w", ErrNoKey)
		}
		return dedup.Key{Scope: dedup.Global, ID: msg.UUID}, nil
	}}
}

// NoMessages is the Keyer for a consumer that is used only through Do or Perform, whose callers pass the
// key. Any message that reaches it is dead-lettered.
func NoMessages() Keyer {
	return noMessages{keyer{KeyFunc: func(*message.Message) (dedup.Key, error) {
		return dedup.Key{}, fmt.Errorf("consumer is not for messages: %w", ErrNoKey)
	}}}
}

// noMessages is the type of [NoMessages].
type noMessages struct{ keyer }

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
	}, faultOfAll(keyers), timed(keyers...), call("FirstOf", keyers...)})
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
	}, faultOfAll(keyers), timed(keyers...), call("Join", keyers...)})
}

// InScope places key in the scope given by the ID that scope extracts, such as a tenant or an account. It replaces the
// scope that key has, so [New] rejects an InScope inside another. For a scope of two parts, pass a [Join] as scope.
// A long ID is shortened by [dedup.ScopeOf].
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
		found.Scope = dedup.ScopeOf(within.ID)
		return found, err
	}, fault, timed(key), call("InScope", scope, key)}}
}

// WithTime adds a stable time to key. at must return the same time for every message of an intent, such as an event's
// creation time, and never the time of sending or arrival. Claims are then stored in time order, which is cheaper,
// and expire a day at a time. Config.Retention is limited to 31 days, so it or Horizon must be set. An error from at dead-letters the message.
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
	}, fault, true, call("WithTime", key)})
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

// attributePrefixes is how the bindings of CloudEvents 1.0 name attributes in metadata:
// HTTP and NATS, Kafka, and the two of AMQP.
var attributePrefixes = []string{"ce-", "ce_", "cloudEvents:", "cloudEvents_"}

// CloudEvent uses the source and id of a CloudEvents 1.0 message, which together identify an event. It
// reads them from metadata (binary mode) or a JSON payload (structured mode). It ignores the event's time,
// which may change when the event is resent.
func CloudEvent() Keyer {
	return keyer{made: "CloudEvent()", KeyFunc: func(msg *message.Message) (dedup.Key, error) {
		source, id := eventAttribute(msg, "source"), eventAttribute(msg, "id")
		if source == "" && id == "" && len(msg.Payload) > 0 && isStructured(msg) {
			document, err := dedup.ParseJSONFields(msg.Payload, "source", "id")
			if err != nil {
				return dedup.Key{}, fmt.Errorf("CloudEvent: %w", err)
			}
			source, _ = document.Lookup("source").KeyText() // an unusable value counts as missing
			id, _ = document.Lookup("id").KeyText()
		}
		switch {
		case source == "" && id == "":
			return dedup.Key{}, fmt.Errorf("CloudEvent: %w", ErrNoKey)
		case source == "":
			return dedup.Key{}, fmt.Errorf("CloudEvent: source is missing: an id is unique only within it")
		case id == "":
			return dedup.Key{}, fmt.Errorf("CloudEvent: id is missing")
		}
		return dedup.Key{Scope: dedup.Global, ID: dedup.JoinParts(source, id)}, nil
	}}
}

func eventAttribute(msg *message.Message, name string) string {
	for _, prefix := range attributePrefixes {
		if value := msg.Metadata.Get(prefix + name); value != "" {
			return value
		}
	}
	return ""
}

// isStructured checks the content type, under the names that adapters give it.
func isStructured(msg *message.Message) bool {
	for name, value := range msg.Metadata {
		switch strings.ToLower(name) {
		case "content-type", "content_type", "contenttype":
			return strings.HasPrefix(strings.ToLower(value), "application/cloudevents+json")
		}
	}
	return false
}

// errNoPayload reports an empty message, such as a Kafka tombstone. [FirstOf] then tries its next Keyer.
var errNoPayload = fmt.Errorf("payload is empty: %w", ErrNoKey)

// JSONFields takes the key from fields of a JSON payload, given as dotted paths, in the global scope. Each
// must hold a string or an integer. A missing, null or empty field is an error, as is an empty or non-JSON
// payload. [New] rejects paths that suggest a value that changes between retries, unless they are in [Sure].
func JSONFields(paths ...string) Keyer {
	var faults []error
	for _, path := range paths {
		faults = append(faults, vetName(path))
		if path == "" {
			faults = append(faults, errors.New("a JSON path is empty"))
		}
	}
	if len(paths) == 0 {
		faults = append(faults, errors.New("no JSON paths are given"))
	}
	return keyer{func(msg *message.Message) (dedup.Key, error) {
		if len(msg.Payload) == 0 {
			return dedup.Key{}, errNoPayload
		}
		document, err := dedup.ParseJSONFields(msg.Payload, paths...)
		if err != nil {
			return dedup.Key{}, err
		}
		parts := make([]string, len(paths))
		for i, path := range paths {
			value := document.Lookup(path)
			if value.IsZero() {
				return dedup.Key{}, fmt.Errorf("JSON field %q: %w", path, ErrNoKey)
			}
			if parts[i], err = value.KeyText(); err != nil {
				return dedup.Key{}, fmt.Errorf("JSON field %q: %w", path, err)
			}
			if parts[i] == "" {
				return dedup.Key{}, fmt.Errorf("JSON field %q: is empty", path)
			}
		}
		return dedup.Key{Scope: dedup.Global, ID: onePart(parts)}, nil
	}, errors.Join(faults...), false, call("JSONFields", paths...)}
}

// onePart leaves a single part as it is and joins several.
func onePart(parts []string) string {
	if len(parts) == 1 {
		return parts[0]
	}
	return dedup.JoinParts(parts...)
}

// JSONFingerprint returns a Config.Fingerprint that digests the schema's fields of a JSON payload. In an
// empty payload all fields count as absent. It returns an error if schema is invalid.
//
// Absent, null and "" are different values. Large integers are compared exactly. A member that appears twice is an error.
func JSONFingerprint(schema dedup.Schema) (FingerprintFunc, error) {
	if err := schema.Validate(); err != nil {
		return nil, err
	}
	return func(msg *message.Message) (dedup.Fingerprint, error) {
		if len(msg.Payload) == 0 {
			return schema.Fingerprint(nil)
		}
		return schema.FromJSON(msg.Payload)
	}, nil
}

// BusinessKey decodes a JSON payload into T and uses the result of pick as the key. K may be a string, an
// integer, a UUID, or a struct of these, whose fields are joined. Types that vary with time or have no
// exact text form are rejected, such as durations, fractions and pointers.
//
// A zero key is an error, because a missing field decodes to zero. So is a struct key with a missing or null part, or
// a key that depends on an integer that T holds as an inexact float64. To detect these, pick may be called again with
// synthetic values, so it should have no side effects. Return a struct instead of joining strings yourself: a missing
// part can't be detected in a joined string, a map or a type that decodes itself.
//
// In a struct, "", 0 and false are valid parts if the producer has sent them. For an optional part, decode the field into a
// pointer, and supply a value when it is nil.
func BusinessKey[T any, K comparable](pick func(T) K) Keyer {
	fault := typedkey.VetType(reflect.TypeFor[K]())
	if fault != nil {
		fault = fmt.Errorf("%w; for an event's own time, use consumer.Sure(consumer.JSONFields(…)) or consumer.KeyOf", fault)
	}
	if pick == nil {
		fault = errors.Join(fault, errors.New("business key: pick function is nil"))
	}
	return keyer{func(msg *message.Message) (dedup.Key, error) {
		if len(msg.Payload) == 0 {
			return dedup.Key{}, errNoPayload
		}
		var body T
		switch err := json.Unmarshal(msg.Payload, &body); { // the decoder's own error may quote the payload
		case unavailable.IsOutage(err):
			return dedup.Key{}, dedup.NotNow(fmt.Errorf("business key: a field of %T that decodes itself has an outage", body))
		case err != nil:
			return dedup.Key{}, fmt.Errorf("business key: payload does not fit %T", body)
		}
		picked := pick(body)
		var zero K
		if picked == zero {
			return dedup.Key{}, fmt.Errorf("business key: %T is zero: %w", picked, ErrNoKey)
		}
		if err := sure(msg.Payload, body, pick, picked); err != nil {
			return dedup.Key{}, err
		}
		return dedup.Key{Scope: dedup.Global, ID: onePart(typedkey.Texts(picked))}, nil
	}, fault, false, "BusinessKey(" + contract.Unseen + ")"}
}

// Decoding into the user's type can make two intents look equal: a missing field becomes zero, and a number
// may lose its last digits. Only pick knows which fields it reads, so BusinessKey calls it again with other
// values in the suspect fields. If the key changes, it depends on them.

// sure returns an error if the picked key may collide with that of another intent.
func sure[T any, K comparable](payload []byte, body T, pick func(T) K, picked K) (err error) {
	defer func() {
		if recover() != nil { // pick did not panic on the real values
			err = errors.New("business key: depends on a field that is missing, or on a number that float64 can't hold")
		}
	}()
	if key := reflect.ValueOf(picked); key.Kind() == reflect.Struct && zeroPart(key, reflect.Value{}) != "" {
		var filled T
		_ = json.Unmarshal(payload, &filled) // allocates the pointers and slices that the next decode reuses
		each(reflect.ValueOf(&filled).Elem(), false, fill)
		if err := json.Unmarshal(payload, &filled); err != nil {
			return fmt.Errorf("business key: payload does not fit %T", body)
		}
		if part := zeroPart(key, reflect.ValueOf(pick(filled))); part != "" {
			return fmt.Errorf("business key: %s of %T is missing or null; if that has a meaning, make the field of %T a pointer and give it one", part, picked, body)
		}
	}
	if hasLongNumber(payload) && each(reflect.ValueOf(&body).Elem(), false, nextFloat) && pick(body) != picked {
		return fmt.Errorf("business key: depends on a number that has more digits than a float64: let its field of %T be an int64, or a json.Number", body)
	}
	return nil
}

// zeroPart names the first field that is zero in key and, if other is valid, nonzero in other.
func zeroPart(key, other reflect.Value) string {
	for i := range key.NumField() {
		part, there := key.Field(i), reflect.Value{}
		if other.IsValid() {
			there = other.Field(i)
		}
		if part.Kind() == reflect.Struct {
			if name := zeroPart(part, there); name != "" {
				return key.Type().Field(i).Name + "." + name
			}
		} else if part.IsZero() && (!there.IsValid() || !there.IsZero()) {
			return key.Type().Field(i).Name
		}
	}
	return ""
}

// each applies alter to all scalars of a decoded value, and reports whether any changed. inner is true
// inside a type that decodes itself, whose references may be shared and are not followed.
func each(v reflect.Value, inner bool, alter func(scalar reflect.Value) bool) (altered bool) {
	methods := reflect.PointerTo(v.Type())
	inner = inner || methods.Implements(reflect.TypeFor[json.Unmarshaler]()) || methods.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
	if inner && slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, v.Kind()) {
		return false
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			embedded := v.Type().Field(i).Anonymous && v.Field(i).Kind() == reflect.Struct // its fields may be exported if it is not
			altered = (v.Field(i).CanSet() || embedded) && each(v.Field(i), inner, alter) || altered
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			altered = each(v.Index(i), inner, alter) || altered
		}
	case reflect.Pointer:
		return !v.IsNil() && each(v.Elem(), inner, alter)
	case reflect.Interface:
		if !v.IsNil() {
			held := reflect.New(v.Elem().Type()).Elem()
			held.Set(v.Elem())
			altered = each(held, inner, alter)
			v.Set(held)
		}
	case reflect.Map:
		for _, name := range v.MapKeys() {
			held := reflect.New(v.Type().Elem()).Elem()
			held.Set(v.MapIndex(name))
			altered = each(held, inner, alter) || altered
			v.SetMapIndex(name, held)
		}
	default:
		return alter(v)
	}
	return altered
}

// fill sets a scalar to a nonzero value.
func fill(scalar reflect.Value) bool {
	switch {
	case scalar.Kind() == reflect.String:
		scalar.SetString("1")
	case scalar.Kind() == reflect.Bool:
		scalar.SetBool(true)
	case scalar.CanInt():
		scalar.SetInt(1)
	case scalar.CanUint():
		scalar.SetUint(1)
	case scalar.CanFloat():
		scalar.SetFloat(1)
	}
	return true
}

// nextFloat changes a number that several integers are decoded to.
func nextFloat(scalar reflect.Value) bool {
	if scalar.Kind() != reflect.Float64 || math.Abs(scalar.Float()) < 1<<53 {
		return false
	}
	scalar.SetFloat(math.Nextafter(scalar.Float(), 0))
	return true
}

// hasLongNumber reports whether payload has a run of digits that a float64 may not hold exactly.
func hasLongNumber(payload []byte) bool {
	digits := 0
	for _, c := range payload {
		if digits++; c < '0' || c > '9' {
			digits = 0
		}
		if digits == len("9007199254740993") {
			return true
		}
	}
	return false
}
