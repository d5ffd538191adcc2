package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"

	"github.com/oncebox/oncebox/internal/stored/typedkey"
	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// Place locates a value in a request: in a header, a JSON field or the query.
type Place struct {
	// Header is the name of a header.
	Header string
	// Field is the dotted path of a string or an integer in the JSON body, such as "data.id". It is used if Header
	// is empty.
	Field string
	// Query is the name of a URL parameter. It is used if Header and Field are empty.
	Query string
}

// OneEvent is a [Reader] for requests whose whole body is one event.
type OneEvent struct {
	// ID locates the parts of the event's ID, which must all be present. Names that suggest a value that changes
	// between retries, such as a time or a nonce, are rejected. Required unless ByContent is set.
	ID []Place
	// Scope locates the event's scope; see [Event]. Optional, and a request may omit the value.
	Scope Place
	// Type locates the event's type. Optional, and a request may omit the value.
	Type Place
	// AnyBody accepts a body that is not JSON.
	AnyBody bool
	// Sure skips the check of the names in ID, to allow one such as "X-Delivery". Set it only if you know that the
	// values are the same on every retry.
	Sure bool
	// ByContent adds a digest of the event to its ID, for senders that provide no unique ID. Events with equal
	// content are then duplicates, so each must contain its own timestamp or number. Whitespace and the order of
	// JSON members are ignored.
	//
	// The comparison also ignores differences in invalid Unicode. Of a repeated JSON member, only the last value counts.
	ByContent bool
	// Except lists the dotted paths of fields that ByContent ignores because they change between retries. Defaults
	// to none.
	Except []string
}

func (o OneEvent) check() error {
	var wrong []error
	if len(o.Except) > 0 && !o.ByContent {
		wrong = append(wrong, errors.New("Except: goes with ByContent"))
	}
	if len(o.ID) == 0 && !o.ByContent {
		wrong = append(wrong, errors.New("ID: no place is given"))
	}
	for _, place := range o.ID {
		if place == (Place{}) {
			wrong = append(wrong, errors.New("ID: a place is empty"))
		}
		if err := typedkey.VetName(cmp.Or(place.Header, place.Field, place.Query)); err != nil && !o.Sure {
			wrong = append(wrong, fmt.Errorf("ID: %w; if it is, set Sure", err))
		}
	}
	return errors.Join(wrong...)
}

// Read returns the request's event.
func (o OneEvent) Read(r *Request) ([]Event, error) {
	if !o.AnyBody && !r.root().Exists() {
		return nil, errNotJSON
	}
	event := Event{Payload: r.Body}
	for _, place := range o.ID {
		part, err := place.find(r)
		if err != nil {
			return nil, fmt.Errorf("id: %w", err)
		}
		event.ID = append(event.ID, part)
	}
	if o.ByContent {
		event.ID = append(event.ID, r.contentID(o.Except...))
	}
	event.Scope, _ = o.Scope.find(r)
	event.Type, _ = o.Type.find(r)
	return []Event{event}, nil
}

func (p Place) find(r *Request) (string, error) {
	switch {
	case p.Header != "":
		return r.Header.Get(p.Header), nil
	case p.Field != "":
		return r.text(p.Field)
	case p.Query != "":
		query, _ := url.ParseQuery(r.Query) // on error it still holds the valid parameters
		return query.Get(p.Query), nil
	}
	return "", nil
}

// List is a [Reader] for requests that carry their events in a JSON array. Each event has its own claim, so the
// sender may regroup events when it retries.
type List struct {
	// Field is the dotted path of the list: "events". Defaults to the body itself.
	Field string
	// Each reads an element as if it were the request body: a [OneEvent], or a List for nested arrays. Required.
	Each Reader
}

func (l List) check() error { return checkPart("Each", l.Each) }

// Read returns the events of all readable elements, and the first error among the others. It returns none if there are
// more than [Config].MaxBodyBytes allows.
func (l List) Read(r *Request) (events []Event, fault error) {
	elements, err := r.list(l.Field)
	if err != nil {
		return nil, err
	}
	count, n := elements.Len(), 0
	if err := r.roomFor(count); err != nil {
		return nil, err
	}
	for element := range elements.Items() {
		found, err := l.Each.Read(r.element(element))
		if errors.Is(err, errTooMuch) {
			return nil, err
		}
		if err := r.roomFor(len(events) + len(found)); err != nil {
			return nil, err
		}
		events = append(events, found...)
		if n++; err != nil && fault == nil {
			fault = fmt.Errorf("element %d of %d: %w", n, count, err)
		}
	}
	return events, fault
}

// list returns the list at a dotted path, or the body if that is one.
func (r *Request) list(path string) (list jsontree.Node, err error) {
	if list = r.root(); path != "" {
		if list, err = r.at(path); err != nil {
			return list, fmt.Errorf("list %s: %w", path, err)
		}
	}
	if !list.IsList() {
		return jsontree.Node{}, errNotList
	}
	return list, nil
}
