package dedup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// Limits of JSON input.
//
// Invariant: what [ParseJSON] refuses is compared byte for byte in stored fingerprints, so these never change.
const (
	// MaxJSONBytes is the longest document that [ParseJSON] reads.
	MaxJSONBytes = 1 << 20
	// maxJSONDepth is how deep objects and lists may be nested in what becomes a [Value].
	maxJSONDepth = 64
)

// ParseJSON parses one document with exact numbers. Unlike encoding/json and the canonical JSON of RFC 8785, whose
// numbers are doubles, it distinguishes integers beyond 2^53. It refuses duplicate members, invalid UTF-8 and
// trailing data. Unpaired surrogates, such as "\ud83d" in truncated text, are preserved: they are valid in a
// fingerprint, but not in a key. Errors never quote the document.
func ParseJSON(document []byte) (Value, error) { return ParseJSONUpTo(document, MaxJSONBytes) }

// ParseJSONUpTo is [ParseJSON] for a document of up to maxBytes instead of [MaxJSONBytes]. The value can take 50 times
// as much memory as the document.
func ParseJSONUpTo(document []byte, maxBytes int) (Value, error) {
	if len(document) > maxBytes {
		return Value{}, fmt.Errorf("parse JSON: %d bytes, more than %d", len(document), maxBytes)
	}
	return parseJSON(document, func(root jsontree.Node) (Value, error) { return valueOf(root, 0) })
}

// ParseJSONFields is [ParseJSON] for a document of any size, of which only the fields at the dotted paths are needed:
// [Value.Lookup] finds those, and no others. The rest must be valid JSON in UTF-8 without duplicate members, but may
// have numbers of any length, and the 10,000 levels that encoding/json allows.
func ParseJSONFields(document []byte, paths ...string) (Value, error) {
	return parseJSON(document, func(root jsontree.Node) (Value, error) {
		if err := new(nameStack).checkDistinct(root); err != nil {
			return Value{}, err
		}
		return fieldsOf(root, paths)
	})
}

func parseJSON(document []byte, read func(root jsontree.Node) (Value, error)) (value Value, err error) {
	if !utf8.Valid(document) {
		return Value{}, errors.New("parse JSON: not valid UTF-8")
	}
	root, err := jsontree.Parse(document)
	if err == nil {
		value, err = read(root)
	}
	if err != nil {
		return Value{}, fmt.Errorf("parse JSON: %w", err)
	}
	return value, nil
}

// fieldsOf returns an object with only the members that the paths lead to, or through.
func fieldsOf(object jsontree.Node, paths []string) (Value, error) {
	var members []member
	for name, node := range object.Members() {
		text := name.ExactText()
		whole, within := follow(paths, text)
		if !whole && within == nil {
			continue
		}
		var value Value
		var err error
		if whole {
			if value, err = valueOf(node, 0); err != nil {
				err = fmt.Errorf("%w; name fields within it, or send it as a string", err)
			}
		} else {
			value, err = fieldsOf(node, within)
		}
		if err != nil {
			return Value{}, fmt.Errorf("field %q: %w", text, err) // the name is that of a path
		}
		members = append(members, member{string(text), value})
	}
	return objectOf(members), nil
}

// follow reports whether one of the paths ends at a member, and returns the rest of those that lead through it.
func follow(paths []string, name []byte) (ends bool, within []string) {
	for _, path := range paths {
		switch first, rest, nested := strings.Cut(path, "."); {
		case first != string(name):
		case nested:
			within = append(within, rest)
		default:
			ends = true
		}
	}
	return ends, within
}

// nameStack is room for the names of one object at a time.
type nameStack [][]byte

// checkDistinct refuses duplicate members at any depth: parsers differ in which one they use.
func (s *nameStack) checkDistinct(node jsontree.Node) error {
	for item := range node.Items() {
		if err := s.checkDistinct(item); err != nil {
			return err
		}
	}
	if !node.IsObject() {
		return nil
	}
	names := slices.Grow((*s)[:0], node.Len())
	for name := range node.Members() {
		names = append(names, name.ExactText())
	}
	slices.SortFunc(names, bytes.Compare)
	if *s = names; len(slices.CompactFunc(names, bytes.Equal)) < len(names) {
		return fmt.Errorf("duplicate member in the object at byte %d", node.Offset())
	}
	for _, value := range node.Members() {
		if err := s.checkDistinct(value); err != nil {
			return err
		}
	}
	return nil
}

func valueOf(node jsontree.Node, depth int) (Value, error) {
	if depth > maxJSONDepth {
		return Value{}, fmt.Errorf("nested deeper than %d", maxJSONDepth)
	}
	switch written := node.Raw(); written[0] {
	case '{':
		return membersOf(node, depth)
	case '[':
		return itemsOf(node, depth)
	case '"':
		text := string(node.ExactText())
		return Value{kind: stringKind, text: text, halves: !utf8.ValidString(text)}, nil
	case 'n':
		return NullValue(), nil
	case 't', 'f':
		return Bool(written[0] == 't'), nil
	}
	number, err := Number(string(node.Raw()))
	if err != nil {
		return Value{}, fmt.Errorf("number at byte %d: %w", node.Offset()+len(node.Raw()), err)
	}
	return number, nil
}

func membersOf(object jsontree.Node, depth int) (Value, error) {
	members := make([]member, 0, object.Len())
	seen := make(map[string]bool, cap(members))
	for name, node := range object.Members() {
		text := string(name.ExactText())
		if seen[text] {
			return Value{}, fmt.Errorf("duplicate member at byte %d", name.Offset()+len(name.Raw()))
		}
		value, err := valueOf(node, depth+1)
		if err != nil {
			return Value{}, err
		}
		members, seen[text] = append(members, member{text, value}), true
	}
	return objectOf(members), nil
}

func itemsOf(list jsontree.Node, depth int) (Value, error) {
	items := make([]Value, 0, list.Len())
	for node := range list.Items() {
		item, err := valueOf(node, depth+1)
		if err != nil {
			return Value{}, err
		}
		items = append(items, item)
	}
	return sequenceOf(listKind, items), nil
}
