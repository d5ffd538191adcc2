package amqp

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// Metadata that [Unmarshal] adds. Headers whose names begin with "amqp_" are dropped, so the values come from the
// broker, except that the producer chooses the message ID, correlation ID, timestamp, type and content type.
const (
	// MetadataExchange and MetadataRoutingKey are the exchange and routing key of the delivery.
	MetadataExchange   = "amqp_exchange"
	MetadataRoutingKey = "amqp_routing_key"
	// MetadataRedelivered is "true" when the message may have been delivered before.
	MetadataRedelivered = "amqp_redelivered"
	// MetadataMessageID is the producer's message ID. It and the following keys are absent if the property is
	// unset.
	MetadataMessageID     = "amqp_message_id"
	MetadataCorrelationID = "amqp_correlation_id"
	MetadataType          = "amqp_type"
	MetadataContentType   = "amqp_content_type"
	// MetadataTimestamp is the producer's timestamp: RFC 3339 in whole seconds, UTC.
	MetadataTimestamp = "amqp_timestamp"
)

// ErrPhantom means that a delivery did not come from a broker, so it cannot be acked.
var ErrPhantom = errors.New("delivery was not made by a broker")

// Unmarshal converts a delivery from any producer into a Watermill message. The UUID is Watermill's UUID header if
// present, else the message ID, else empty: AMQP has no other value that is stable across deliveries. Headers
// become metadata: strings unchanged; numbers, booleans and times (RFC 3339) as text; lists and tables, such as
// x-death, as JSON; binary values in base64, under the name with the suffix "_base64". Headers without a value, or
// whose name is not text, are dropped. If the delivery did not come from a broker, the error is [ErrPhantom].
func Unmarshal(delivery amqp.Delivery) (*message.Message, error) {
	if delivery.Acknowledger == nil {
		return nil, ErrPhantom
	}
	metadata := make(message.Metadata, len(delivery.Headers)+6)
	add := func(name, value string) {
		as, content := subscription.Text(name, value)
		metadata[as] = content
	}
	for name, value := range delivery.Headers {
		if name != "" && value != nil && name != subscription.UUIDHeader && !strings.HasPrefix(name, "amqp_") && subscription.IsText(name) {
			add(name, headerText(value))
		}
	}
	add(MetadataExchange, delivery.Exchange)
	add(MetadataRoutingKey, delivery.RoutingKey)
	for _, property := range [...][2]string{
		{MetadataMessageID, delivery.MessageId}, {MetadataCorrelationID, delivery.CorrelationId},
		{MetadataType, delivery.Type}, {MetadataContentType, delivery.ContentType},
	} {
		if property[1] != "" {
			add(property[0], property[1])
		}
	}
	metadata[MetadataRedelivered] = strconv.FormatBool(delivery.Redelivered)
	if !delivery.Timestamp.IsZero() {
		metadata[MetadataTimestamp] = delivery.Timestamp.UTC().Format(time.RFC3339)
	}
	uuid, _ := delivery.Headers[subscription.UUIDHeader].(string)
	if uuid == "" || !subscription.IsText(uuid) {
		uuid = metadata[MetadataMessageID]
	}
	made := message.NewMessage(uuid, delivery.Body)
	made.Metadata = metadata
	return made, nil
}

// headerText formats a header value as a string, which may hold binary data.
func headerText(value any) string {
	switch plain := plainOf(value).(type) {
	case string:
		return plain
	case []byte:
		return string(plain)
	default:
		encoded, err := json.Marshal(plain)
		if err != nil { // NaN or infinity
			return fmt.Sprint(plain)
		}
		return string(encoded)
	}
}

// plainOf converts AMQP field types to types that JSON can encode.
func plainOf(value any) any {
	switch v := value.(type) {
	case amqp.Table:
		table := make(map[string]any, len(v))
		for name, one := range v {
			table[name] = plainOf(one)
		}
		return table
	case []any:
		list := make([]any, len(v))
		for i, one := range v {
			list[i] = plainOf(one)
		}
		return list
	case time.Time:
		return v.UTC().Format(time.RFC3339)
	case amqp.Decimal:
		return decimal(v)
	default:
		return value
	}
}

// decimal formats d with d.Scale decimal places.
func decimal(d amqp.Decimal) string {
	sign, value := "", int64(d.Value)
	if value < 0 {
		sign, value = "-", -value
	}
	digits := fmt.Sprintf("%0*d", int(d.Scale)+1, value)
	if d.Scale == 0 {
		return sign + digits
	}
	point := len(digits) - int(d.Scale)
	return sign + digits[:point] + "." + digits[point:]
}
