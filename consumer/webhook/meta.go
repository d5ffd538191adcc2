package webhook

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/jsontree"
)

// HeaderMetaObject holds the object type of a [Meta] event: "whatsapp_business_account", "page", "instagram".
const HeaderMetaObject = "meta_object"

// Meta returns the Sender for WhatsApp, Messenger, Instagram and Facebook webhooks. verifyToken is the token that
// you chose for the endpoint, and secrets are the app secrets. It answers Meta's verification GET. Meta retries for
// 36 hours, or 7 days for WhatsApp.
//
// Each element of an entry's changes, messaging or standby is an event, scoped to the entry's id. Its type is the
// changed field, or the name of its list. A WhatsApp change with several messages or statuses is split into one
// re-encoded change for each, with only the contact that it is from or to. WhatsApp messages are identified by their
// id, and all other events by their content.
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

func readMetaEntry(entry *Request) (events []Event, err error) {
	messaging, _ := entry.list("messaging")
	standby, _ := entry.list("standby")
	changes, _ := entry.list("changes")
	if err := entry.roomFor(messaging.Len() + standby.Len() + changes.Len()); err != nil {
		return nil, err
	}
	events = slices.Concat(listedEvents(entry, "messaging", messaging), listedEvents(entry, "standby", standby))
	at := cmp.Or(entry.Field("time"), "0")
	for node := range changes.Items() {
		change := entry.element(node)
		found, err := whatsAppEvents(change)
		if err = cmp.Or(err, entry.roomFor(len(events)+len(found))); err != nil {
			return nil, err
		}
		if len(found) == 0 {
			// Only the entry's time distinguishes a change from an identical later one, such as a repeated like.
			found = []Event{{ID: []string{"changes", at, change.contentID()}, Type: change.Field("field"), Payload: change.Body}}
		}
		events = append(events, found...)
	}
	if len(events) == 0 { // it only names the fields that have changed
		events = []Event{{ID: []string{"entry", entry.contentID()}, Payload: entry.Body}}
	}
	scope := entry.Field("id")
	for n := range events {
		events[n].Scope = scope
	}
	return events, nil
}

// listedEvents are the elements of an entry's list. Each has a time of its own.
func listedEvents(entry *Request, name string, list jsontree.Node) (events []Event) {
	for element := range list.Items() {
		events = append(events, Event{ID: []string{name, entry.element(element).contentID()}, Type: name, Payload: element.Raw()})
	}
	return events
}
