package payload

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/jsontree"
)

var byteOrderMark = []byte("\ufeff")

// Trim returns a document without a byte order mark and white space at its start.
func Trim(document []byte) []byte {
	return bytes.TrimLeft(bytes.TrimPrefix(document, byteOrderMark), " \t\r\n")
}

// Fit returns a document in which each field has at most one member, under its exact name. That is the given one if it
// needs no change. absent are the tagged fields that it lacks, and that have never come. Time is linear in its size.
func (p *Plan) Fit(document []byte) (fitted []byte, absent []*Field, err error) {
	document = bytes.TrimPrefix(document, byteOrderMark)
	root, err := jsontree.Parse(document)
	if err != nil {
		return nil, nil, fmt.Errorf("payload of %d bytes is not JSON in UTF-8: %w", len(document), err)
	}
	var f fitting
	if err := f.value(p, root); err != nil {
		if slices.Reverse(f.path); len(f.path) == 0 {
			return nil, nil, fmt.Errorf("payload %w", err)
		}
		return nil, nil, fmt.Errorf("JSON field %q: %w", strings.Join(f.path, "."), err)
	}
	return f.apply(document), f.absent, nil
}

// fitting is one call of Fit.
type fitting struct {
	edits  []edit
	absent []*Field
	path   []string // to the error, innermost first
}

// edit replaces a name or a number.
type edit struct {
	of jsontree.Node
	by []byte
}

// hide gives a member a name that no field has.
func (f *fitting) hide(name jsontree.Node) { f.edits = append(f.edits, edit{name, []byte(`""`)}) }

func (f *fitting) apply(document []byte) []byte {
	if len(f.edits) == 0 {
		return document
	}
	slices.SortFunc(f.edits, func(a, b edit) int { return a.of.Offset() - b.of.Offset() })
	fitted, done := make([]byte, 0, len(document)+len(f.edits)), 0
	for _, one := range f.edits {
		fitted = append(append(fitted, document[done:one.of.Offset()]...), one.by...)
		done = one.of.Offset() + len(one.of.Raw())
	}
	return append(fitted, document[done:]...)
}

const wayOut = "correct the producer, or Describe the type with a Decode, and redrive"

var (
	errNotUTF8     = errors.New("has text that is not UTF-8: " + wayOut)
	errTwice       = errors.New("is in the payload twice: " + wayOut)
	errTwiceWithin = errors.New("has a member twice: " + wayOut)
	errSpellings   = errors.New("is in the payload in two other spellings, with different values: give the field the exact name of one, and redrive")
)

func (f *fitting) value(p *Plan, n jsontree.Node) error {
	switch {
	case p.opaque && p.kind == reflect.Slice && !p.compared: // a json.RawMessage keeps every byte
		return nil
	case n.IsString():
		return checkText(n, p.compared)
	case n.IsObject() && p.kind == reflect.Struct && !p.opaque:
		return f.fields(p, n)
	case n.IsObject(), n.IsList():
		return f.collection(p, n)
	case p.kind >= reflect.Int && p.kind <= reflect.Uint64 && !p.opaque:
		if whole, fraction, has := bytes.Cut(n.Raw(), []byte(".")); has && len(bytes.Trim(fraction, "0")) == 0 && len(whole) <= exactDigits {
			f.edits = append(f.edits, edit{n, whole})
		}
	}
	return nil
}

// exactDigits is how many digits a number keeps in a producer that has held it as a float.
const exactDigits = 15

// checkText lets half of a surrogate pair pass where nothing is compared: JavaScript leaves one when it cuts a text.
func checkText(n jsontree.Node, compared bool) error {
	if !utf8.Valid(n.Raw()) || compared && !utf8.Valid(n.ExactText()) {
		return errNotUTF8
	}
	return nil
}

// collection fits a list, or an object whose members are not known in advance.
func (f *fitting) collection(p *Plan, n jsontree.Node) error {
	items := p.items
	if items == nil || p.opaque {
		items = &Plan{kind: reflect.Interface, compared: p.compared}
	}
	for item := range n.Items() {
		if err := f.value(items, item); err != nil {
			return err
		}
	}
	seen := make(map[string]jsontree.Node)
	for name, value := range n.Members() {
		if first, twice := seen[string(name.ExactText())]; twice && (p.compared || differ(first, value)) {
			return errTwiceWithin
		}
		seen[string(name.ExactText())] = value
		if err := checkText(name, p.compared); err != nil {
			return err
		}
		if err := f.value(items, value); err != nil {
			return err
		}
	}
	return nil
}

func differ(a, b jsontree.Node) bool { return !bytes.Equal(a.Raw(), b.Raw()) }

// choice is the member that a field gets.
type choice struct {
	name, value jsontree.Node
	exact       bool
	doubt       error
}

// fields fits an object to a struct. A member with the exact name wins over all other spellings.
func (f *fitting) fields(p *Plan, object jsontree.Node) error {
	var room [16]choice
	chosen := slices.Grow(room[:0], len(p.fields))[:len(p.fields)]
	for name, value := range object.Members() {
		i, exact := p.find(name.ExactText())
		if i < 0 {
			continue
		}
		c, loser := &chosen[i], name
		switch {
		case !c.name.Exists(), exact && !c.exact:
			loser, *c = c.name, choice{name: name, value: value, exact: exact}
		case exact && (p.fields[i].plan.compared || differ(c.value, value)):
			c.doubt = errTwice
		case !c.exact && differ(c.value, value):
			c.doubt = errSpellings
		}
		if loser.Exists() {
			f.hide(loser)
		}
	}
	for i, field := range p.fields {
		if err := f.field(field, chosen[i]); err != nil {
			f.path = append(f.path, field.name)
			return err
		}
	}
	return nil
}

func (f *fitting) field(field *Field, c choice) error {
	switch {
	case field.patience == 0, field.hasCome.Load():
	case c.name.Exists() && string(c.value.Raw()) != "null":
		field.hasCome.Store(true)
	case !slices.Contains(f.absent, field):
		f.absent = append(f.absent, field)
	}
	if !c.name.Exists() || c.doubt != nil {
		return c.doubt
	}
	if !c.exact {
		f.edits = append(f.edits, edit{c.name, jsontree.AppendString(nil, field.name)})
	}
	return f.value(field.plan, c.value)
}
