package webhook

import (
	"encoding/json"
	"fmt"
)

// List is a [Reader] for requests that carry their events in a JSON array. Each event has its own claim, so the
// sender may regroup events when it retries.
type List struct {
	// Field is the dotted path of the list: "events". Defaults to the body itself.
	Field string
	// Each reads an element as if it were the request body: a [OneEvent], or a List for nested arrays. Required.
	Each Reader
}

func (l List) check() error { return checkPart("Each", l.Each) }

// Read returns the events of all readable elements, and the first error among the others.
func (l List) Read(r *Request) (events []Event, fault error) {
	elements, err := r.list(l.Field)
	if err != nil {
		return nil, err
	}
	for n, element := range elements {
		found, err := l.Each.Read(r.part(element))
		events = append(events, found...)
		if err != nil && fault == nil {
			fault = fmt.Errorf("element %d of %d: %w", n+1, len(elements), err)
		}
	}
	return events, fault
}

// list returns the elements at a dotted path, or those of the body, as they were received.
func (r *Request) list(path string) (elements []json.RawMessage, err error) {
	raw := r.Body
	if path != "" {
		if raw, err = r.raw(path); err != nil {
			return nil, fmt.Errorf("list %s: %w", path, err)
		}
	}
	if json.Unmarshal(raw, &elements) != nil || elements == nil {
		return nil, errNotList // the decoder's own error may quote the body
	}
	return elements, nil
}
