package statement

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
)

// maxDepth limits the nesting of lists. A list of pages has three levels.
const maxDepth = 8

var errBrokenJSON = errors.New("JSON breaks off, or is not valid: download the file again; comments and a comma after the last member are no JSON")

// jsonReader reads objects: one after another, in arrays, or in the pages of an API.
type jsonReader struct {
	*reader
	decoder        *json.Decoder
	entries        int
	more, lastPage bool // a page has said that others follow, or that none does
	head           *head
	form           *layout
}

// jsonObject is a row, an event or a page.
type jsonObject struct {
	names, values cells // of members; non-scalar values are empty
	event         stripeEvent
	page, keyed   bool // it has a list; it has the member idempotency_key
}

func (o *jsonObject) value(name string) string { return o.values.at(slices.Index(o.names, name)) }

func (r *reader) json() error {
	j := &jsonReader{reader: r, decoder: json.NewDecoder(r.in)}
	j.decoder.UseNumber()
	r.Format, r.Notation.International, r.Notation.JSON = "JSON", true, true
	err := j.list(0)
	if err != nil {
		return fmt.Errorf("entry %d: %w", j.entries+1, err)
	}
	if j.more && !j.lastPage {
		r.Gap = "each page says has_more: append the pages that follow to the file"
	}
	return nil
}

// list reads up to the end of an array, or at depth 0 to that of the file.
func (j *jsonReader) list(depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("lists lie more than %d deep: make one list of them", maxDepth)
	}
	for {
		j.beginRow()
		token, err := j.decoder.Token()
		switch {
		case depth == 0 && errors.Is(err, io.EOF), token == json.Delim(']'):
			return nil
		case err != nil:
			err = errBrokenJSON // the decoder's error quotes the input
		case token == json.Delim('['):
			err = j.list(depth + 1)
		case token == json.Delim('{'):
			err = j.object(depth)
		default:
			err = errors.New("it is no JSON object: write an object for each payment")
		}
		if err != nil {
			return err
		}
	}
}

// members calls read to consume each member's value, up to the end of the object.
func (j *jsonReader) members(read func(name string) error) error {
	for {
		token, err := j.decoder.Token()
		if err != nil {
			return errBrokenJSON
		}
		name, isName := token.(string)
		if !isName {
			return nil
		}
		if err := read(fold(name)); err != nil {
			return err
		}
	}
}

// decode reads a value, skipping parts of an unexpected type.
func (j *jsonReader) decode(into any) error {
	err := j.decoder.Decode(into)
	if _, otherType := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !otherType {
		return errBrokenJSON
	}
	return nil
}

func (j *jsonReader) object(depth int) error {
	o := jsonObject{names: make(cells, 0, 8), values: make(cells, 0, 8)}
	err := j.members(func(name string) error {
		switch {
		case name == "data" && !o.keyed:
			return j.data(&o, depth)
		case name == "request":
			return j.decode(&o.event.request)
		}
		o.keyed = o.keyed || name == "idempotencykey"
		var value any
		err := j.decode(&value)
		o.names, o.values = append(o.names, name), append(o.values, textOf(value))
		return err
	})
	switch {
	case err != nil:
		return err
	case o.page && !o.keyed:
		more := fold(o.value("hasmore")) == "true"
		j.more, j.lastPage = j.more || more, j.lastPage || !more
		return nil
	case o.event.object != nil && o.value("type") != "":
		j.Format, j.Keyed = "Stripe's events", true
		err = j.emit(o.event.row(o.value("type"), j.named.Reference))
	default:
		err = j.plainRow(&o)
	}
	if err == nil {
		j.entries++
	}
	return err
}

// data reads the member that holds the list of a page, or the object of an event.
func (j *jsonReader) data(o *jsonObject, depth int) error {
	switch token, err := j.decoder.Token(); {
	case err != nil:
		return errBrokenJSON
	case token == json.Delim('['):
		o.page = true
		return j.list(depth + 1)
	case token == json.Delim('{'):
		return j.members(func(name string) error {
			switch name {
			case "object":
				return j.decode(&o.event.object)
			case "previousattributes":
				return j.decode(&o.event.previous)
			}
			return j.decode(new(struct{}))
		})
	}
	return nil
}

// plainRow reads an object as the row of a table whose head is the names of its members.
func (j *jsonReader) plainRow(o *jsonObject) error {
	if at := slices.Index(o.names, "tookeffect"); at >= 0 && o.values[at] == "" { // null says nothing
		o.names, o.values = slices.Delete(o.names, at, at+1), slices.Delete(o.values, at, at+1)
	}
	if j.head == nil || !j.head.is(o.names) {
		j.head = newHead(o.names)
		j.form = j.layoutOf(j.head)
	}
	if j.form == nil {
		return fmt.Errorf("it is no event of Stripe's /v1/events with type and data.object, and has no member %s: name the member by --key-column or --reference-column",
			cmp.Or(j.named.Key, j.named.Reference, "idempotency_key"))
	}
	row, err := j.head.row(j.form, o.values)
	if err = cmp.Or(j.head.err, err); err != nil {
		return err
	}
	return j.emit(row)
}

// textOf returns a scalar as text, and "" for any other value.
func textOf(value any) string {
	switch value := value.(type) {
	case string:
		return tidy(value)
	case json.Number:
		return value.String()
	case bool:
		return strconv.FormatBool(value)
	}
	return ""
}
