package main

import (
	"go/token"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// product has a test that passes over its boundary, and one that always fails.
var product = map[string]string{
	"go.mod": "module product\n",
	"fee/fee.go": `package fee

func Of(amount int) (fee int) {
	if amount > 10 {
		fee = amount - 5
		fee++
	}
	return fee
}

func Unused(a string) string { return a + a }
`,
	"fee/fee_test.go": `package fee

import "testing"

func TestLarge(t *testing.T) {
	if Of(20) != 16 {
		t.Fail()
	}
}

func TestBroken(t *testing.T) { t.Fatal(Of(10)) }
`,
}

// mutantsOfProduct changes into a folder with the product.
func mutantsOfProduct(t *testing.T) []*mutant {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	for name, text := range product {
		require.NoError(t, write(name, text))
	}
	p := &pkg{dir: "fee", set: token.NewFileSet()}
	require.NoError(t, p.read([]string{"fee.go"}))
	return p.mutants(map[place][]string{
		{"fee/fee.go", 4, 12}:  {"CONDITIONALS_NEGATION", "CONDITIONALS_BOUNDARY"},
		{"fee/fee.go", 5, 16}:  {"ARITHMETIC_BASE", "INVERT_NEGATIVES"},
		{"fee/fee.go", 6, 6}:   {"INCREMENT_DECREMENT"},
		{"fee/fee.go", 11, 41}: {"ARITHMETIC_BASE"},
	})
}

func TestLab_CatchesAMutantOnlyByATestThatPassesWithoutIt(t *testing.T) {
	sample, err := draw(mutantsOfProduct(t), nil, 1, 100)
	require.NoError(t, err)
	folder := t.TempDir()
	overlay, err := writeOverlay(folder, sample)
	require.NoError(t, err)
	var printed strings.Builder
	r := &report{out: &printed}
	l := newLab(folder, overlay, regexp.MustCompile(""), 2, r)
	results := make(map[string]string)
	for id, m := range sample {
		by, passed, err := l.try(t.Context(), id, nearest("fee"))
		require.NoError(t, err)
		r.add(m, by, passed)
		results[m.key], _, _ = strings.Cut(by, " ")
	}
	r.end()

	require.Equal(t, map[string]string{
		"fee Of: amount > 10 => amount >= 10":   "",
		"fee Of: amount > 10 => amount <= 10":   "fee.TestLarge",
		"fee Of: amount - 5 => amount + 5":      "fee.TestLarge",
		"fee Of: fee++ => fee--":                "fee.TestLarge",
		"fee Of: remove fee++":                  "fee.TestLarge",
		"fee Of: remove fee = amount - 5":       "fee.TestLarge",
		"fee Of: remove fee = amount - 5 fee++": "fee.TestLarge",
	}, results)
	require.Contains(t, printed.String(), "fails without a mutant: fee.TestBroken")
	require.Contains(t, printed.String(), "\n  -\tif amount > 10 {\n  +\tif amount >= 10 {\n")
	require.True(t, strings.HasSuffix(printed.String(), "\nMUTANTS tried=7 caught=6 equivalent=0 survived=1\n"), printed.String())
	require.Len(t, caughtIn(printed.String()), 6)
	text, err := os.ReadFile("fee/fee.go")
	require.NoError(t, err)
	require.Equal(t, product["fee/fee.go"], string(text))
}

func TestDraw_DependsOnTheSeedAndFindsAMutantByItsName(t *testing.T) {
	all := mutantsOfProduct(t)
	drawn := func(seed uint64, size int, wanted ...string) []*mutant {
		sample, err := draw(all, wanted, seed, size)
		require.NoError(t, err)
		return sample
	}
	first := drawn(1, 5)
	require.Equal(t, first[:3], drawn(1, 3))
	require.NotEqual(t, first, drawn(2, 5))
	require.Equal(t, first[4:], drawn(2, 5, first[4].name()))
	_, err := draw(all, []string{"fee/other.go"}, 1, 5)
	require.ErrorContains(t, err, "is no mutant")
}

func TestEquivalents_HaveReasonsAndAreFoundStale(t *testing.T) {
	t.Parallel()
	_, err := parseEquivalents(equivalents)
	require.NoError(t, err)
	for _, list := range []string{"a\n", "a\nb\n\twhy\n", "\twhy\n"} {
		_, err = parseEquivalents(list)
		require.Error(t, err, list)
	}
	reasons, err := parseEquivalents("# comment\nkept\n\twhy\n\ngone\n\twhy\n")
	require.NoError(t, err)
	require.Equal(t, []string{"gone"}, stale(reasons, []*mutant{{key: "kept"}}))
}

func TestNearest_NamesOnlyTestsThatAreThere(t *testing.T) {
	t.Parallel()
	for dir, suites := range subjects {
		require.DirExists(t, "../../"+dir)
		for _, s := range suites {
			require.DirExists(t, "../../"+s.dir)
			names, err := declaredTests("../../" + s.dir)
			require.NoError(t, err)
			for pattern := range strings.FieldsSeq(s.tests) {
				require.Regexp(t, "(?m)^"+pattern, "Test\n"+strings.Join(names, "\n"), s.dir)
			}
		}
	}
}
