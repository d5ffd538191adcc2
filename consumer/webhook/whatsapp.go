package webhook

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/internal/jsontree"
)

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
