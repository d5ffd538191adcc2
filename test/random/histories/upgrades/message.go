package upgrades

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// sent is a step such as "send o1 refund event_type alias". Its name is the ID of its intent, so a second step with that name is a
// producer's retry. Its words are a kind, the keys of the tables below, and these:
//
//	abroad     it goes to the second database
//	dearer     it has another amount
//	late       it is an old version
//	broken     it is no JSON
//	nameless   no header names its type
//	keyed      it has an ordering key
//	fails, unanswered, throttled   its booking or its payment fails until the story says "mend"
type sent struct {
	script.Step
	uuid string
}

var kinds = map[string]shop.Kind{"order": shop.Orders, "refund": shop.Refunds, "change": shop.Changes, "scan": shop.Scans, "lookalike": shop.Lookalikes}

// typeHeaders are where producers name a type. The usual one is "name". The program's TypeOf reads "kind".
var typeHeaders = []string{"ce_type", "amqp_type", "event_type", "type", "__TypeId__", "message-type", "Ce-Type", "kind"}

// namings are how they name it there, and in envelopes.
var namings = map[string]func(shop.Kind) string{
	"alias":   func(k shop.Kind) string { return k.Alias },
	"class":   func(k shop.Kind) string { return "com.example." + k.Name },
	"package": func(k shop.Kind) string { return "shop." + k.Name },
}

// extras are headers that look as if they named a type.
var extras = map[string][2]string{
	"says-json":    {"type", "application/json"},
	"says-event":   {"messageType", "event"},
	"says-scanned": {"eventType", shop.Scans.Name}, // passed on from another message
	"says-refund":  {"event-type", shop.Refunds.Name},
}

// oddities change a document.
var oddities = map[string]func(m sent, document string) string{
	"repeated":       func(m sent, d string) string { return adding(d, `"cents":`+m.cents()) },
	"repeated-key":   func(m sent, d string) string { return adding(d, `"order_id":"`+m.Name+`"`) },
	"overwritten":    func(_ sent, d string) string { return adding(d, `"cents":1`) },
	"repeated-other": func(_ sent, d string) string { return adding(d, `"trace":1,"trace":2`) },
	"both-spellings": func(_ sent, d string) string { return adding(d, `"orderId":"legacy-7"`) },
	"both-cases":     func(_ sent, d string) string { return adding(d, `"Note":"first"`) },
	"near-member":    func(_ sent, d string) string { return strings.Replace(d, `"note":"thanks"`, `"no_te":{"a":1}`, 1) },
	"own-id":         func(_ sent, d string) string { return adding(d, `"id":"row-7"`) },
	"own-type":       func(_ sent, d string) string { return adding(d, `"type":"express","specversion":"2"`) },
	"own-detail":     func(_ sent, d string) string { return adding(d, `"detail-type":"gift","detail":{"cents":5}`) },
	"capitals":       replacing(`"order_id"`, `"ORDER_ID"`),
	"camel":          replacing(`"order_id"`, `"orderId"`),
	"latin1":         replacing("thanks", "gr\xfc\xdfe"),
	"surrogate":      replacing("thanks", `\ud83d`),
	"null":           replacing(`"thanks"`, "null"),
	"decimal":        replacing(`,"account"`, `.0,"account"`),
	"pretty":         replacing(`,"`, ",\n  \""),
	"bom":            func(_ sent, d string) string { return "\ufeff" + d },
}

// adding puts members first.
func adding(document, members string) string {
	return strings.Replace(document, "{", "{"+members+",", 1)
}

func replacing(old, by string) func(sent, string) string {
	return func(_ sent, document string) string { return strings.ReplaceAll(document, old, by) }
}

// envelopes are formats for the ID, the type, the document, and the document as a string.
var envelopes = map[string]string{
	"cloudevent":  `{"specversion":"1.0","id":%[1]q,"source":"/shop","type":%[2]q,"data":%[3]s}`,
	"eventbridge": `{"id":%[1]q,"detail-type":%[2]q,"detail":%[3]s}`,
	"connect":     `{"schema":null,"payload":%[3]s}`,
	"sns":         `{"Type":"Notification","TopicArn":"orders","MessageId":%[1]q,"Message":%[4]q}`,
}

func keysOf[T any](table map[string]T) []string { return slices.Sorted(maps.Keys(table)) }

func (m sent) kind() shop.Kind { return kinds[m.OneOf("order", keysOf(kinds)...)] }

func (m sent) database() int {
	if m.Has("abroad") {
		return 1
	}
	return 0
}

func (m sent) cents() string {
	cents := 100 + int(crc32.ChecksumIEEE([]byte(m.Name))%900)
	if m.Has("dearer") {
		cents += 1000
	}
	return strconv.Itoa(cents)
}

// number is that in its name. It gives it one of two accounts, and its version.
func (m sent) number() int {
	number, _ := strconv.Atoi(strings.TrimLeft(m.Name, "abcdefghijklmnopqrstuvwxyz")) // or zero
	return number
}

func (m sent) account() string { return fmt.Sprint("a", m.number()%2) }

func (m sent) version() int {
	if m.Has("late") {
		return 1
	}
	return 2 + m.number()
}

func (m sent) typeName() string {
	if naming := namings[m.OneOf("", keysOf(namings)...)]; naming != nil {
		return naming(m.kind())
	}
	return m.kind().Name
}

func (m sent) headers() map[string]string {
	all := map[string]string{"intent": m.kind().Name + "/" + m.Name}
	for _, word := range m.Words {
		if extra, is := extras[word]; is {
			all[extra[0]] = extra[1]
		}
	}
	if !m.Has("nameless") {
		all[m.OneOf("name", typeHeaders...)] = m.typeName()
	}
	if m.Has("keyed") {
		all[outbox.MetadataKey] = m.account()
	}
	return all
}

// document is the payload without its envelope.
func (m sent) document() string {
	document := fmt.Sprintf(`{"order_id":%q,"cents":%s,"account":%q,"seq":%d,"note":"thanks"}`, m.Name, m.cents(), m.account(), m.version())
	if m.kind() == shop.Scans {
		document = fmt.Sprintf(`{"parcel":%q}`, m.Name)
	}
	for _, word := range m.Words {
		if change := oddities[word]; change != nil {
			document = change(m, document)
		}
	}
	return document
}

func (m sent) payload() string {
	document := m.document()
	if format := envelopes[m.OneOf("", keysOf(envelopes)...)]; format != "" {
		document = fmt.Sprintf(format, m.Name, m.typeName(), document, document)
	}
	if m.Has("broken") {
		return document[:len(document)/2]
	}
	return document
}
