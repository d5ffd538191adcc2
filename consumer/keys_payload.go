package consumer

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
)

// errNoPayload reports an empty message, such as a Kafka tombstone. [FirstOf] then tries its next Keyer.
var errNoPayload = fmt.Errorf("payload is empty: %w", ErrNoKey)

// JSONFields takes the key from fields of a JSON payload, given as dotted paths, in the global scope. Each
// must hold a string or an integer. A missing, null or empty field is an error, as is an empty or non-JSON
// payload. [New] rejects paths that suggest a value that changes between retries.
func JSONFields(paths ...string) Keyer {
	var faults []error
	for _, path := range paths {
		faults = append(faults, dedup.VetName(path))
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
		document, err := dedup.ParseJSON(msg.Payload)
		if err != nil {
			return dedup.Key{}, err
		}
		parts := make([]string, len(paths))
		for i, path := range paths {
			value := document.Lookup(path)
			if value.Kind() == dedup.Absent {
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
	}, errors.Join(faults...), false}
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

// PayloadDigest uses a digest of the whole payload as the key, as a last resort. It can't distinguish a
// retry from an intended repeat ("add one more"), so it needs a scope and a time window: equal payloads in
// different windows are different intents. instant selects the window and must be the same on every retry,
// like the broker's timestamp of the stored message. Two tries on either side of a window boundary are two
// intents. An empty payload has no key, or deletions of different entities would be one intent.
func PayloadDigest(scope string, window time.Duration, instant func(msg *message.Message) (time.Time, error)) Keyer {
	var faults []error
	if scope == "" {
		faults = append(faults, errors.New("payload digest: scope is empty"))
	}
	if window < time.Second {
		faults = append(faults, fmt.Errorf("payload digest: window %v is shorter than a second", window))
	}
	if instant == nil {
		faults = append(faults, errors.New("payload digest: instant function is nil"))
	}
	return keyer{func(msg *message.Message) (dedup.Key, error) {
		if len(msg.Payload) == 0 {
			return dedup.Key{}, errNoPayload
		}
		at, err := instant(msg)
		if err != nil {
			return dedup.Key{}, fmt.Errorf("payload digest: instant: %w", err)
		}
		if at.IsZero() {
			return dedup.Key{}, errors.New("payload digest: instant is missing")
		}
		sum := sha256.Sum256(msg.Payload)
		number := at.UnixNano() / int64(window)
		return dedup.Key{Scope: scope, ID: dedup.JoinParts(hex.EncodeToString(sum[:]), fmt.Sprint(number))}, nil
	}, errors.Join(faults...), false}
}

// BusinessKey decodes a JSON payload into T and uses the result of pick as the key. K may be a string, an
// integer, a UUID, or a struct of these, whose fields are joined. Types that vary with time or have no
// exact text form are rejected; see dedup.VetType.
//
// A zero key is an error, because a missing field decodes to zero. So is a struct key with a missing or null part, or
// a key that depends on an integer that T holds as an inexact float64. To detect these, pick may be called again with
// synthetic values, so it should have no side effects. Return a struct instead of joining strings yourself: a missing
// part can't be detected in a joined string, a map or a type that decodes itself.
func BusinessKey[T any, K comparable](pick func(T) K) Keyer {
	fault := dedup.VetType(reflect.TypeFor[K]())
	if pick == nil {
		fault = errors.Join(fault, errors.New("business key: pick function is nil"))
	}
	return keyer{func(msg *message.Message) (dedup.Key, error) {
		if len(msg.Payload) == 0 {
			return dedup.Key{}, errNoPayload
		}
		var body T
		if err := json.Unmarshal(msg.Payload, &body); err != nil {
			// The decoder's own error may quote the payload.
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
		return dedup.Key{Scope: dedup.Global, ID: onePart(dedup.KeyParts(picked))}, nil
	}, fault, false}
}
