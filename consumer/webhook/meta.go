package webhook

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/text/jsontree"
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

// The events of a change repeat its metadata and their contact. Together they may repeat repeatedPerEvent bytes each,
// and repeatedTimes the change.
const (
	repeatedPerEvent = 512
	repeatedTimes    = 8
)

// whatsAppItem is a message or a status.
type whatsAppItem struct {
	list    string
	body    []byte
	id      []string
	people  []string // the names of whom it is from or to
	contact []byte
}

// whatsAppEvents are the messages and statuses of a change.
func whatsAppEvents(change *Request) ([]Event, error) {
	items, err := whatsAppItems(change)
	if err != nil || len(items) == 0 {
		return nil, err
	}
	field := change.Field("field")
	if len(items) == 1 {
		return []Event{{ID: items[0].id, Type: field, Payload: change.Body}}, nil
	}
	contacts, _ := change.list("value.contacts")
	head := whatsAppHead(change.root())
	repeated := len(head)*len(items) + matchContacts(items, contacts)
	if most := repeatedPerEvent*len(items) + repeatedTimes*len(change.Body); repeated > most {
		return nil, fmt.Errorf("%w: the events of a change would repeat %d bytes of it, more than %d", errTooMuch, repeated, most)
	}
	events := make([]Event, len(items))
	for n, item := range items {
		var contact []byte
		if item.contact != nil {
			contact = slices.Concat([]byte(`"contacts":[`), item.contact, []byte(`],`))
		}
		alone := slices.Concat(head, contact, []byte(`"`+item.list+`":[`), item.body, []byte(`]}}`))
		alone, _ = json.Marshal(json.RawMessage(alone)) // its parts are JSON
		events[n] = Event{ID: item.id, Type: field, Payload: alone}
	}
	return events, nil
}

func whatsAppItems(change *Request) (items []whatsAppItem, _ error) {
	for _, list := range []string{"messages", "statuses"} {
		elements, _ := change.list("value." + list)
		if err := change.roomFor(len(items) + elements.Len()); err != nil {
			return nil, err
		}
		for node := range elements.Items() {
			element := change.element(node)
			item := whatsAppItem{list: list, body: element.Body}
			if id := element.Field("id"); list == "messages" && id != "" {
				item.id = []string{list, id, cmp.Or(element.Field("type"), "unknown")}
			} else { // a status has the id of its message
				item.id = []string{list, element.contentID()}
			}
			item.people = fieldsOf(element, "from", "from_user_id", "recipient_id", "recipient_user_id")
			items = append(items, item)
		}
	}
	return items, nil
}

// fieldsOf returns those of the fields that are there.
func fieldsOf(r *Request, paths ...string) (texts []string) {
	for _, path := range paths {
		if text := r.Field(path); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// whatsAppHead is what each event of a change begins with: all but its messages, statuses and contacts. It ends within
// the value, before a member.
func whatsAppHead(change jsontree.Node) []byte {
	head := []byte{'{'}
	add := func(object jsontree.Node, except ...string) {
		for name, value := range object.Members() {
			if !slices.Contains(except, name.Text()) {
				head = append(append(append(append(head, name.Raw()...), ':'), value.Raw()...), ',')
			}
		}
	}
	add(change, "value")
	head = append(head, `"value":{`...)
	add(change.ByName()["value"], "messages", "statuses", "contacts")
	return head
}

// matchContacts gives each item the contact of its person, and returns their total size. A contact's wa_id can differ
// from the number in its messages, so the only contact is also that of the only person.
func matchContacts(items []whatsAppItem, contacts jsontree.Node) (size int) {
	byName := make(map[string][]byte)
	var last []byte
	for node := range contacts.Items() {
		last = node.Raw()
		for _, name := range fieldsOf(new(Request).element(node), "wa_id", "user_id") {
			byName[name] = last
		}
	}
	alone := contacts.Len() == 1 && !slices.ContainsFunc(items, func(one whatsAppItem) bool { return !slices.Equal(one.people, items[0].people) })
	for n := range items {
		item := &items[n]
		if at := slices.IndexFunc(item.people, func(name string) bool { return byName[name] != nil }); at >= 0 {
			item.contact = byName[item.people[at]]
		} else if alone {
			item.contact = last
		}
		size += len(item.contact)
	}
	return size
}
