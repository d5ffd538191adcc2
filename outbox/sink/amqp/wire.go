package amqp

import (
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/internal/headers"
)

// restore gives a redriven message the typed headers and the properties that it came with.
func restore(content *amqp.Publishing, wire headers.Wire) {
	for _, one := range wire.Headers {
		content.Headers[string(one.Name)] = valueOf(one)
	}
	for _, one := range wire.Properties {
		switch value := string(one.Value); string(one.Name) {
		case headers.MessageID:
			content.MessageId = value
		case headers.ContentEncoding:
			content.ContentEncoding = value
		case headers.ReplyTo:
			content.ReplyTo = value
		case headers.AppID:
			content.AppId = value
		case headers.Priority:
			if value != "" {
				content.Priority = value[0]
			}
		}
	}
}

// valueOf returns the value that consumer/amqp has described.
func valueOf(field headers.Field) any {
	switch field.Type {
	case "":
		return nil
	case "bytes":
		return append([]byte{}, field.Value...)
	case "time":
		return time.Unix(scan[int64](field).(int64), 0)
	case "decimal":
		var value amqp.Decimal
		_, _ = fmt.Sscan(string(field.Value), &value.Scale, &value.Value) // as in scan
		return value
	case "table":
		table := make(amqp.Table, len(field.Items))
		for _, one := range field.Items {
			table[string(one.Name)] = valueOf(one)
		}
		return table
	case "list":
		list := make([]any, len(field.Items))
		for i, one := range field.Items {
			list[i] = valueOf(one)
		}
		return list
	}
	if read, is := numbers[field.Type]; is {
		return read(field)
	}
	return string(field.Value)
}

var numbers = map[string]func(headers.Field) any{
	"bool": scan[bool], "int8": scan[int8], "uint8": scan[uint8], "int16": scan[int16], "uint16": scan[uint16],
	"int32": scan[int32], "uint32": scan[uint32], "int64": scan[int64], "float32": scan[float32], "float64": scan[float64],
}

func scan[T any](field headers.Field) any {
	var value T
	_, _ = fmt.Sscan(string(field.Value), &value) // package fmt has written it
	return value
}

// sizeOf returns how many bytes a header's value takes, beyond what perHeader counts. For small numbers it is a
// few too many.
func sizeOf(value any) (size int) {
	switch value := value.(type) {
	case string:
		return len(value)
	case []byte:
		return len(value)
	case amqp.Table:
		for name, one := range value {
			size += perHeader + len(name) + sizeOf(one)
		}
		return size
	case []any:
		for _, one := range value {
			size += perHeader + sizeOf(one)
		}
		return size
	}
	return 4
}
