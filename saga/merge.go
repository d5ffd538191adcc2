package saga

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// merge applies the difference between before and after to stored. Both are encodings of the typed value.
func merge(stored, before, after []byte) []byte {
	switch {
	case bytes.Equal(before, after):
		return stored
	case bytes.Equal(stored, before): // the type has kept all of it
		return after
	}
	var trees [3]jsontree.Node
	for i, data := range [][]byte{stored, before, after} {
		var err error
		if trees[i], err = jsontree.Parse(data); err != nil { // too deep to be read again
			return after
		}
	}
	merged := appendMerged(make([]byte, 0, max(len(stored), len(after))), trees[0], trees[1], trees[2])
	written, _ := json.Marshal(json.RawMessage(merged)) // valid JSON always encodes
	return written
}

func appendMerged(into []byte, stored, before, after jsontree.Node) []byte {
	switch {
	case bytes.Equal(before.Raw(), after.Raw()):
		return append(into, stored.Raw()...)
	case stored.IsObject() && before.IsObject() && after.IsObject():
		return appendMembers(into, stored, before.ByName(), after.ByName())
	case stored.IsList() && before.IsList() && after.IsList() && stored.Len() == before.Len():
		return appendItems(into, slices.Collect(stored.Items()), slices.Collect(before.Items()), slices.Collect(after.Items()))
	}
	return append(into, after.Raw()...)
}

func appendMembers(into []byte, object jsontree.Node, before, after map[string]jsontree.Node) []byte {
	stored := byField(object, before, after)
	names := slices.AppendSeq(make([]string, 0, len(after)), maps.Keys(after))
	for name := range stored {
		if !before[name].Exists() && !after[name].Exists() { // the type has no field for it
			names = append(names, name)
		}
	}
	slices.Sort(names)
	into = append(into, '{')
	for i, name := range names {
		if i > 0 {
			into = append(into, ',')
		}
		into = append(jsontree.AppendString(into, name), ':')
		if kept := stored[name]; kept.Exists() {
			into = appendMerged(into, kept, before[name], after[name])
		} else {
			into = append(into, after[name].Raw()...)
		}
	}
	return append(into, '}')
}

// byField returns the members of an object, each under the name of the field that encoding/json reads it into, which
// may differ in case. Fields that are empty may be left out of before or after.
func byField(object jsontree.Node, before, after map[string]jsontree.Node) map[string]jsontree.Node {
	stored := object.ByName()
	unmatched := make(map[string]string) // fields, by their folded names
	for _, fields := range []map[string]jsontree.Node{before, after} {
		for name := range fields {
			if !stored[name].Exists() {
				unmatched[folded(name)] = name
			}
		}
	}
	if len(unmatched) == 0 {
		return stored
	}
	for written, value := range object.Members() {
		if name := written.Text(); !before[name].Exists() && !after[name].Exists() {
			if field, is := unmatched[folded(name)]; is {
				delete(stored, name)
				stored[field] = value
			}
		}
	}
	return stored
}

// folded is the same for two names if [strings.EqualFold] holds for them.
func folded(name string) string {
	return strings.Map(func(r rune) rune {
		for unicode.SimpleFold(r) > r {
			r = unicode.SimpleFold(r)
		}
		return unicode.SimpleFold(r) // the least
	}, name)
}

// appendItems matches list items by content, so that moved items keep their stored form. If the length is unchanged, a
// new item at the index of one that has disappeared counts as an edit of it.
func appendItems(into []byte, stored, before, after []jsontree.Node) []byte {
	was, is := &itemIndex{items: before}, &itemIndex{items: after}
	into = append(into, '[')
	for i, item := range after {
		if i > 0 {
			into = append(into, ',')
		}
		if i < len(before) && bytes.Equal(before[i].Raw(), item.Raw()) {
			into = append(into, stored[i].Raw()...)
		} else if at := was.find(item); at >= 0 {
			into = append(into, stored[at].Raw()...)
		} else if len(before) == len(after) && is.find(before[i]) < 0 {
			into = appendMerged(into, stored[i], before[i], item)
		} else {
			into = append(into, item.Raw()...)
		}
	}
	return append(into, ']')
}

// itemIndex finds items by their content.
type itemIndex struct {
	items  []jsontree.Node
	byHash map[uint64][]int // made on first use; the first of each content
}

// fewItems are quicker to compare than to hash. Hashing the items of nested lists would read them at each level.
const fewItems = 8

var itemSeed = maphash.MakeSeed()

// find returns the position of the first equal item, or -1.
func (x *itemIndex) find(item jsontree.Node) int {
	if len(x.items) <= fewItems {
		return slices.IndexFunc(x.items, func(other jsontree.Node) bool { return bytes.Equal(other.Raw(), item.Raw()) })
	}
	if x.byHash == nil {
		x.byHash = make(map[uint64][]int, len(x.items))
		for i, one := range x.items {
			if hash := maphash.Bytes(itemSeed, one.Raw()); x.among(hash, one) < 0 {
				x.byHash[hash] = append(x.byHash[hash], i)
			}
		}
	}
	return x.among(maphash.Bytes(itemSeed, item.Raw()), item)
}

func (x *itemIndex) among(hash uint64, item jsontree.Node) int {
	for _, at := range x.byHash[hash] {
		if bytes.Equal(x.items[at].Raw(), item.Raw()) {
			return at
		}
	}
	return -1
}
