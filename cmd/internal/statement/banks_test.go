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

func TestRead_ACreditInABanksTableIsUnclear(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		table  string
		ofBank bool
		rows   string
	}{
		{"amount,status\n1,a,-7.00,Booked\n2,a,7.00,Booked", false, "1 done A; 2 unclear A"},
		{"amount,status,D/C\n1,a,7.00,Booked,D\n2,a,7.00,Booked,C", false, "1 done A; 2 unclear A"},
		{"amount\n1,a,7.00\n2,b,-7.00\n3,c,7.00", true, "1 unclear A; 2 unsaid B; 3 unclear C"},
		{"amount\n1,a,7.00\n2,b,7.00", true, "1 unsaid A; 2 unsaid B"},
		{"amount,status\n1,a,7.00,paid\n2,b,-7.00,paid", false, "1 done A; 2 done B"},
	} {
		got, _, err := read("object,idempotency_key,"+c.table, statement.Columns{OfBank: c.ofBank})
		require.NoError(t, err)
		require.Equal(t, c.rows, got, c.table)
	}
}

func TestRead_TellsAPayeeNamedTotalFromASum(t *testing.T) {
	t.Parallel()
	got, _, err := read("Payee,Reference,ID\nTotal,"+referenceA+",T1\nTotal,1 row,\nSumme,,\n", statement.Columns{Reference: "Reference", Object: "ID"})
	require.NoError(t, err)
	require.Equal(t, "T1 unsaid A", got)
}

func TestRead_NamesTheEncodingIfAColumnIsNotFound(t *testing.T) {
	t.Parallel()
	_, _, err := read("ID;Tytu\xb3\n1;a\n", statement.Columns{Reference: "Tytuł"})
	require.ErrorContains(t, err, "save it as UTF-8")
	_, _, err = read("ID;Title\n1;a\n", statement.Columns{Reference: "Tytuł"})
	require.NotContains(t, err.Error(), "UTF-8")
}
