// Package jsontree indexes a JSON document, so that its parts can be visited in any order without decoding or copying
// them. Time and memory are linear in its size, however deep it is. It accepts what [json.Valid] accepts.
// The package also checks that a value comes back from JSON as it went in.
package jsontree

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
)

// MaxDepth is how many objects and lists may be open at once. It is the limit of encoding/json.
const MaxDepth = 10_000

// Node is a value, or the name of a member. The zero Node is absent.
type Node struct {
	tree *tree
	at   int32
}

type tree struct {
	document []byte
	spans    []span   // in the order of the document
	few      [14]span // is room for those of a small one
}

// span is where a node is written. next is the index of the first span that is not within it.
type span struct{ start, end, next int32 }

// Parse indexes a document, which must not change afterwards. Errors never quote it.
func Parse(document []byte) (Node, error) {
	if len(document) >= math.MaxInt32 {
		return Node{}, fmt.Errorf("%d bytes, more than 2 GiB", len(document))
	}
	made := &tree{document: document}
	s := scanner{document: document, spans: made.few[:0]}
	if !s.whole() {
		return Node{}, faultOf(document)
	}
	made.spans = s.spans
	return Node{tree: made}, nil
}

// faultOf says why a document is invalid. The decoder's own error quotes the input.
func faultOf(document []byte) error {
	broken, is := errors.AsType[*json.SyntaxError](json.Unmarshal(document, new(struct{})))
	switch {
	case !is:
		return errors.New("malformed")
	case strings.Contains(broken.Error(), "exceeded max depth"):
		return fmt.Errorf("nested deeper than %d at byte %d", MaxDepth, broken.Offset)
	case strings.Contains(broken.Error(), "after top-level value"):
		return errors.New("something follows the document")
	}
	return fmt.Errorf("malformed at byte %d", broken.Offset)
}

// Exists reports whether the node is not absent.
func (n Node) Exists() bool { return n.tree != nil }

// Raw returns the node as it is written, or nil if it is absent.
func (n Node) Raw() []byte {
	if n.tree == nil {
		return nil
	}
	place := n.tree.spans[n.at]
	return n.tree.document[place.start:place.end:place.end]
}

// Offset is the position of the first byte of a node that exists.
func (n Node) Offset() int { return int(n.tree.spans[n.at].start) }

func (n Node) begins(with byte) bool { return n.tree != nil && n.tree.document[n.Offset()] == with }

// IsObject reports whether the node is an object.
func (n Node) IsObject() bool { return n.begins('{') }

// IsList reports whether the node is a list.
func (n Node) IsList() bool { return n.begins('[') }

// IsString reports whether the node is a string.
func (n Node) IsString() bool { return n.begins('"') }

// after returns the node that follows this one and all within it.
func (n Node) after() Node { return Node{n.tree, n.tree.spans[n.at].next} }

// Len counts the items of a list or the members of an object. It is 0 for anything else.
func (n Node) Len() (count int) {
	for range n.Items() {
		count++
	}
	for range n.Members() {
		count++
	}
	return count
}

// Items yields the items of a list, and nothing for anything else.
func (n Node) Items() iter.Seq[Node] {
	return func(yield func(Node) bool) {
		if !n.IsList() {
			return
		}
		for item := (Node{n.tree, n.at + 1}); item != n.after(); item = item.after() {
			if !yield(item) {
				return
			}
		}
	}
}

// Members yields the names and values of an object as they are written, with any duplicates, and nothing for anything
// else.
func (n Node) Members() iter.Seq2[Node, Node] {
	return func(yield func(name, value Node) bool) {
		if !n.IsObject() {
			return
		}
		for name := (Node{n.tree, n.at + 1}); name != n.after(); name = name.after().after() {
			if !yield(name, name.after()) {
				return
			}
		}
	}
}

// ByName returns the members of an object as encoding/json reads them: of two with one name, the last.
func (n Node) ByName() map[string]Node {
	if !n.IsObject() {
		return nil
	}
	members := make(map[string]Node, n.Len())
	for name, value := range n.Members() {
		members[name.Text()] = value
	}
	return members
}
