package jetstream

import (
	"strconv"
	"strings"

	natsgo "github.com/nats-io/nats.go"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// message converts a message. Headers that NATS would refuse or change go into one that consumer/nats decodes.
func (s *Sink) message(page outbox.Page, one store.Outgoing, origin string) *natsgo.Msg {
	all := make(natsgo.Header, len(one.Headers)+6)
	values := make([]string, 0, len(one.Headers)+6) // of all headers, in one piece of memory
	encoded := ""
	set := func(name, value string) {
		if sent, named := headers.NATSValue(value), headers.IsNATSName(name); sent != value || !named {
			encoded = headers.AppendNATSEncoded(encoded, name, value)
			if value = sent; !named {
				return
			}
		}
		values = append(values, value)
		all[name] = values[len(values)-1 : len(values) : len(values)]
	}
	wire := headers.WireOf(one.Headers, headers.NATS)
	for _, field := range wire.Headers { // of a redriven message
		if name := string(field.Name); headers.IsNATSName(name) && !isSinks(name) {
			all.Add(name, string(field.Value))
		}
	}
	for name, value := range one.Headers {
		if headers.IsNATSServers(name) {
			encoded = headers.AppendNATSEncoded(encoded, name, value)
		} else if !isSinks(name) && all[name] == nil && (name != HeaderKey || one.Key == "") {
			set(name, value)
		}
	}
	id, row := one.ID, rowOf(page, one)
	if headers.NATSValue(id) != id { // trimmed, it may be the ID of another message
		id = headers.NATSOwnID(id, row)
	}
	set(natsgo.MsgIdHdr, id)
	set(uuidHeader, one.ID)
	set(headerOutbox, origin)
	set(headers.NATSRow, row)
	if one.Key != "" {
		set(HeaderKey, one.Key)
		set(headerNumber, strconv.FormatInt(one.Number, 10))
	}
	if encoded != "" {
		all.Set(headers.NATSEncoded, encoded)
	}
	return &natsgo.Msg{Subject: s.config.Subject(one.Topic), Header: all, Data: one.Payload}
}

// isSinks reports whether only the sink may set a header. A handler may have passed on those of another message.
func isSinks(name string) bool {
	switch name {
	case uuidHeader, headerOutbox, headerNumber, headers.NATSRow, headers.NATSEncoded, headers.OnWire:
		return true
	}
	return strings.HasPrefix(name, serverPrefix)
}

// rowOf identifies a message among those with its ID. It leaves out the message's number, because a handler that runs
// again after a failover appends the same message under another one.
func rowOf(page outbox.Page, one store.Outgoing) string {
	const digits = 16 // only messages with one ID are compared
	return headers.Digest(page.Origin + "\n" + one.Topic + "\n" + redriveOf(one) + "\n" + one.ID)[:digits]
}

// redriveOf tells a redriven copy from its original, for which it is empty.
func redriveOf(one store.Outgoing) string {
	return one.Headers[store.HeaderRedriven] + one.Headers[headers.Redrive]
}

func origin(id string, bucket int) string { return id + "/" + strconv.Itoa(bucket) }
