package kafka

import (
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// Metadata that [Unmarshal] adds. Headers with these names are dropped, so a producer cannot forge the values. It
// does choose the key and the timestamp.
const (
	// MetadataTopic is the topic.
	MetadataTopic = "kafka_topic"
	// MetadataPartition and MetadataOffset are the record's position, in decimal, starting at 0.
	MetadataPartition = "kafka_partition"
	MetadataOffset    = "kafka_offset"
	// MetadataTimestamp is the record's time in RFC 3339 with milliseconds, UTC. The producer or the broker sets
	// it, depending on the topic's configuration. It is the same for every delivery.
	MetadataTimestamp = "kafka_timestamp"
	// MetadataKey is the record's key. Absent when it is null.
	MetadataKey = "kafka_key"
	// MetadataTombstone is "true" for a record whose value is null. Absent otherwise.
	MetadataTombstone = "kafka_tombstone"
	// MetadataAttempt counts the record's deliveries since this member was assigned the partition, including this
	// one, in decimal. A batch that was rolled back does not count.
	MetadataAttempt = "kafka_attempt"
)

// Unmarshal converts a record from any producer into a Watermill message. The UUID is never empty: it is
// Watermill's UUID header if present, else topic/partition/offset@timestamp, which is unique even if the topic was
// recreated. Headers become metadata, and a repeated header becomes a JSON array of its values. A record key or
// header value that is not text is stored in base64, under its name with the suffix "_base64".
func Unmarshal(record *kgo.Record) *message.Message {
	made := message.NewMessage("", record.Value)
	if most := len(record.Headers) + 6; most > 8 { // a map has room for 8 from the start
		made.Metadata = make(message.Metadata, most)
	}
	var several map[string][]string // the values of repeated headers
	for _, header := range record.Headers {
		if header.Key == subscription.UUIDHeader {
			made.UUID = string(header.Value)
			continue
		}
		if header.Key == "" || reserved(header.Key) || !subscription.IsText(header.Key) {
			continue
		}
		name, value := subscription.Text(header.Key, string(header.Value))
		first, again := made.Metadata[name]
		if !again {
			made.Metadata[name] = value
			continue
		}
		if several == nil {
			several = make(map[string][]string)
		}
		if several[name] == nil {
			several[name] = []string{first}
		}
		several[name] = append(several[name], value)
	}
	for name, all := range several {
		made.Metadata[name] = subscription.Joined(all)
	}
	at := placeOf(record)
	made.Metadata[MetadataTopic] = record.Topic
	made.Metadata[MetadataPartition] = at.partition
	made.Metadata[MetadataOffset] = at.offset
	made.Metadata[MetadataTimestamp] = at.timestamp
	if record.Key != nil {
		name, value := subscription.Text(MetadataKey, string(record.Key))
		made.Metadata[name] = value
	}
	if record.Value == nil {
		made.Metadata[MetadataTombstone] = "true"
	}
	if made.UUID == "" || !subscription.IsText(made.UUID) {
		made.UUID = at.whole
	}
	return made
}

// place is where a record is: topic/partition/offset@timestamp, and the parts of that.
type place struct{ whole, partition, offset, timestamp string }

// placeOf builds one string and slices it, to save allocations on every message.
func placeOf(record *kgo.Record) place {
	text := make([]byte, 0, 128)
	text = append(append(text, record.Topic...), '/')
	partition := len(text)
	text = append(strconv.AppendInt(text, int64(record.Partition), 10), '/')
	offset := len(text)
	text = append(strconv.AppendInt(text, record.Offset, 10), '@')
	timestamp := len(text)
	at := record.Timestamp.UTC()
	text = at.AppendFormat(text, time.RFC3339) // package time has a fast path only for this layout
	millisecond := at.Nanosecond() / int(time.Millisecond)
	text = append(text[:len(text)-1], '.', byte('0'+millisecond/100), byte('0'+millisecond/10%10), byte('0'+millisecond%10), 'Z')
	whole := string(text)
	return place{whole, whole[partition : offset-1], whole[offset : timestamp-1], whole[timestamp:]}
}

// reserved reports whether name is one of this package's metadata keys. Spring's dead letter headers also begin
// with kafka_, and are kept.
func reserved(name string) bool {
	switch strings.TrimSuffix(name, "_base64") {
	case MetadataTopic, MetadataPartition, MetadataOffset, MetadataTimestamp, MetadataKey, MetadataTombstone, MetadataAttempt:
		return true
	}
	return false
}

// Timestamp parses [MetadataTimestamp]. It fails for a message that did not come from [Unmarshal].
func Timestamp(msg *message.Message) (time.Time, error) {
	return time.Parse(time.RFC3339Nano, msg.Metadata.Get(MetadataTimestamp))
}
