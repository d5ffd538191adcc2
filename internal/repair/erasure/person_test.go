package erasure_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"mime/quotedprintable"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"

	"github.com/oncebox/oncebox/internal/repair/erasure"
)

func person(t testing.TB, identifiers ...string) *erasure.Person {
	t.Helper()
	made, err := erasure.NewPerson(identifiers)
	require.NoError(t, err)
	return made
}

func through[W io.WriteCloser](open func(io.Writer) W) func(string) string {
	return func(text string) string {
		var out bytes.Buffer
		writer := open(&out)
		_, _ = writer.Write([]byte(text))
		_ = writer.Close()
		return out.String()
	}
}

func inBase64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func inJSON(text string) string {
	encoded, _ := json.Marshal(map[string]string{"text": text})
	return string(encoded)
}

func eachUnit(format string) func(string) string {
	return func(text string) (escaped string) {
		for _, unit := range utf16.Encode([]rune(text)) {
			escaped += fmt.Sprintf(format, unit)
		}
		return escaped
	}
}

func inUTF16(order unicode.Endianness, before string) func(string) string {
	return func(text string) string {
		encoded, _ := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().String(text)
		return before + encoded
	}
}

var gzipped = through(gzip.NewWriter)

// spellings encode text, and wrappings any bytes.
var (
	spellings = map[string]func(string) string{
		"plain": func(text string) string { return text }, "capitals": strings.ToUpper, "NFD": norm.NFD.String,
		"JSON": inJSON, "nested JSON": func(text string) string { return inJSON(inJSON(inJSON(text))) },
		"JSON in ASCII": eachUnit(`\u%04x`), "Go": strconv.QuoteToASCII, "HTML": html.EscapeString, "entities": eachUnit("&#%d;"),
		"query": url.QueryEscape, "query twice": func(text string) string { return url.QueryEscape(url.QueryEscape(text)) },
		"UTF-16LE": inUTF16(unicode.LittleEndian, ""), "UTF-16BE": inUTF16(unicode.BigEndian, ""), "odd UTF-16": inUTF16(unicode.LittleEndian, "\x01"),
		"mail": through(quotedprintable.NewWriter),
		"Latin-1": func(text string) string {
			if encoded, err := charmap.ISO8859_1.NewEncoder().String(text); err == nil {
				return encoded
			}
			return text
		},
	}
	wrappings = map[string]func(string) string{
		"bare": func(text string) string { return text }, "the store's": func(text string) string { return "base64:" + inBase64(text) },
		"Base64 in JSON": func(text string) string { return strings.ReplaceAll(inJSON(inBase64(text)), "/", `\/`) },
		"Base64 in URL":  func(text string) string { return "/a/" + base64.RawURLEncoding.EncodeToString([]byte(text)) + "?b" },
		"Base64 twice":   func(text string) string { return inBase64(inJSON(inBase64(text))) },
		"MIME": func(text string) string {
			return regexp.MustCompile(".{76}").ReplaceAllString(inBase64(strings.Repeat(" ", 46)+text), "$0\r\n")
		},
		"bytea": func(text string) string { return `\x` + hex.EncodeToString([]byte(text)) },
		"gzip":  gzipped, "zlib": through(zlib.NewWriter), "gzip in a frame": func(text string) string { return "\x0a\x30" + gzipped(text) + "\x10" },
		"gzip in Base64": func(text string) string { return inJSON(inBase64(gzipped(text))) },
	}
)

func TestPerson_IsFoundInEveryEncodingAndIsToldFromOthers(t *testing.T) {
	t.Parallel()
	for identifier, other := range map[string]string{
		"c4711@example.com": "ac4711@example.com", "+491701234567": "+4917012345678", "Jürgen O'Groß": "Jürgen O'Großer", "Иванов": "Иванова",
	} {
		sought := person(t, identifier)
		for spelling, spell := range spellings {
			for wrapping, wrap := range wrappings {
				shift := strings.Repeat(".", (len(spelling)+len(wrapping))%3)
				search := func(name string) erasure.Verdict {
					return sought.Search([]byte(wrap(spell(shift + "Dear\n<" + name + ">,"))))
				}
				assert.Equal(t, erasure.Found, search(identifier), "%s, %s, %s", identifier, spelling, wrapping)
				assert.Equal(t, erasure.Near, search(other), "%s, %s, %s", other, spelling, wrapping)
				assert.Equal(t, erasure.Absent, search("somebody else"), "%s, %s, %s", identifier, spelling, wrapping)
			}
		}
	}
}

