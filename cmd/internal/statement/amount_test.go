package statement_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

// rowsOf returns the rows of a file.
func rowsOf(text string, columns statement.Columns) (rows []payments.Row, summary payments.Summary, err error) {
	summary, err = statement.Read(strings.NewReader(text), columns, func(row payments.Row) error {
		rows = append(rows, row)
		return nil
	})
	return rows, summary, err
}

// amounts returns for each row its amount, or the obstacle.
func amounts(t *testing.T, text string, columns statement.Columns) (all []string) {
	t.Helper()
	rows, summary, err := rowsOf(text, columns)
	require.NoError(t, err)
	for _, row := range rows {
		total := summary.Total([]payments.Amount{row.Amount})
		all = append(all, cmp.Or(total.String(), string(total.Obstacle)))
	}
	return all
}

func TestRead_AnAmountIsExactOrNotKnown(t *testing.T) {
	t.Parallel()
	for want, cells := range map[payments.Obstacle][]string{
		"1012.50 EUR": {
			"1012.5", "1012,50", "1,012.50", "1.012,50", "1 012,50", "1\u202f012,50 €", "1'012.50", "1’012.50", "-1012.50", "−1012.50", "(1,012.50)",
			"1012.50-", "€1,012.50", "EUR 1012.50", "+01012.500000", "1012.500", "'1012.50", "１０１２．５０",
		},
		"0.50 EUR":          {".5", "0,500", "-,50"},
		"1234567.00 EUR":    {"1.234.567", "1,234,567", "12,34,567.00"},
		"1234.00 EUR":       {"1,234", "1.234"},
		payments.NoMark:     {"1,250", "1.250"},
		payments.NoUnit:     {"1250", "1 250"},
		payments.NoAmount:   {""},
		payments.Unreadable: {"n/a", "1.2E+3", "12k", "1,2,3", "1.012.50", "10,12.50", "1,012,50", "12.000001", "12.50 USD", "1-2", "5.1.2026", "99999999999999999.00"},
	} {
		for _, cell := range cells {
			require.Equal(t, []string{string(want)}, amounts(t, "idempotency_key;amount;currency\nk;"+cell+";eur", statement.Columns{}), cell)
		}
	}
}

func TestRead_OtherRowsAndFlagsSettleAnAmount(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		text    string
		columns statement.Columns
		want    payments.Obstacle
	}{
		{"amount;currency\nk;1.250;KWD\nl;7,5;EUR", statement.Columns{}, "1250.000 KWD"},
		{"amount;currency\nk;1,250;KWD\nl;7,5;EUR", statement.Columns{}, "1.250 KWD"},
		{"amount;currency\nk;1,250;KWD\nl;7,5;EUR\nm;7.5;EUR", statement.Columns{}, payments.NoMark},
		{"amount;currency\nk;1.250;KWD", statement.Columns{}, payments.NoMark},
		{"amount;currency\nk;1.000;JPY", statement.Columns{}, payments.NoMark},
		{"amount;currency\nk;1250;EUR", statement.Columns{Unit: statement.Major}, "1250.00 EUR"},
		{"amount;currency\nk;1,250;KWD", statement.Columns{Unit: statement.Minor}, "1.250 KWD"},
		{"amount;currency\nk;12.50;EUR", statement.Columns{Unit: statement.Minor}, payments.Unreadable},
		{"amount_minor;currency\nk;1250;EUR", statement.Columns{}, "12.50 EUR"},
		{"Betrag;Währung\nk;12,50;chf", statement.Columns{Amount: "betrag", Currency: "währung"}, "12.50 CHF"},
		{"amount\nk;12,50", statement.Columns{Code: "usd"}, "12.50 USD"},
		{"amount\nk;12,50 USD", statement.Columns{}, "12.50 USD"},
		{"amount\nk;$12.50", statement.Columns{}, payments.NoCurrency},
		{"amount;amount;currency\nk;1.00;2.00;EUR", statement.Columns{}, payments.NoAmount},
	} {
		require.Equal(t, string(one.want), amounts(t, "idempotency_key;"+one.text, one.columns)[0], one.text)
	}
	require.Equal(t, []string{"0.30 EUR"}, amounts(t, `{"idempotency_key": "k", "amount": 0.3, "currency": "EUR"}`, statement.Columns{}))
	_, _, err := rowsOf(sample(t, "stripe-payments.csv"), statement.Columns{Unit: statement.Minor})
	require.ErrorContains(t, err, "leave out --amount-unit")
}
