package nats

import (
	"github.com/nats-io/nats.go"

	"github.com/oncebox/oncebox/internal/headers"
)

// wireOf returns the headers that a redrive could not rebuild from the message's metadata: those with several values.
func wireOf(msg *nats.Msg) headers.Wire {
	wire := headers.Wire{Broker: headers.NATS}
	for name, values := range msg.Header {
		if len(values) > 1 && !reserved(name) {
			for _, value := range values {
				wire.Headers = append(wire.Headers, headers.Field{Name: []byte(name), Value: []byte(value)})
			}
		}
	}
	return wire
}
