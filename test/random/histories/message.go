package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/outbox"
)

// The types of messages. Every deployment handles the first two, and none the last. Only changed has versions.
const (
	credited   = "Credited"
	changed    = "Changed"
	frozen     = "Frozen"
	creditedV2 = "CreditedV2"
	foreign    = "Shipped"
)

// intent is what a producer means. Its words are a type, and these:
//
//	other-account  it has the second of two ordering keys
//	late           its version is older than those of the two intents before it
//	flaky          its first run fails
//	broken         it fails until the next step "fix"
type intent struct {
	id     string
	number int // from 1, in the order of sending
	words
}

func (i *intent) kind() string    { return i.OneOf(credited, changed, frozen, creditedV2, foreign) }
func (i *intent) account() string { return i.OneOf("account", "other-account") }
func (i *intent) cents() int64    { return int64(100 + i.number) }

func (i *intent) version() int {
	if i.Has("late") {
		return 10*i.number + 5
	}
	return 10*i.number + 30
}

// supersedes reports whether i is a newer version of the entity of other.
func (i *intent) supersedes(other *intent) bool {
	return i.kind() == changed && other.kind() == changed && i.account() == other.account() && i.version() > other.version()
}

// sent is a message of an intent. The UUID of the first is the intent's id.
type sent struct {
	*intent
	uuid string
	how  words // a spelling, and "keyed" if it has an ordering key
}

// wire is a message before it is encoded.
type wire struct{ header, kind, payload, otherHeader, otherValue string }

// spelling is how some producers write a message. It must give the right value or a dead letter.
type spelling struct {
	name   string
	weight int
	apply  func(w *wire)
}

func inHeader(name string) func(*wire) { return func(w *wire) { w.header = name } }

func replacing(pairs ...string) func(*wire) {
	return func(w *wire) { w.payload = strings.NewReplacer(pairs...).Replace(w.payload) }
}

func aliasOf(kind string) string { return "bank." + strings.ToLower(kind) + ".v1" }

var spellings = []spelling{
	{"aliases", 8, func(w *wire) { w.kind = aliasOf(w.kind) }},
	{"camel-case", 1, replacing("total_cents", "totalCents")},
	{"capitals", 1, replacing(`"id"`, `"ID"`, `"account":`, `"Account":`)},
	{"member-twice", 1, replacing("}", `,"id":"m0"}`)},
	{"near-member", 1, replacing("}", `,"ID":"m0"}`)},
	{"pretty", 1, replacing(",", ",\n  ", `"m`, `"\u006d`, "}", `, "more": [1]}`)},
	{"cloudevent", 1, inHeader("ce_type")},
	{"http-case", 1, inHeader("Ce-Type")},
	{"named-sender", 2, func(w *wire) { w.header, w.otherHeader, w.otherValue = "ce_type", "name", "checkout-service" }},
	{"spring", 1, func(w *wire) { w.header, w.kind = "__TypeId__", "com.example.bank."+w.kind }},
	{"nservicebus", 1, func(w *wire) {
		w.header, w.kind = "NServiceBus.EnclosedMessageTypes", "Bank."+w.kind+", Bank, Version=1.0.0.0, Culture=neutral, PublicKeyToken=null"
	}},
	{"untyped", 1, inHeader("")},
	{"structured", 1, func(w *wire) { inEnvelope(w); w.header = "" }},
	{"typed-envelope", 1, inEnvelope},
}

func inEnvelope(w *wire) {
	w.otherHeader, w.otherValue = "content-type", "application/cloudevents+json"
	w.payload = fmt.Sprintf(`{"specversion":"1.0","type":%q,"source":"/bank","id":"m0","data":%s}`, w.kind, w.payload)
}

func (s *sent) message() *message.Message {
	at := time.Date(2025, 1, 1, 0, 0, s.version(), 0, time.UTC).Format(time.RFC3339)
	w := wire{header: "name", kind: s.kind(), payload: fmt.Sprintf(`{"id":%q,"ref":%q,"account":%q,"owner":%q,"total_cents":%d,"seq":%d,"at":%q}`,
		s.id, refOf(s.id), s.account(), "owner of "+s.account(), s.cents(), s.version(), at)}
	for _, one := range spellings {
		if s.how.Has(one.name) {
			one.apply(&w)
		}
	}
	msg := message.NewMessage(s.uuid, []byte(w.payload))
	msg.Metadata[w.header], msg.Metadata[w.otherHeader] = w.kind, w.otherValue
	if delete(msg.Metadata, ""); s.how.Has("keyed") {
		msg.Metadata[outbox.MetadataKey] = s.account()
	}
	return msg
}

// refOf returns an intent's second identifier, which is a part of no other.
func refOf(id string) string { return "(" + id + ")" }

// spelling returns its name, or "" for the usual one.
func (s *sent) spelling() string {
	for _, one := range spellings {
		if s.how.Has(one.name) {
			return one.name
		}
	}
	return ""
}
