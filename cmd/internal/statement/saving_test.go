package statement_test

import (
	"encoding/csv"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/oncebox/oncebox/cmd/internal/statement"
)

// savedTexts are a file as editors and Windows save it.
func savedTexts(t *testing.T, text string) map[string]string {
	in := func(as encoding.Encoding) string {
		encoded, err := as.NewEncoder().String(text)
		require.NoError(t, err)
		return encoded
	}
	return map[string]string{
		"as it is":              text,
		"byte order mark":       in(unicode.UTF8BOM),
		"UTF-16":                in(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)),
		"UTF-16 without a mark": in(unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)),
		"Windows-1252":          in(charmap.Windows1252),
		"CR LF":                 strings.ReplaceAll(text, "\n", "\r\n"),
		"CR":                    strings.ReplaceAll(text, "\n", "\r"),
		"empty lines":           "\n" + strings.ReplaceAll(text, "\n", "\n \n"),
		"spaces at the ends":    strings.ReplaceAll(text, "\n", "  \n"),
		"no last newline":       strings.TrimSpace(text),
	}
}

// savedTables are a table as spreadsheets and people save it.
func savedTables(t *testing.T, text string) map[string]string {
	table := csv.NewReader(strings.NewReader(text))
	table.FieldsPerRecord = -1
	rows, err := table.ReadAll()
	require.NoError(t, err)
	each := func(line func(cells []string) string) (saved string) {
		for _, cells := range rows {
			saved += line(slices.Clone(cells)) + "\n"
		}
		return saved
	}
	joined := func(before, between, after string) string {
		return each(func(cells []string) string { return before + strings.Join(cells, between) + after })
	}
	return map[string]string{
		"tabs":                   joined("", "\t", ""),
		"decimal commas":         strings.ReplaceAll(joined("", ";", ""), ".", ","),
		"quotes and spaces":      joined(`"`, `" , "`, `"`),
		"formulas":               joined(`="`, `",="`, `"`),
		"invisible spaces":       joined("", "\u00a0,\u200b", ""),
		"empty columns":          joined(",", ",", ",,"),
		"other dates":            regexp.MustCompile(`2026-(..)-(..)`).ReplaceAllString(text, "$2/$1/26"),
		"capitals":               strings.ToUpper(text),
		"small letters":          strings.ToLower(text),
		"a title":                "sep=,\nPayments of \"January\", 2026\n,,\n" + text,
		"a total":                text + ",,\nTotal,,1068.40\n# checked\n",
		"lines in a cell":        strings.NewReplacer("Ann Lee", "\"Ann\n\"\"Lee\"\"\"", "visa", `5" card`).Replace(text),
		"another order of cells": each(func(cells []string) string { slices.Reverse(cells[1:]); return strings.Join(cells, ",") }),
	}
}

func TestRead_EachFormatSaysTheSameHoweverItIsSaved(t *testing.T) {
	t.Parallel()
	for name, want := range samples {
		text := sample(t, name)
		ways := savedTexts(t, text)
		if strings.HasSuffix(name, ".csv") {
			maps.Copy(ways, savedTables(t, text))
		}
		for way, saved := range ways {
			got, summary, err := read(saved, statement.Columns{})
			require.NoError(t, err, "%s, %s", name, way)
			require.Equal(t, strings.ToLower(want), strings.ToLower(got), "%s, %s", name, way)
			require.Empty(t, summary.Gap)
		}
		got, _, err := read(text+text, statement.Columns{})
		require.NoError(t, err, name)
		require.Equal(t, want+"; "+want, got, "%s, joined", name)
	}
}
