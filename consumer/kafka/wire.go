package kafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/headers"
)

// fewHeaders is up to how many headers comparing each with each is cheaper than a map.
const fewHeaders = 16

// wireOf returns the headers that a redrive could not rebuild from the record's metadata.
func wireOf(record *kgo.Record) headers.Wire {
	wire := headers.Wire{Broker: headers.Kafka}
	var counts map[string]int
	if len(record.Headers) > fewHeaders {
		counts = make(map[string]int, len(record.Headers))
		for _, one := range record.Headers {
			counts[stem(one.Key)]++
		}
	}
	for _, one := range record.Headers {
		name := stem(one.Key)
		if one.Key == subscription.UUIDHeader || reserved(one.Key) {
			continue
		}
		count := counts[name]
		for i := 0; counts == nil && i < len(record.Headers); i++ {
			if stem(record.Headers[i].Key) == name {
				count++
			}
		}
		if count > 1 || one.Value == nil || name != one.Key || name == "" || !subscription.IsText(name) {
			wire.Headers = append(wire.Headers, headers.Field{Name: []byte(one.Key), Value: one.Value})
		}
	}
	return wire
}

// stem is the part that a header's name shares with the name of its binary value in metadata.
func stem(name string) string { return strings.TrimSuffix(name, headers.Base64) }
