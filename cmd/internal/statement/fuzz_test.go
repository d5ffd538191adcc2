package statement_test

import (
	"encoding/csv"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

// holds checks what is true of any input: it is read alike in pieces, no error quotes it, and its rows are well-formed.
func holds(t *testing.T, text string) (rows []payments.Row, summary payments.Summary, read bool) {
	rows, summary, err := rowsOf(text, statement.Columns{})
	var again []payments.Row
	_, other := statement.Read(iotest.HalfReader(strings.NewReader(text)), statement.Columns{}, func(row payments.Row) error {
		again = append(again, row)
		return nil
	})
	require.Equal(t, err == nil, other == nil)
	if err != nil {
		require.NotContains(t, err.Error(), referenceA[4:16])
		return nil, summary, false
	}
	require.Equal(t, rows, again)
	require.Len(t, rows, summary.Rows)
	var all []payments.Amount
	for _, row := range rows {
		require.NotZero(t, row.State)
		require.LessOrEqual(t, len(row.Object), payments.MaxObjectBytes)
		for _, reference := range row.References {
			require.Equal(t, payments.Name(reference), reference)
		}
		all = append(all, row.Amount)
	}
	total := summary.Total(all)
	require.GreaterOrEqual(t, total.Value, int64(0))
	twice := slices.Repeat(all, 2)
	slices.Reverse(twice)
	require.Equal(t, total.String(), summary.Total(twice).String(), "neither order nor repetition changes a total")
	return rows, summary, true
}

func seed(f *testing.F, suffixes ...string) {
	for name := range samples {
		if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
			f.Add(sample(f, name), uint32(101250))
		}
	}
	f.Add("a \"b\",\n:20:37 <c> & d", uint32(5))
}

// says checks that a file that we wrote has one transfer or payment, with this key and so many cents.
func says(t *testing.T, text string, cents uint32) {
	rows, summary, err := rowsOf(text, statement.Columns{})
	require.NoError(t, err)
	require.NotEmpty(t, rows)
	last := rows[len(rows)-1]
	require.Equal(t, []any{"KEY", payments.Done}, []any{payments.Name(last.Key), last.State})
	require.Equal(t, provider.Amount{Minor: int64(cents), Currency: "EUR"}.String(), summary.Total([]payments.Amount{last.Amount}).String())
}

func euros(cents uint32, mark string) string {
	return fmt.Sprintf("%d%s%02d", cents/100, mark, cents%100)
}

// isText reports whether a file with this text in it is taken for UTF-8.
func isText(text string) bool { return utf8.ValidString(text) && !strings.Contains(text, "\x00") }

func FuzzJSON(f *testing.F) {
	seed(f, ".json", ".jsonl")
	f.Fuzz(func(t *testing.T, text string, cents uint32) {
		rows, summary, read := holds(t, text)
		if read && isText(text) && summary.Format == "Stripe's events" {
			joined, _, err := rowsOf(text+"\n"+strings.TrimPrefix(text, "\ufeff"), statement.Columns{})
			require.NoError(t, err)
			require.Equal(t, slices.Repeat(rows, 2), append([]payments.Row{}, joined...))
		}
		written, err := json.Marshal(map[string]any{"a": text, "amount": json.Number(euros(cents, ".")), "currency": "eur", "idempotency_key": "key", "status": "paid"})
		require.NoError(t, err)
		says(t, string(written), cents)
		_, _, err = rowsOf(string(written[:1+int(cents)%(len(written)-1)]), statement.Columns{})
		require.Error(t, err, "it is cut off")
	})
}

func FuzzCSV(f *testing.F) {
	seed(f, ".csv")
	f.Fuzz(func(t *testing.T, text string, cents uint32) {
		holds(t, text)
		var written strings.Builder
		written.WriteString(strings.Repeat(" ", 2048) + "\n") // the format is told by these bytes
		table := csv.NewWriter(&written)
		table.Comma = rune(",;\t|"[cents%4])
		require.NoError(t, table.WriteAll([][]string{
			{"note", "idempotency_key", "status", "amount", "currency"}, {"x" + text, "key", "paid", euros(cents, string(".,"[cents/4%2])), "EUR"},
		}))
		says(t, "title"+written.String(), cents)
	})
}

func FuzzMT940(f *testing.F) {
	seed(f, ".sta")
	f.Fuzz(func(t *testing.T, text string, cents uint32) {
		holds(t, text)
		// Details of digits, blanks and colons hold no key, however they are wrapped. :61: and :86: are always tags.
		details := strings.NewReplacer("61", "", "86", "").Replace(strings.Map(func(r rune) rune { return rune("012345:::\n 8"[r%12]) }, text))
		written := ":20:1\n:60F:C260104EUR0,\n:61:260105D1,NTRF\n:86:" + details + "\n:61:260105D" + euros(cents, ",") + "NTRF\n:86:/EREF/key/\n"
		if _, _, err := rowsOf(written+":62F:C260105EUR0,", statement.Columns{}); err != nil {
			require.Contains(t, details, ":20:", "only the beginning of another statement cuts one off")
			return
		}
		says(t, written+":62F:C260105EUR0,", cents)
		_, _, err := rowsOf(written, statement.Columns{})
		require.Error(t, err, "it is cut off")
	})
}

func FuzzCamt(f *testing.F) {
	seed(f, ".xml")
	f.Fuzz(func(t *testing.T, text string, cents uint32) {
		holds(t, text)
		var escaped strings.Builder
		require.NoError(t, xml.EscapeText(&escaped, []byte(text)))
		written := `<BkToCstmrStmt><Stmt><Ntry><Amt Ccy="EUR">` + euros(cents, ".") + "</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts><TxDtls><Refs>" +
			"<EndToEndId>key</EndToEndId></Refs><RmtInf><Ustrd>" + escaped.String() + "</Ustrd></RmtInf></TxDtls></Ntry></Stmt></BkToCstmrStmt>"
		says(t, written, cents)
		_, _, err := rowsOf(written[:1+int(cents)%(len(written)-1)], statement.Columns{})
		require.Error(t, err, "it is cut off")
	})
}

// An amount that is read has the digits of its cell, and a decimal point only where the cell has a mark.
func FuzzAmount(f *testing.F) {
	for _, cell := range []string{"1.012,50", "(1,012.50 €)", "1,234", ".5", "12'345", "1.2E+3"} {
		f.Add(cell)
	}
	f.Fuzz(func(t *testing.T, cell string) {
		written, err := json.Marshal(map[string]string{"idempotency_key": "key", "amount": cell, "currency": "EUR"})
		require.NoError(t, err)
		rows, summary, err := rowsOf(string(written), statement.Columns{Unit: statement.Major})
		require.NoError(t, err)
		total := summary.Total([]payments.Amount{rows[0].Amount})
		if total.Obstacle != "" || len(cell) != utf8.RuneCountInString(cell) {
			return
		}
		digits := func(text string) string {
			return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r < '0' || r > '9' }), "")
		}
		mark := strings.LastIndexAny(strings.TrimRightFunc(cell, func(r rune) bool { return r < '0' || r > '9' }), ".,") + 1
		whole, _ := new(big.Rat).SetString(digits(cell) + ".0")
		decimal, _ := new(big.Rat).SetString("0" + digits(cell[:mark]) + "." + digits(cell[mark:]) + "0")
		if mark == 0 {
			decimal = whole
		}
		got := big.NewRat(total.Value, 10_000)
		require.True(t, got.Cmp(decimal) == 0 || got.Cmp(whole) == 0 && len(digits(cell[mark:])) >= 3, "%s", total)
	})
}
