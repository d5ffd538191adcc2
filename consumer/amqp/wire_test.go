package amqp_test

import (
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/internal/headers"
)

func field(name, kind, value string, items ...headers.Field) headers.Field {
	made := headers.Field{Name: []byte(name), Type: kind, Items: items}
	if value != "" {
		made.Value = []byte(value)
	}
	return made
}

func TestWire_HasTheHeadersThatMetadataCantExpressInOrder(t *testing.T) {
	t.Parallel()
	wire := amqp.WireOf(delivery(amqp091.Table{
		"plain": "text", "_watermill_message_uuid": 1, "amqp_own": 1, "x-delivery-count": 1,
		"": "no name", "\xff": "odd name", "binary": "\xff", "twin": "a", "twin" + headers.Base64: "b",
		"bytes": []byte("b"), "decimal": amqp091.Decimal{Scale: 2, Value: 150}, "null": nil, "number": int16(7), "time": time.Unix(9, 0),
		"list": []any{true, "a"}, "table": amqp091.Table{"b": "2", "a": "1"},
	}))
	require.Equal(t, headers.Wire{Broker: headers.AMQP, Headers: []headers.Field{
		field("", "string", "no name"), field("binary", "string", "\xff"), field("bytes", "bytes", "b"), field("decimal", "decimal", "2 150"),
		field("list", "list", "", field("", "bool", "true"), field("", "string", "a")), field("null", "", ""), field("number", "int16", "7"),
		field("table", "table", "", field("a", "string", "1"), field("b", "string", "2")), field("time", "time", "9"),
		field("twin", "string", "a"), field("twin"+headers.Base64, "string", "b"), field("\xff", "string", "odd name"),
	}}, wire)
}

func TestWire_HasThePropertiesThatARedriveWouldLose(t *testing.T) {
	t.Parallel()
	uuid := amqp091.Table{"_watermill_message_uuid": "a"}
	for _, kept := range []amqp091.Delivery{{}, {MessageId: "a"}, {MessageId: "a", Headers: uuid}} {
		require.Empty(t, amqp.WireOf(kept).Properties)
	}
	require.Equal(t, []headers.Field{field(headers.MessageID, "", "\xff")}, amqp.WireOf(amqp091.Delivery{MessageId: "\xff"}).Properties)
	require.Equal(t, []headers.Field{
		field(headers.MessageID, "", "b"), field(headers.ContentEncoding, "", "gzip"), field(headers.ReplyTo, "", "answers"),
		field(headers.AppID, "", "shop"), field(headers.Priority, "", "\x03"),
	}, amqp.WireOf(amqp091.Delivery{Headers: uuid, MessageId: "b", ContentEncoding: "gzip", ReplyTo: "answers", AppId: "shop", Priority: 3}).Properties)
}
