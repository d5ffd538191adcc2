package wiring

import (
	"context"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/headers"
)

// watermill-kafka tells of a message's record in its context, and oncebox's subscriber in its metadata. Only the metadata gives a message its
// ordering key, and outlives a deferral. So each is made from the other, and both subscribers keep one order.

// These are the values of watermill-kafka's context keys, in its pkg/kafka/context.go.
const (
	askedPartition = iota + 1
	askedOffset
	askedTimestamp
	askedKey
)

// These are the names of package consumer/kafka, whose client not every program links.
const (
	recordTopic     = "kafka_topic"
	recordPartition = "kafka_partition"
	recordOffset    = "kafka_offset"
	recordTimestamp = "kafka_timestamp"
	recordKey       = "kafka_key"
)

func isKafkaContextKey(key reflect.Value) bool {
	return key.CanInt() && strings.HasPrefix(key.Type().PkgPath(), "github.com/ThreeDotsLabs/watermill-kafka/")
}

// NoteRecord gives a message of watermill-kafka the metadata of its record. It leaves other messages as they are.
func NoteRecord(msg *message.Message, topic string) {
	ctx := msg.Context()
	keyType := contextKeyType(ctx, isKafkaContextKey)
	if keyType == nil {
		return
	}
	ask := func(what int) any { return ctx.Value(reflect.ValueOf(what).Convert(keyType).Interface()) }
	partition, hasPartition := ask(askedPartition).(int32)
	offset, hasOffset := ask(askedOffset).(int64)
	stamp, hasStamp := ask(askedTimestamp).(time.Time)
	key, hasKey := ask(askedKey).([]byte)
	if !hasPartition || !hasOffset || !hasStamp || !hasKey {
		return
	}
	if msg.Metadata == nil { // the program's unmarshaler has made the message
		msg.Metadata = make(message.Metadata)
	}
	noted := msg.Metadata
	noted[recordTopic], noted[recordPartition], noted[recordOffset] = topic, strconv.Itoa(int(partition)), strconv.FormatInt(offset, 10)
	noted[recordTimestamp] = stamp.UTC().Format("2006-01-02T15:04:05.000Z")
	delete(noted, recordKey) // a producer may have passed on the headers of another record
	delete(noted, recordKey+headers.Base64)
	if key != nil {
		noted.Set(headers.AsMetadata(recordKey, string(key)))
	}
}

// WithRecord returns a context in which watermill-kafka's MessageKeyFromCtx and its like find the record that the metadata describes, if any.
func WithRecord(ctx context.Context, metadata message.Metadata) context.Context {
	if metadata[recordOffset] == "" {
		return ctx
	}
	return recordContext{ctx, metadata}
}

type recordContext struct {
	context.Context //nolint:containedctx // it is that context
	metadata        message.Metadata
}

// Value answers the keys of watermill-kafka. A text that is no number or time gives the zero value.
func (c recordContext) Value(key any) any {
	asked := reflect.ValueOf(key)
	if !isKafkaContextKey(asked) {
		return c.Context.Value(key)
	}
	switch asked.Int() {
	case askedPartition:
		partition, _ := strconv.ParseInt(c.metadata[recordPartition], 10, 32)
		return int32(partition)
	case askedOffset:
		offset, _ := strconv.ParseInt(c.metadata[recordOffset], 10, 64)
		return offset
	case askedTimestamp:
		stamp, _ := time.Parse(time.RFC3339, c.metadata[recordTimestamp])
		return stamp
	case askedKey:
		if text, isText := c.metadata[recordKey]; isText {
			return []byte(text)
		}
		if _, binary, isBinary := headers.BinaryIn(c.metadata, recordKey+headers.Base64); isBinary {
			return []byte(binary)
		}
		return []byte(nil)
	}
	return c.Context.Value(key)
}
