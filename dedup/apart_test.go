package dedup_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/extent"
)

// confusable are values, as JSON has them, that some program takes for one another. No two are the same.
var confusable = []string{
	`null`, `""`, `"null"`, `0`, `"0"`, `false`, `[]`, `{}`, `[null]`, `{"":null}`,
	`9007199254740992`, `9007199254740993`, `-9007199254740993`, `18446744073709551616`, `18446744073709551617`,
	`0.1`, `0.1000000000000000000001`, `1e-300`, `1e-301`,
	`"\ufffd"`, `"\ud83d"`, `"\ud83c"`, `"\udc00"`, `"\udc00\ud83d"`, `"\ud83d\ude00"`, `"\ud83d\\ude00"`, `"\u0000"`, `"\ufffd\ud83d"`,
	`"a"`, `"a "`, `"A"`, `"a\u0308"`, `"\u00e4"`, `"a,1:b"`, `"\"\\\/\b\f\n\r\t\ud83d"`,
}

// randomValue is one of them, or a list or an object of some.
func randomValue(random *rand.Rand, depth int) string {
	if depth == 0 || random.IntN(3) > 0 {
		return confusable[random.IntN(len(confusable))]
	}
	items := make([]string, random.IntN(3))
	named := random.IntN(2) == 0
	for i := range items {
		if items[i] = randomValue(random, depth-1); named {
			items[i] = fmt.Sprintf(`"%d\ud8%02x":%s`, i, random.IntN(2), items[i])
		}
	}
	if named {
		return "{" + strings.Join(items, ",") + "}"
	}
	return "[" + strings.Join(items, ",") + "]"
}

func TestFingerprint_NoTwoValuesHaveTheSame(t *testing.T) {
	t.Parallel()
	seed := extent.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	for name, field := range map[string]dedup.Field{
		"as it is": {}, "in upper case": {UpperCase: true, Trim: true}, "composed": {NFC: true}, "as a set": {Set: true},
	} {
		seen := make(map[string]string)
		for range 5000 {
			value := randomValue(random, 2)
			digest := string(of(t, field, `{"f":`+value+`}`).Bytes())
			before, met := seen[digest]
			seen[digest] = value
			require.True(t, !met || before == value || sameTo(field, before, value), "%s: %s and %s", name, before, value)
		}
	}
}

// sameTo reports whether a field is told to take two values for the same.
func sameTo(field dedup.Field, a, b string) bool {
	plain := func(value string) string {
		switch {
		case field.Set && strings.HasPrefix(value, "["):
			var items []json.RawMessage
			_ = json.Unmarshal([]byte(value), &items)
			slices.SortFunc(items, func(a, b json.RawMessage) int { return strings.Compare(string(a), string(b)) })
			items = slices.CompactFunc(items, func(a, b json.RawMessage) bool { return string(a) == string(b) })
			return fmt.Sprintf("%s", items)
		case field.UpperCase && strings.HasPrefix(value, `"a`):
			return strings.ReplaceAll(strings.ToUpper(value), " ", "")
		case field.NFC && value == `"a\u0308"`:
			return `"\u00e4"`
		}
		return value
	}
	return plain(a) == plain(b)
}

func TestKey_NoTwoListsOfPartsGiveTheSame(t *testing.T) {
	t.Parallel()
	seed := extent.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	bits := []string{"", "1", ":", ",", "1:", "0:,", "a", "\xff", "\xed\xa0\x80", "\ufffd", "ä", strings.Repeat("x", 150)}
	seen := make(map[dedup.ClaimID]string)
	for range 20_000 {
		parts := make([]string, 1+random.IntN(3))
		for i := range parts {
			parts[i] = bits[random.IntN(len(bits))] + bits[random.IntN(len(bits))]
		}
		id, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: dedup.JoinParts(parts...)})
		if err != nil {
			require.ErrorIs(t, err, dedup.ErrInvalidKey)
			continue
		}
		list := fmt.Sprintf("%q", parts)
		before, met := seen[id]
		require.True(t, !met || before == list, "%s and %s", before, list)
		seen[id] = list
	}
	require.Greater(t, len(seen), 1000)
}
