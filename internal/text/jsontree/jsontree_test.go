package jsontree_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

func decoded(t *testing.T, n jsontree.Node) any {
	switch {
	case n.IsObject():
		members := make(map[string]any)
		for name, value := range n.ByName() {
			members[name] = decoded(t, value)
		}
		return members
	case n.IsList():
		items := []any{}
		for item := range n.Items() {
			items = append(items, decoded(t, item))
		}
		require.Len(t, items, n.Len())
		return items
	case n.IsString():
		written, err := json.Marshal(n.Text())
		require.NoError(t, err)
		require.Equal(t, written, jsontree.AppendString(nil, n.Text()))
		return n.Text()
	}
	if word, is := map[string]any{"null": nil, "true": true, "false": false}[string(n.Raw())]; is {
		return word
	}
	return json.Number(n.Raw())
}

// A tree holds what encoding/json reads.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		` {"a" : [1 , -2.5e-3,null,true,"x,]\\"], "b":{}, "a":[[],{"\"":0}]} `, `"\ud83d\ude00\ud83d\u00e9\n\/<"`, "\"\xed\xa0\x80\xc3\"", `0`, `[1,]`, ``,
		`{"a":1,}`, `{"a"}`, `{1:2}`, `[1 2]`, `[}`, `{]`, `[[]`, `[]]`, `01`, `-`, `1.`, `1e`, `- 1`, `1e+5`, `tru`, `nulll`, "0\x00", "\"\n\"", `"\x"`, `"\u12"`, `"\u12g4"`, `"\`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		root, err := jsontree.Parse(document)
		if require.Equal(t, json.Valid(document), err == nil); err != nil {
			return
		}
		decoder := json.NewDecoder(bytes.NewReader(document))
		decoder.UseNumber()
		var want any
		require.NoError(t, decoder.Decode(&want))
		require.Equal(t, want, decoded(t, root))
	})
}

func TestParse_NamesItsDepth(t *testing.T) {
	t.Parallel()
	nested := func(depth int) []byte { return []byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)) }
	_, err := jsontree.Parse(nested(jsontree.MaxDepth))
	require.NoError(t, err)
	_, err = jsontree.Parse(nested(jsontree.MaxDepth + 1))
	require.EqualError(t, err, "nested deeper than 10000 at byte 10001")
}
