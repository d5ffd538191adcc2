package dedup_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
)

// drawer draws values from few pieces, so that the items of a set are often equal or nearly so.
type drawer struct{ *rand.Rand }

func (d drawer) one(of ...string) string { return of[d.IntN(len(of))] }

func (d drawer) number() string {
	zeros := func() string { return strings.Repeat("0", []int{0, 0, 1, 17, 18, 19, 20, 60, 399}[d.IntN(9)]) }
	return d.one("", "", "-") + d.one("0", "1", "12", "1"+zeros(), "9"+zeros()+"1") + d.one("", "", "."+zeros()+"5", ".10"+zeros()) +
		d.one("", "", "", "e0", "E+2", "e-1", "e18", "e19", "e20", "e-19", "e-20", "e-21", "e60", "e398", "e399", "e400", "e-399", "e-400")
}

func (d drawer) document(depth int) string {
	var parts []string
	switch kind := d.IntN(7); {
	case kind < 2 && depth > 0:
		for range d.IntN(5) {
			parts = append(parts, d.document(depth-1))
		}
		return "[" + strings.Join(parts, ",") + "]"
	case kind < 4 && depth > 0:
		for range d.IntN(4) {
			parts = append(parts, `"`+d.one("", "a", "b", "c", "B", "aa", "ab", "z", "é", `\ud83d`, "a.b")+`":`+d.document(depth-1))
		}
		return "{" + strings.Join(parts, ",") + "}"
	case kind%2 == 0:
		return d.number()
	}
	return d.one("null", "true", "false", `""`, `" a "`, `"b"`, `"e\u0301"`, `"\ud83d"`, `"1.50"`, `"1e30"`, `"`+strings.Repeat("x", 9000)+`"`)
}

func (d drawer) value(depth int) dedup.Value {
	if kind := d.IntN(6); kind < 3 && depth > 0 {
		items, members := make([]dedup.Value, d.IntN(6)), make(map[string]dedup.Value)
		for i := range items {
			items[i] = d.value(depth - 1)
			members[d.one("a", "b", "aa", "")] = items[i]
		}
		return []dedup.Value{dedup.List(items...), dedup.Set(items...), dedup.Object(members)}[kind]
	}
	if d.IntN(200) == 0 {
		return dedup.String("\xed\xa0\xbd") // invalid, and with the bytes of "\ud83d"
	}
	parsed, _ := dedup.ParseJSON([]byte(d.document(1))) // or else absent
	return []dedup.Value{parsed, parsed, parsed, dedup.Int(int64(d.IntN(3)) * 1e18), dedup.Bytes([]byte(d.one("", "b", "\xff"))), dedup.Time(time.Unix(1, 0))}[d.IntN(6)]
}

// Release 1f313ed gives these digests of 4,000 results each: fingerprints, texts of keys and errors. They are never
// edited.
func TestFingerprint_OfRandomValuesIsAsReleased(t *testing.T) {
	t.Parallel()
	for seed, want := range []string{
		"c12f3fef5b8c1c73879f12c7d04473c75fd91b42f51aaac874fb98f2737e9818",
		"fc4831c3872487b99220a345aba1849099fe4083a6f2ac7194ebd57f6289525d",
		"d323591341359c8ef2c2371e1693ee140ea34d5ded880e7bd5395e72ad33af1d",
		"28ed6d7abe4a031c4bc1962329176975149ddbbfa4dc1145c1efeba7fff38ffa",
	} {
		d, all, made := drawer{rand.New(rand.NewPCG(uint64(seed), 0))}, sha256.New(), 0
		note := func(fingerprint dedup.Fingerprint, err error) {
			if fmt.Fprintln(all, fingerprint.Bytes(), err); err == nil { //nolint:staticcheck // the digest below is of the bytes as numbers
				made++
			}
		}
		for range 1000 {
			rarely := func() bool { return d.IntN(8) == 0 }
			field := dedup.Field{
				Name: d.one("a", "a", "a.b"), Set: d.IntN(2) == 0, Trim: rarely(), NFC: rarely(), UpperCase: rarely(), NullAsAbsent: rarely(),
				Decimal: rarely(), Scale: d.IntN(19), Default: d.value(1),
			}
			schema := dedup.Schema{Action: "draw", Fields: []dedup.Field{field}, Pepper: []byte(d.one("", "0123456789abcdef"))}
			document := []byte(`{"a":` + d.document(4) + "}")
			if _, err := dedup.ParseJSON(document); err != nil { // that release also refused what is beside the field, in these words
				note(dedup.Fingerprint{}, err)
			} else {
				note(schema.FromJSON(document))
			}
			note(schema.Fingerprint(map[string]dedup.Value{field.Name: d.value(3)}))
			number, err := dedup.Number(d.number())
			text, _ := number.KeyText()
			kind := "int"
			if number.IsZero() {
				kind = "absent"
			} else if text == "" {
				kind = "decimal"
			}
			fmt.Fprintln(all, kind, text, err)
			field.Decimal = true
			note(dedup.Schema{Action: "draw", Fields: []dedup.Field{field}}.Fingerprint(map[string]dedup.Value{field.Name: number}))
		}
		require.Greater(t, made, 1500, "most are fingerprints")
		if got := fmt.Sprintf("%x", all.Sum(nil)); got != want {
			t.Errorf("seed %d: %s, want %s", seed, got, want)
		}
	}
}

// It is not parallel, since it counts what the whole process allocates.
func TestFingerprint_CostsTheSameHoweverLongNumbersAreAndHoweverDeep(t *testing.T) {
	allocated := func(item string, depth int, set bool) float64 {
		document := `{"a":` + strings.Repeat("[", depth) + strings.Repeat(item+",", 10_000) + "0" + strings.Repeat("]", depth) + "}"
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := dedup.Schema{Action: "cost", Fields: []dedup.Field{{Name: "a", Set: set}}}.FromJSON([]byte(document))
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	for _, set := range []bool{false, true} {
		usual := allocated("12345", 1, set)
		for _, item := range []string{"1e399", "1e-399", "12345"} {
			for _, depth := range []int{1, 63} {
				require.Less(t, allocated(item, depth, set)/usual, 1.5, "%s in %d lists", item, depth)
			}
		}
	}
}
