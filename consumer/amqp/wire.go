package amqp

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/headers"
)

// wireOf returns the headers and properties that a redrive could not rebuild from the delivery's metadata. The
// headers are sorted, because they are part of the ID of a dead letter whose message has none.
func wireOf(delivery amqp.Delivery) headers.Wire {
	wire := headers.Wire{Broker: headers.AMQP}
	for name, value := range delivery.Headers {
		text, isText := value.(string)
		_, hasTwin := delivery.Headers[name+headers.Base64]
		if name == subscription.UUIDHeader || strings.HasPrefix(name, "amqp_") || headers.IsOfDelivery(name) {
			continue
		}
		if !isText || !subscription.IsText(text) || hasTwin || name == "" || !subscription.IsText(name) || strings.HasSuffix(name, headers.Base64) {
			wire.Headers = append(wire.Headers, fieldOf(name, value))
		}
	}
	slices.SortFunc(wire.Headers, func(a, b headers.Field) int { return slices.Compare(a.Name, b.Name) })
	add := func(name, value string, differs bool) {
		if differs {
			wire.Properties = append(wire.Properties, headers.Field{Name: []byte(name), Value: []byte(value)})
		}
	}
	uuid, _ := delivery.Headers[subscription.UUIDHeader].(string)
	add(headers.MessageID, delivery.MessageId, uuid != "" && uuid != delivery.MessageId || !subscription.IsText(delivery.MessageId))
	add(headers.ContentEncoding, delivery.ContentEncoding, delivery.ContentEncoding != "")
	add(headers.ReplyTo, delivery.ReplyTo, delivery.ReplyTo != "")
	add(headers.AppID, delivery.AppId, delivery.AppId != "")
	add(headers.Priority, string([]byte{delivery.Priority}), delivery.Priority != 0)
	return wire
}

// fieldOf describes a value of any AMQP type; outbox/sink/amqp undoes it.
func fieldOf(name string, value any) headers.Field {
	field := headers.Field{Name: []byte(name)}
	switch value := value.(type) {
	case nil:
	case string:
		field.Type, field.Value = "string", []byte(value)
	case []byte:
		field.Type, field.Value = "bytes", value
	case time.Time:
		field.Type, field.Value = "time", fmt.Append(nil, value.Unix())
	case amqp.Decimal:
		field.Type, field.Value = "decimal", fmt.Append(nil, value.Scale, value.Value)
	case amqp.Table:
		field.Type = "table"
		for _, name := range slices.Sorted(maps.Keys(value)) {
			field.Items = append(field.Items, fieldOf(name, value[name]))
		}
	case []any:
		field.Type = "list"
		for _, one := range value {
			field.Items = append(field.Items, fieldOf("", one))
		}
	default: // a number or a boolean
		field.Type, field.Value = fmt.Sprintf("%T", value), fmt.Append(nil, value)
	}
	return field
}
