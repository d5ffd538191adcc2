package sqs

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Metadata that describes a delivery. A producer can't set it.
const (
	metadataID        = "sqs_message_id"
	metadataGroup     = "sqs_group"
	metadataLimit     = headers.SQSLimit
	metadataReceives  = "sqs_receive_count"
	metadataTimestamp = "sqs_timestamp"
)

var ofDelivery = []string{metadataID, metadataGroup, metadataLimit, metadataReceives, metadataTimestamp}

// packedAttribute holds a [packed] as JSON. Only a message that needs it has it.
const packedAttribute = "oncebox_packed"

// packed is what SQS can't carry as it is.
//
// Invariant: queues hold it across deployments, so its format only grows.
type packed struct {
	// Body is one of the forms below. If it is empty, the body is the payload, even if it looks like an envelope.
	Body    string          `json:"body,omitempty"`
	Headers []headers.Field `json:"headers,omitempty"`
}

// The forms of a body.
const (
	inBase64 = "base64"
	empty    = "empty"
)

var (
	attributeName = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)
	reservedName  = regexp.MustCompile(`^(?i:aws|amazon)\.`)
	token         = regexp.MustCompile(`^[!-~]{1,128}$`) // a group, or an ID for deduplication
)

// isSendable reports whether SQS takes a text as a body or a value: it is not blank, and has only characters of XML.
func isSendable(text string) bool {
	return strings.TrimSpace(text) != "" && utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool {
		return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF
	})
}

func isAttribute(name, value string) bool {
	return len(name) <= 256 && attributeName.MatchString(name) && !reservedName.MatchString(name) && name != packedAttribute && isSendable(value)
}

// firstAttributes are the last to be packed, since other readers look for them.
var firstAttributes = []string{subscription.UUIDHeader, "name", "traceparent", "correlation_id"}

// encode returns the entry of a message, and its size as SQS counts it.
func encode(one store.Message) (entry types.SendMessageBatchRequestEntry, size int) {
	body, rest := string(one.Payload), packed{}
	_, needsPacking := payload.FromAmazon(one.Payload)
	switch {
	case body == "":
		body, rest.Body, needsPacking = "-", empty, true
	case !isSendable(body):
		body, rest.Body, needsPacking = base64.StdEncoding.EncodeToString(one.Payload), inBase64, true
	}
	all, room := headersOf(one), mostAttributes
	for name, value := range all {
		needsPacking = needsPacking || len(all) > mostAttributes || !isAttribute(name, value)
	}
	if needsPacking {
		room--
	}
	entry.MessageBody, entry.MessageAttributes, size = &body, make(map[string]types.MessageAttributeValue), len(body)
	add := func(name, value string) {
		const dataType = "String"
		entry.MessageAttributes[name] = types.MessageAttributeValue{DataType: new(dataType), StringValue: &value}
		size += len(name) + len(dataType) + len(value)
	}
	for _, name := range slices.Concat(firstAttributes, slices.Sorted(maps.Keys(all))) {
		switch value, left := all[name]; {
		case !left:
		case len(entry.MessageAttributes) < room && isAttribute(name, value):
			add(name, value)
		default:
			rest.Headers = append(rest.Headers, headers.Field{Name: []byte(name), Value: []byte(value)})
		}
		delete(all, name)
	}
	if needsPacking {
		encoded, _ := json.Marshal(rest) // it has no type that could fail
		add(packedAttribute, string(encoded))
	}
	return entry, size
}

func headersOf(one store.Message) map[string]string {
	all := make(map[string]string, len(one.Headers)+2)
	for name, value := range one.Headers {
		if name != headers.OnWire && !slices.Contains(ofDelivery, name) {
			all[name] = value
		}
	}
	for name, value := range map[string]string{subscription.UUIDHeader: one.ID, outbox.MetadataKey: one.Key} {
		if all[name] = value; value == "" {
			delete(all, name)
		}
	}
	return all
}