func TestPerson_IsToldByItsNeighbours(t *testing.T) {
	t.Parallel()
	sought := person(t, "customer-4711", "ana@example.com", "José", "山田", "Jörg Müller", "5823", "20261226")
	for text, want := range map[string]erasure.Verdict{
		"inv_customer-4711":                   erasure.Found,
		"„customer-4711“":                     erasure.Found,
		"顧客customer-4711様":                    erasure.Found,
		"これは山田です":                             erasure.Found,
		"Write to ana@example.com.":           erasure.Found,
		"Jos&eacute;":                         erasure.Found,
		"\x0a\x0dcustomer-4711\x30\x01":       erasure.Found, // protobuf
		"\x0a\x12Dear customer-4711\x30\x01":  erasure.Found,
		"\x92\xadcustomer-4711\x31":           erasure.Found, // MessagePack
		"\x82\x6dcustomer-4711\x61a":          erasure.Found, // CBOR
		"\x1acustomer-4711\x32":               erasure.Found, // Avro
		"customer-47112 and customer-4711":    erasure.Found,
		"\x0a\x0ecustomer-47112\x30\x01":      erasure.Near,
		"b'ana@example.com'":                  erasure.Found,
		"=?UTF-8?Q?J=C3=B6rg_M=C3=BCller?=":   erasure.Found,
		"customer-20261226":                   erasure.Found,
		"0.20261226":                          erasure.Near,
		`{"cents":5823}`:                      erasure.Near,
		"o'ana@example.com":                   erasure.Near,
		"x+ana@example.com":                   erasure.Near,
		"ana@example.com-mail.de":             erasure.Near,
		"Jörg Müller-Lüdenscheid":             erasure.Near,
		"mcustomer-4711":                      erasure.Near,
		"maria.ana@example.com":               erasure.Near,
		"ana@example.com.au":                  erasure.Near,
		"Josée":                               erasure.Near,
		"anaxexample.com":                     erasure.Absent,
		"\x28\xb5\x2f\xfd compressed by zstd": erasure.Unsearched,
	} {
		assert.Equal(t, want, sought.Search([]byte(text)), "%q", text)
	}
}

func TestPerson_SaysWhatIsTooDeepOrTooLargeToSearch(t *testing.T) {
	t.Parallel()
	sought, deep := person(t, "customer-4711"), "customer-4711"
	for range 10 {
		deep = inBase64(deep)
	}
	require.Equal(t, erasure.Unsearched, sought.Search([]byte(deep)))
	require.Equal(t, erasure.Unsearched, sought.Search([]byte(gzipped(strings.Repeat(" ", 33<<20)+"customer-4711"))))
	require.Equal(t, erasure.Unsearched, sought.Search(bytes.Repeat([]byte("\x1f\x8b\x08\x08"), 100_000)))
}

func TestPerson_IsAbsentFromNoise(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, sought := range []*erasure.Person{person(t, "user-7"), person(t, "Иванов")} {
		for _, text := range []string{string(noise), inBase64(inBase64(string(noise))), strings.Repeat("A", 100_000), strings.Repeat("3", 1000), strings.Repeat("\x00", 100_000)} {
			assert.Equal(t, erasure.Absent, sought.Search([]byte(text)), "%.8q", text)
		}
	}
}

func TestNewPerson_RefusesWhatWouldMatchAnybody(t *testing.T) {
	t.Parallel()
	for _, identifiers := range [][]string{nil, {""}, {"customer-4711", "471"}, {"-----"}, {"J\xfcrgen"}, {strings.Repeat("471", 400)}} {
		_, err := erasure.NewPerson(identifiers)
		require.Error(t, err)
		require.NotContains(t, err.Error(), "471")
	}
}

func TestRedact_KeepsTheRestOfAText(t *testing.T) {
	t.Parallel()
	sought := person(t, "ana@example.com", "Ana Lima")
	require.Equal(t, "ticket 12 of [erased]", sought.Redact("ticket 12 of <Ana%40example.com>", " "))
	require.Equal(t, "[erased]", sought.Redact("asked by Ana Lima", " "))
}

func FuzzSearch(f *testing.F) {
	f.Add([]byte(`\u12%4&#;=4`), []byte(gzipped("x")))
	sought := person(f, "customer-4711", "Иванов")
	f.Fuzz(func(t *testing.T, before, after []byte) {
		sought.Search(before)
		require.Equal(t, erasure.Found, sought.Search(bytes.Join([][]byte{before, []byte("customer-4711"), after}, []byte(" "))))
	})
}

func BenchmarkSearch(b *testing.B) {
	sought := person(b, "customer-4711", "c4711@example.com")
	line := `{"order":"0b0e4c7e-8c5a-4f0e-9d55-3c1f6f0a2b11","customer":"customer-1","to":"Ana \u003cana@example.org\u003e"},`
	for _, lines := range []int{1000, 10_000} {
		text := []byte(strings.Repeat(line, lines))
		b.Run(strconv.Itoa(lines), func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				sought.Search(text)
			}
		})
	}
}
