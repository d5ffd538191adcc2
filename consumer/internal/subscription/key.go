package subscription

import (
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
		return dedup.Key{Scope: values[0], ID: strings.Join(values[1:], "@")}, nil
	})
}
