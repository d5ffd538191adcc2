package subscription

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// Coordinates builds keys from a broker's metadata. The ID is the values of names, joined by @, and the scope is the
// value of scope. Only the last value may contain an @. If one is missing, the error wraps consumer.ErrNoKey.
func Coordinates(scope string, names ...string) consumer.Keyer {
	return consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
		values := make([]string, 0, len(names)+1)
		for _, name := range append([]string{scope}, names...) {
			value := msg.Metadata.Get(name)
			if value == "" {
				return dedup.Key{}, fmt.Errorf("metadata %s: %w", name, consumer.ErrNoKey)
			}
			values = append(values, value)
		}
		return dedup.Key{Scope: scopeOf(values[0]), ID: strings.Join(values[1:], "@")}, nil
	})
}

// scopeOf returns the name of a topic or stream, or its digest if it is too long for a scope. No name has a slash.
func scopeOf(name string) string {
	if len(name) <= dedup.MaxScopeBytes {
		return name
	}
	return fmt.Sprintf("sha256/%x", sha256.Sum256([]byte(name)))
}
