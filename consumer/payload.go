package consumer

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/engine"
)

// PayloadHash uses the SHA-256 of the whole payload as the key, in the global scope. Equal bytes are then one operation for as long as
// claims are kept, so it is for messages that have no ID, and are never repeated on purpose. An empty payload has no key, or deletions of
// different entities would be one intent.
func PayloadHash() Keyer {
	return keyer{made: "PayloadHash()", KeyFunc: func(msg *message.Message) (dedup.Key, error) {
		if len(msg.Payload) == 0 {
			return dedup.Key{}, errNoPayload
		}
		return dedup.Key{Scope: dedup.Global, ID: hashOf(msg.Payload)}, nil
	}}
}

// PayloadDigest is like [PayloadHash], for payloads that may be repeated on purpose. Equal bytes are one operation for the length of
// window, counted from the copy that came first. instant returns when a copy was sent, such as the broker's timestamp. It must be the
// same on every delivery of that copy. The store must have transactions. Each message costs one more, and there are no batches.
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
		slice := at.UnixNano() / int64(window)
		if asked, is := msg.Context().Value(windowKey{}).(*engine.Window); is {
			asked.At, asked.Length = at, window
			slice += asked.Shift
		}
		return dedup.Key{Scope: scope, ID: dedup.JoinParts(hashOf(msg.Payload), strconv.FormatInt(slice, 10))}, nil
	}, errors.Join(faults...), false, call(payloadDigest, scope, window.String())}
}

// payloadDigest is the name of that constructor in a [contract.KeyText].
const payloadDigest = "PayloadDigest"

// windowKey is the context key of an *[engine.Window]. Nothing but the message reaches a Keyer inside others.
type windowKey struct{}

func hasWindow(key Keyer) bool {
	return strings.Contains(contract.KeyText(ownKey(key)), payloadDigest+"(")
}

func hashOf(payload []byte) string {
	sum := sha256.Sum256(payload)
	return hex.EncodeToString(sum[:])
}
