package dedup_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
)

// Whatever is accepted here, encoding/json accepts too.
func FuzzParseJSON(f *testing.F) {
	for _, seed := range []string{`{"a": [1, 2.5e-3, null, true, "x"]}`, `{"a": 1, "a": 2}`, `[[[[]]]]`, `-0`, `1e400`, `"\ud800"`, `{"a"}`, `[1,]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		if _, err := dedup.ParseJSON(document); err == nil {
			require.True(t, json.Valid(document))
		}
	})
}

// The order of members never matters: encoding/json writes them sorted.
func FuzzFingerprintJSON(f *testing.F) {
	f.Add([]byte(`{"f": {"z": 1, "a": [1.50, "x", {"q": null, "b": 12345678901234567890}]}}`))
	schema := dedup.Schema{Action: "charge", Fields: []dedup.Field{{Name: "f"}}}
	f.Fuzz(func(t *testing.T, document []byte) {
		first, err := schema.FromJSON(document)
		if err != nil {
			return
		}
		decoder := json.NewDecoder(strings.NewReader(string(document)))
		decoder.UseNumber()
		var tree any
		require.NoError(t, decoder.Decode(&tree))
		sorted, err := json.Marshal(tree)
		require.NoError(t, err)
		if bytes.Contains(sorted, []byte("\ufffd")) { // it makes that of halves of characters, too
			return
		}
		second, err := schema.FromJSON(sorted)
		if err != nil { // escaping may make a document longer than the limit
			require.ErrorContains(t, err, "more than")
			return
		}
		require.True(t, first.Equal(second), "%s", sorted)
	})
}

func TestLookup_FollowsDottedPaths(t *testing.T) {
	t.Parallel()
	document, err := dedup.ParseJSON([]byte(`{"order": {"id": 12345678901234567890, "none": null, "lines": [1]}}`))
	require.NoError(t, err)
	id, err := document.Lookup("order.id").KeyText()
	require.NoError(t, err)
	require.Equal(t, "12345678901234567890", id)
	for path, says := range map[string]string{
		"order.nothing": "is missing", "nothing.at.all": "is missing", "order.id.deeper": "is missing", "": "is missing",
		"order.none": "kind null", "order.lines": "kind list", "order": "kind json",
	} {
		_, err := document.Lookup(path).KeyText()
		require.ErrorContains(t, err, says, path)
	}
}

// Fields that are read alone have the digest that they have in the whole document.
func FuzzParseJSONFields(f *testing.F) {
	f.Add([]byte(`{"a": {"b": [1.0, {"c": "\ud83d"}], "c": 2}, "a.b": 3, "\u0064": null}`), "a.b", "d")
	f.Add([]byte(`{"a": {"b": 1, "": {"": 2}}}`), "a..", "a")
	f.Add([]byte(`{"a": [{"b": 1}], "c": {"d": 1, "\u0064": 2}}`), "a.b", "")
	f.Fuzz(func(t *testing.T, document []byte, first, second string) {
		fields, err := dedup.ParseJSONFields(document, first, second)
		require.True(t, err != nil || json.Valid(document))
		whole, refused := dedup.ParseJSON(document)
		if refused != nil {
			require.False(t, err == nil && strings.Contains(refused.Error(), "duplicate"))
			return
		}
		require.NoError(t, err)
		for _, path := range []string{first, second} {
			require.Equal(t, whole.Lookup(path), fields.Lookup(path))
		}
	})
}

func TestFromJSON_HasNoLimitsForFieldsThatNobodyReads(t *testing.T) {
	t.Parallel()
	field := dedup.Field{Name: "order.cents"}
	want := of(t, field, `{"order": {"cents": 1250}}`)
	for name, other := range map[string]string{
		"size":   `"` + strings.Repeat("x", 3*dedup.MaxJSONBytes) + `"`,
		"depth":  strings.Repeat("[", 5000) + strings.Repeat("]", 5000),
		"digits": strings.Repeat("7", 617),
	} {
		require.True(t, want.Equal(of(t, field, `{"a": `+other+`, "order": {"b": `+other+`, "cents": 1250}}`)), name)
	}
}

func TestFromJSON_ComparesAFieldOfAnySize(t *testing.T) {
	t.Parallel()
	document := `{"f": "` + strings.Repeat("x", dedup.MaxJSONBytes)
	require.False(t, of(t, dedup.Field{Name: "f"}, document+`1"}`).Equal(of(t, dedup.Field{Name: "f"}, document+`2"}`)))
}
