package webhook

import (
	"cmp"
	"encoding/json"
	"net/http"
	"time"
)

// HeaderMetaObject holds the object type of a [Meta] event: "whatsapp_business_account", "page", "instagram".
const HeaderMetaObject = "meta_object"

// Meta returns the Sender for WhatsApp, Messenger, Instagram and Facebook webhooks. verifyToken is the token that
// you chose for the endpoint, and secrets are the app secrets. It answers Meta's verification GET. Meta retries for
// 36 hours, or 7 days for WhatsApp.
//
// Each element of an entry's changes, messaging or standby is an event, scoped to the entry's id. Its type is the
// changed field, or the name of its list. A WhatsApp change with several messages or statuses is split into one
// re-encoded change for each. WhatsApp messages are identified by their id, and all other events by their content.
func Meta(verifyToken string, secrets ...string) Sender {
	return Sender{
		Name:      "meta",
		Signature: HMAC{Secrets: secrets, Header: "X-Hub-Signature-256", Prefix: "sha256="},
		Events:    ReaderFunc(readMeta),
		Challenge: Challenge{
			Method: http.MethodGet, Echo: Place{Query: "hub.challenge"},
			Secret: Token{Query: "hub.verify_token", Values: Secrets{verifyToken}},
		},
		Resends:      7 * day,
		Timeout:      4 * time.Second, // Messenger waits for 5
		MaxBodyBytes: 3 << 20,         // what WhatsApp may send
	}
}

func readMeta(r *Request) ([]Event, error) {
	events, err := List{Field: "entry", Each: ReaderFunc(readMetaEntry)}.Read(r)
	object := r.Field("object")
	for n := range events {
		events[n].Headers = map[string]string{HeaderMetaObject: object}
	}
	return events, err
}

func readMetaEntry(entry *Request) (events []Event, _ error) {
	for _, list := range []string{"messaging", "standby"} {
		elements, _ := entry.list(list)
		for _, element := range elements { // each has a time of its own
			events = append(events, Event{ID: []string{list, contentID(element)}, Type: list, Payload: element})
		}
	}
	changes, _ := entry.list("changes")
	for _, change := range changes {
		found := whatsAppEvents(entry.part(change))
		if len(found) == 0 {
			// Only the entry's time distinguishes a change from an identical later one, such as a repeated like.
			id := []string{"changes", cmp.Or(entry.Field("time"), "0"), contentID(change)}
			found = []Event{{ID: id, Type: entry.part(change).Field("field"), Payload: change}}
		}
		events = append(events, found...)
	}
	if len(events) == 0 { // it only names the fields that have changed
		events = []Event{{ID: []string{"entry", contentID(entry.Body)}, Payload: entry.Body}}
	}
	for n := range events {
		events[n].Scope = entry.Field("id")
	}
	return events, nil
}

// whatsAppEvents are the messages and statuses of a change.
func whatsAppEvents(change *Request) (events []Event) {
	outer := membersOf(change.Body)
	value := membersOf(outer["value"])
	delete(value, "messages")
	delete(value, "statuses")
	for _, list := range []string{"messages", "statuses"} {
		elements, _ := change.list("value." + list)
		for _, element := range elements {
			id := []string{list, contentID(element)} // a status has the id of its message
			if message := change.part(element); list == "messages" && message.Field("id") != "" {
				id = []string{list, message.Field("id"), cmp.Or(message.Field("type"), "unknown")}
			}
			// These values were parsed from JSON, so Marshal cannot fail.
			value[list], _ = json.Marshal([]json.RawMessage{element})
			outer["value"], _ = json.Marshal(value)
			alone, _ := json.Marshal(outer)
			events = append(events, Event{ID: id, Type: change.Field("field"), Payload: alone})
		}
		delete(value, list)
	}
	if len(events) == 1 {
		events[0].Payload = change.Body
	}
	return events
}
