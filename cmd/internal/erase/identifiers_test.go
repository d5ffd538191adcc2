package erase

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

func TestIdentifiers_AreReadAsEditorsAndSpreadsheetsSaveThem(t *testing.T) {
	t.Parallel()
	const plain = "customer-4711\nMüller, Jürgen\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plain)
	require.NoError(t, err)
	for _, text := range []string{
		plain, wide, "\ufeffcustomer-4711\r\nMüller, Jürgen", "customer-4711\rMüller, Jürgen\r", "\n customer-4711\u00a0\n\n\tMüller, Jürgen\n",
		"\"customer-4711\"\n'Müller, Jürgen'\n\"\"\n", "customer-4711;;\n;;\n\"Müller, Jürgen\",\n", "<customer-4711>\n\ufeffMüller, Jürgen",
	} {
		got, err := readIdentifiers(strings.NewReader(text))
		require.NoError(t, err)
		require.Equal(t, []string{"customer-4711", "Müller, Jürgen"}, got, "%q", text)
	}
}

func TestIdentifiers_ThatWouldFindNothingAreRefused(t *testing.T) {
	t.Parallel()
	for text, why := range map[string]string{
		"ana-4711\nana-4711;ana@example.com": "line 2 has several cells",
		`"ana-4711","ana@example.com"`:       "line 1 has several cells",
		"ana-4711\tana@example.com":          "line 1 has several cells",
		"a\x00n\x00a\x00-\x004\x007\x00":     "identifier 1 has a control or invisible character",
		"\u202a+49 170 1234567\u202c":        "identifier 1 has a control or invisible character",
		"ana\u200b-4711":                     "identifier 1 has a control or invisible character",
		"J\xfcrgen":                          "identifier 1 is not in UTF-8",
	} {
		_, err := personOf(nil, strings.NewReader(text))
		require.ErrorContains(t, err, why, "%q", text)
	}
}

func TestIdentifiers_ALineThatIsNotPlainlyOneIsRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"bob-4712 # her old number", "bob-4712 #old", "bob-4712 // done", "- bob-4712", "bob@example.com, bob@example.org", "Email", "customer_id",
	} {
		_, err := readIdentifiers(strings.NewReader("ana-4711\n" + line))
		require.ErrorContains(t, err, "line 2 seems to have", line)
		got, err := readIdentifiers(strings.NewReader(`"` + line + `"`))
		require.NoError(t, err)
		require.Equal(t, []string{line}, got)
	}
	plain := []string{"# request 2291", "Ana <ana@example.com>", "#100234", "12 Main St #4", "+49 170 1234567", "DE89 3704 0044 0532", "https://example.com/ana", "Anna-Lena Meyer-Roth", "ana@example.com"}
	got, err := readIdentifiers(strings.NewReader(strings.Join(plain, "\n")))
	require.NoError(t, err)
	require.Equal(t, plain, got)
}