// placeOf returns what a FIFO queue needs. That drops a message whose ID it has seen in the last five minutes, and says
// nothing. So the ID is joined with what tells apart a redriven copy, and two messages that a program has given one ID.
func placeOf(one store.Outgoing) (group, deduplication string) {
	id := cmp.Or(one.ID, fmt.Sprint(one.Number))
	content := headers.Digest(dedup.JoinParts(one.Key, one.Headers["name"], one.Headers[headers.Redrive], string(one.Payload)))
	return tokenOf(cmp.Or(one.Key, id)), tokenOf(id + "/" + content)
}

func tokenOf(text string) string {
	if token.MatchString(text) {
		return text
	}
	return headers.Digest(text)
}

// decode returns a new message. With typed, an envelope stays around the payload, for a consumer that knows whether its
// types describe the envelope or its content.
func (r *receipt) decode(typed bool) *message.Message {
	msg := message.NewMessage(aws.ToString(r.MessageId), []byte(aws.ToString(r.Body)))
	add := func(name, value string) {
		if as, content := subscription.Text(name, value); subscription.IsText(name) && !slices.Contains(ofDelivery, name) {
			msg.Metadata[as] = content
		}
	}
	for name, value := range r.MessageAttributes {
		add(name, cmp.Or(aws.ToString(value.StringValue), string(value.BinaryValue)))
	}
	if rest, unpacked := unpack(msg); unpacked {
		for _, header := range rest {
			add(string(header.Name), string(header.Value))
		}
	} else if inner, wrapped := payload.FromAmazon(msg.Payload); wrapped {
		for name, value := range inner.Headers {
			add(name, value)
		}
		if inner.ID != "" && subscription.IsText(inner.ID) {
			msg.UUID = inner.ID
		}
		if !typed {
			msg.Payload = inner.Message
		}
	}
	msg.UUID = cmp.Or(msg.Metadata[subscription.UUIDHeader], msg.UUID)
	delete(msg.Metadata, subscription.UUIDHeader)
	msg.Metadata[metadataID], msg.Metadata[metadataReceives] = aws.ToString(r.MessageId), strconv.Itoa(r.receives())
	if r.group != "" {
		msg.Metadata[metadataGroup] = r.group
	}
	if sent := r.sentAt(); !sent.IsZero() {
		msg.Metadata[metadataTimestamp] = sent.UTC().Format(time.RFC3339Nano)
	}
	return msg
}

// addedByRedrive is about what a redriven copy has beyond its original, apart from the name of its topic.
const addedByRedrive = 500

// takesCopyOf reports whether the queue would take a redriven copy of a message. An operator's command can't ask SQS.
func (q *queue) takesCopyOf(one *receipt, msg *message.Message) bool {
	size := len(aws.ToString(one.Body))
	for name, value := range msg.Metadata {
		size += len(name) + len(value)
	}
	if added := addedByRedrive + len(q.url); 2*size+added > q.mostBytes { // no encoding doubles it
		_, size = encode(store.Message{ID: msg.UUID, Key: headers.OrderingKey(msg.Metadata), Headers: msg.Metadata, Payload: msg.Payload})
		return size+added <= q.mostBytes || msg.Metadata[headers.Redrive] != ""
	}
	return true
}

// unpack restores the payload, and returns the packed headers. It leaves a message as it is unless a sink has packed it.
func unpack(msg *message.Message) (_ []headers.Field, unpacked bool) {
	var rest packed
	if said := msg.Metadata[packedAttribute]; said == "" || json.Unmarshal([]byte(said), &rest) != nil {
		return nil, false
	}
	switch rest.Body {
	case "":
	case empty:
		msg.Payload = []byte{}
	default:
		decoded, err := base64.StdEncoding.AppendDecode(nil, msg.Payload)
		if err != nil || rest.Body != inBase64 {
			return nil, false
		}
		msg.Payload = decoded
	}
	delete(msg.Metadata, packedAttribute)
	return rest.Headers, true
}
