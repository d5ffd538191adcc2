package sqlqueue

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// row is a message in its table.
type row struct {
	place
	uuid              string
	payload, metadata []byte
	created           time.Time
	server            int64   // see serverStart
	after             []int64 // in a stream, the progress once it is acked; see package streams
	again             bool    // it is in a queue's lease that has run out
}

// place is where a message is. In queues the transaction is 0.
type place struct{ transaction, offset int64 }

// fields returns the scan targets, in the column order of the statements.
func (r *row) fields() []any {
	return []any{&r.transaction, &r.offset, &r.uuid, &r.payload, &r.metadata, &r.created, &r.server}
}

// serverStart identifies the server from which a row was read. Only that server may store its ack: another may have the row, and
// lack what its handler has committed.
const serverStart = `(extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint`

// serverOf returns the server of all rows, or 0 if they have several.
func serverOf(rows []*row) int64 {
	if len(rows) == 0 || slices.ContainsFunc(rows, func(other *row) bool { return other.server != rows[0].server }) {
		return 0
	}
	return rows[0].server
}

// delivery makes the message for one delivery.
func (r *row) delivery(ctx context.Context, from table) *message.Message {
	made := r.message()
	made.SetContext(ctx)
	consumer.WithStamp(made, r.created, "sql")
	from.annotate(made, r)
	return made
}

func (r *row) message() *message.Message {
	made := message.NewMessage(r.uuid, r.payload)
	made.Metadata = metadataOf(r.metadata)
	return made
}

// nul is the JSON escape of NUL, which Postgres text cannot hold.
var nul = []byte(`\u0000`)

// metadataOf parses a JSON object. Watermill's publishers write strings; other values, such as numbers, keep their
// JSON text. Anything but an object yields empty metadata, so that the message does not block later ones.
func metadataOf(object []byte) message.Metadata {
	metadata := make(message.Metadata)
	if !bytes.Contains(object, nul) && json.Unmarshal(object, &metadata) == nil && metadata != nil {
		return metadata
	}
	metadata = make(message.Metadata)
	var values map[string]json.RawMessage
	_ = json.Unmarshal(object, &values)
	for name, value := range values {
		var text string
		if string(value) == "null" {
			continue
		}
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		as, content := subscription.Text(name, text)
		metadata[as] = content
	}
	return metadata
}
