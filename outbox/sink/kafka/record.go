package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

const (
	// headerUUID is where Watermill's subscribers look for a message's UUID.
	headerUUID = "_watermill_message_uuid"
	// HeaderTombstone with the value "true" makes the record's value null, which deletes its key
	// from a compacted topic.
	HeaderTombstone = "kafka_tombstone"
)

// records converts messages to records, with capacity for one more. They share three allocations, since
// they are most of what a page allocates.
func (c Config) records(messages []store.Outgoing) []kgo.Record {
	size, count := 0, 0
	for i := range messages {
		one := &messages[i]
		size += len(one.Key) + len(one.ID)
		count += 1 + len(one.Headers)
		for _, value := range one.Headers {
			size += len(value)
		}
	}
	texts, sent, records := make(texts, 0, size), make([]kgo.RecordHeader, 0, count), make([]kgo.Record, len(messages), len(messages)+1)
	for i := range messages {
		one, made, from := &messages[i], &records[i], len(sent)
		made.Topic, made.Value = c.Topic(one.Topic), one.Payload
		if one.Key != "" {
			made.Key = texts.add(one.Key)
		}
		if made.Value == nil && one.Key == "" {
			made.Value = []byte{}
		}
		sent = append(sent, kgo.RecordHeader{Key: headerUUID, Value: texts.add(one.ID)})
		wire := headers.WireOf(one.Headers, headers.Kafka)
		for name, value := range one.Headers {
			switch {
			case name == headerUUID, name == headers.OnWire, wire.Replaces(name):
			case name == HeaderTombstone && value == "true":
				if len(made.Value) == 0 {
					made.Value = nil
				}
			default:
				sent = append(sent, kgo.RecordHeader{Key: name, Value: texts.add(value)})
			}
		}
		made.Headers = slices.Clip(sent[from:])
		restore(made, wire)
	}
	return records
}

// The most bytes that the format adds.
const perBatch, perRecord, perHeader = 128, 40, 10

// portion returns how many of the first records surely fit into one batch, or 1 if the first does not.
func portion(records []kgo.Record) int {
	size := perBatch
	for i := range records {
		size += perRecord + len(records[i].Key) + len(records[i].Value)
		for _, one := range records[i].Headers {
			size += perHeader + len(one.Key) + len(one.Value)
		}
		if size > batchBytes {
			return max(i, 1)
		}
	}
	return len(records)
}

// restore gives a redriven record the headers, the key and the partition that it came with.
func restore(record *kgo.Record, wire headers.Wire) {
	for _, one := range wire.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(one.Name), Value: one.Value})
	}
	switch was := wire.Record; {
	case was == nil:
		return
	case was.NullKey:
		record.Key = nil
	case was.EmptyKey:
		record.Key = []byte{}
	}
	if wire.Record.Topic == record.Topic {
		record.Context = pinned{context.Background(), wire.Record.Partition}
	}
}

// texts packs strings into one buffer.
type texts []byte

func (t *texts) add(text string) []byte {
	from := len(*t)
	*t = append(*t, text...)
	return (*t)[from:len(*t):len(*t)]
}

// all returns err for each message.
func all(messages []store.Outgoing, err error) []error {
	return slices.Repeat([]error{err}, len(messages))
}
