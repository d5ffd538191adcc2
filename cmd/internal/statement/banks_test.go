package statement_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/statement"
)

func TestRead_MT940MayHaveBlanksAndWrapsInATransaction(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"2601050105D7,00 NTRFNONREF", "260105 0105 D 7,00 NTRF NONREF", "260105    DR  0000007,\tN020", "2601050105D R7,00N   ",
		"2601050105DR7,00\nNTRFNONREF//1", " 260105d7.00ntrfnonref",
	} {
		text := ":20:1\n:60F:C260104EUR9,\n:61:" + line + "\n:86:/EREF/key/\n:62F:C260105EUR2,"
		got, _, err := read(text, statement.Columns{})
		require.NoError(t, err, line)
		require.Equal(t, "260105:#1 done KEY", got, line)
		require.Equal(t, []string{"7.00 EUR"}, amounts(t, text, statement.Columns{}), line)
	}
}

func TestRead_ALineOfMT940DetailsThatBeginsLikeATagIsText(t *testing.T) {
	t.Parallel()
	const whole = ":20:1\n:25:111\n:28C:1\n:60F:C260104EUR9,\n:61:260105D1,NTRF\n:86:at 16REST\n/EREF/a/\n:61:260105D1,NTRF\n:86:/EREF/b/\n:62F:C260105EUR7,\n"
	for _, rest := range []string{":13:37", ":20:37 Folgenr", ":20:", ":21:00", ":25:59.1", ":28:01", ":34:12", ":60: x", ":62:11", ":64:a", ":90:"} {
		got, _, err := read(strings.Replace(whole, "REST", "\n"+rest, 1), statement.Columns{})
		require.NoError(t, err, rest)
		require.Equal(t, "260105:1#1 done A; 260105:1#2 done B", got, rest)
	}
	_, _, err := read(whole+":86:printed at 16\n:20:37\n", statement.Columns{})
	require.NoError(t, err)
	for _, next := range []string{whole, strings.Replace(whole, ":25:111\n:28C:1\n", "", 1)} {
		cut, _, _ := strings.Cut(whole, "REST")
		_, _, err = read(cut+"\n"+next, statement.Columns{})
		require.ErrorContains(t, err, "line 7: a statement ends without its closing balance")
	}
}

func TestRead_TakesTheFirstVersionOfEachCamt(t *testing.T) {
	t.Parallel()
	for root, format := range map[string]string{"BkToCstmrAcctRptV01": "camt.052", "BkToCstmrStmtV01": "camt.053", "BkToCstmrDbtCdtNtfctnV01": "camt.054"} {
		got, summary, err := read(strings.ReplaceAll(sample(t, "camt053.xml"), "BkToCstmrStmt", root), statement.Columns{})
		require.NoError(t, err)
		require.Equal(t, []string{samples["camt053.xml"], format}, []string{got, summary.Format})
	}
}
