package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// contentID returns a digest of the body, without the fields at the given dotted paths. For JSON it ignores
// whitespace, escapes and member order; other content is hashed byte for byte.
//
// Invariant: claims store the result. If it changes, stored events count as new again.
func (r *Request) contentID(without ...string) string {
	content := r.Body
	if root := r.root(); root.Exists() {
		content = appendContent(make([]byte, 0, len(content)), root, without)
	}
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// appendContent writes what encoding/json writes after it has decoded a value with exact numbers, in a small part of
// the memory.
func appendContent(into []byte, node jsontree.Node, without []string) []byte {
	switch {
	case node.IsString():
		return jsontree.AppendString(into, node.Text())
	case node.IsList():
		into = append(into, '[')
		for item := range node.Items() {
			into = append(appendContent(into, item, nil), ',')
		}
		return closed(into, ']')
	case node.IsObject():
		into = append(into, '{')
		for _, one := range sortedMembers(node) {
			if !slices.Contains(without, one.name) || strings.Contains(one.name, ".") {
				into = append(jsontree.AppendString(into, one.name), ':')
				into = append(appendContent(into, one.value, pathsWithin(without, one.name)), ',')
			}
		}
		return closed(into, '}')
	}
	return append(into, node.Raw()...)
}

// closed ends an object or list, each of whose parts is followed by a comma.
func closed(open []byte, with byte) []byte {
	if last := len(open) - 1; open[last] == ',' {
		open = open[:last]
	}
	return append(open, with)
}

type member struct {
	name  string
	value jsontree.Node
}

// sortedMembers returns the members in the order of their names. Of two with one name it keeps the last.
func sortedMembers(object jsontree.Node) []member {
	all := make([]member, 0, object.Len())
	for name, value := range object.Members() {
		all = append(all, member{name.Text(), value})
	}
	slices.SortFunc(all, func(a, b member) int {
		if a.name == b.name {
			return b.value.Offset() - a.value.Offset()
		}
		return strings.Compare(a.name, b.name)
	})
	return slices.CompactFunc(all, func(a, b member) bool { return a.name == b.name })
}

// pathsWithin returns the rest of the paths that lead through a member.
func pathsWithin(paths []string, name string) (within []string) {
	for _, path := range paths {
		if first, rest, nested := strings.Cut(path, "."); nested && first == name {
			within = append(within, rest)
		}
	}
	return within
}
