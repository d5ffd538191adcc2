package statement_test

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

const events = "payment pi_1 done KEY-A A; payment pi_1 done A; payment ch_2 declined KEY-B; refund re_1 pi_3 pending KEY-F; " +
	"payment pi_4 authorized KEY-D; other cus_1 unsaid KEY-H"

// samples are what the files in testdata say. A reference is written as its first letter.
var samples = map[string]string{
	"plain.csv":             "p1 done KEY-A; p2 declined KEY-B; p3 done KEY-C",
	"stripe-events.json":    events,
	"stripe-events.jsonl":   events,
	"stripe-payments.csv":   "payment pi_1 done A; payment pi_2 declined B; payment pi_3 refunded C; payment pi_4 authorized D; payment pi_5 pending E",
	"stripe-balance.csv":    "payment pi_1 done A; payment pi_3 done C; refund re_1 pi_3 done C F; payment pi_2 reversed B",
	"adyen-settlement.csv":  "payment P1 done A; payment P2 reversed B; refund M3 P3 done C F",
	"adyen-accounting.csv":  "payment P1 pending A; payment P1 authorized A; payment P1 done A; payment P2 declined B; payment P3 unclear C",
	"paypal-activity.csv":   "payment authorized A; payment X1 done A; payment X2 declined B; refund X4 X3 done C; payment X5 pending E",
	"paypal-settlement.csv": "payment X1 done A; payment X2 reversed B; refund X4 X3 done C",
	"camt053.xml":           "N1 done A; N3 reversed B; N4 unclear C; N5 pending E",
	"camt054.xml":           "N1 done A; N1/2 done D; N2 reversed B; N3 done C",
	"mt940.sta":             "260105:7/1#1 done A A; 260105:7/1#2 reversed B B; 260105:7/1#3 done C C; 260105:7/1#4 done D; 260105:7/1#5 reversed E",
}

const referenceA = "AAAA7Q2M9X4T1V8K5N3R6W0YZH"

func sample(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return string(text)
}

func read(text string, columns statement.Columns) (string, payments.Summary, error) {
	kinds, states := []string{"", "payment", "refund", "other"}, strings.Fields("- unsaid pending declined authorized cancelled done refunded reversed unclear")
	var rows []string
	summary, err := statement.Read(strings.NewReader(text), columns, func(row payments.Row) error {
		object, _, _ := strings.Cut(row.Object, "@") // without the digest
		words := []string{kinds[row.Kind], object, row.Payment, states[row.State]}
		for _, name := range append([]string{payments.Name(row.Key)}, row.References...) {
			if strings.HasSuffix(name, referenceA[4:16]) {
				name = name[:1]
			}
			words = append(words, name)
		}
		rows = append(rows, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
		return nil
	})
	return strings.Join(rows, "; "), summary, err
}

func TestRead_TakesTheColumnsThatAreNamed(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		text    string
		columns statement.Columns
		want    string
	}{
		{"Request;Nr;State\nk;1;Captured\nl;2;Approved\nm;3;\n", statement.Columns{Key: "request", Object: "NR", Status: "state"}, "1 done K; 2 unclear L; 3 unclear M"},
		{"R\xe9f\xe9rence,Status\nOrder " + strings.ToLower(referenceA) + ".,paid\n", statement.Columns{Reference: "Référence"}, "done A"},
		{"Text\nAAAA 7Q2M 9X4T 1V8K\nAAAA7Q2M9X4T1V8\n", statement.Columns{Reference: "Text"}, "unsaid A; unsaid"},
		{`[{"ref": "` + referenceA + `", "id": 12345678901234567890, "status": "failed"}]`, statement.Columns{Reference: "ref", Object: "id"}, "12345678901234567890 declined A"},
		{`{"idempotency_key": "k", "data": [1], "took_effect": null}`, statement.Columns{}, "unsaid K"},
		{"id,Amount Refunded,Status,a (metadata),Note\nch_1,0,Failed,BBBB" + referenceA[4:] + "," + referenceA, statement.Columns{Reference: "Note"}, "payment ch_1 declined A"},
		{sample(t, "stripe-events.json"), statement.Columns{Reference: "another"}, strings.ReplaceAll(events, " A;", ";")},
		{"Zeitzone;Typ;Status;Brutto;Transaktionscode;Rechnungsnummer\nCET;PayPal Express-Zahlung;Abgeschlossen;1,00;X1;" + referenceA, statement.Columns{}, "payment X1 done A"},
	} {
		got, _, err := read(one.text, one.columns)
		require.NoError(t, err, one.text)
		require.Equal(t, one.want, got)
	}
}

func TestRead_SaysWhenPaymentsMayBeLacking(t *testing.T) {
	t.Parallel()
	first := strings.Replace(sample(t, "stripe-events.json"), `"has_more": false`, `"has_more": true`, 1)
	cut, _, _ := strings.Cut(sample(t, "paypal-settlement.csv"), `"SF"`)
	for text, gap := range map[string]string{
		first:                                   "has_more",
		first + sample(t, "stripe-events.json"): "^$",
		cut:                                     "without its footer",
		strings.Replace(sample(t, "camt053.xml"), "<NtryDtls>", "<NtryDtls><Btch><NbOfTxs>9</NbOfTxs></Btch>", 1): "one sum",
		":20:1\n:61:260105D7,00NTRFNONREF\n:86:191?00SAMMLER\n:62F:C260105EUR1,00":                                "one sum",
	} {
		_, summary, err := read(text, statement.Columns{})
		require.NoError(t, err)
		require.Regexp(t, gap, summary.Gap)
	}
}

func TestRead_RefusesWithTheCauseAndWithoutTheRows(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("secret", statement.MaxRowBytes/5)
	for _, one := range [][2]string{
		{"it is empty", "\n"},
		{"save it as CSV", "PK\x03\x04secret"},
		{"a code fence or a comment", "// secret\n{}"},
		{"--status-column", "id,Created (UTC),Status\n"},
		{"it is a PDF", "%PDF-1.7 secret"},
		{"save it as UTF-8", "ab\x00\x00\x00secret"},
		{"--key-column or --reference-column", "secret-1,secret-2\n"},
		{"line 2: took_effect is neither", "idempotency_key,took_effect\nsecret,secret\n"},
		{"line 3: wrong number of fields", "title\nidempotency_key,object\nsecret\n"},
		{"line 2: wrong number of fields", "amount,idempotency_key\n1,50,secret\n"},
		{"line 2: a quote is not closed", "idempotency_key,object\n\"secret,1\n\"secret\",2\n"},
		{"line 3: another table begins", "idempotency_key,object\nsecret,1\nobject,idempotency_key\n"},
		{"names two columns", "idempotency_key,Idempotency Key\nsecret,secret\n"},
		{"has rounded the id", "idempotency_key,object\nsecret,8.51613E+15\n"},
		{"an id has more than", "idempotency_key,object\nsecret," + long[:256]},
		{`has no column "Status"`, "id,Amount Refunded,Description\nch_1,0,secret\n"},
		{"export it with its metadata", "id,Amount Refunded,Status\nsecret,0,Paid\n"},
		{"entry 2: JSON breaks off", `{"idempotency_key": "a"} secret`},
		{"entry 2: JSON breaks off", `[{"idempotency_key": "secret"}`},
		{"entry 2: it is no JSON object", `[{"idempotency_key": "a"}, "secret"]`},
		{"has no member idempotency_key", `{"key": "secret"}`},
		{"lists lie more than", strings.Repeat("[", 100)},
		{"no valid camt.053", "<Document>secret</Document>"},
		{"XML breaks off", sample(t, "camt053.xml")[:900]},
		{"XML breaks off", "<BkToCstmrStmt></secret>"},
		{"CdtDbtInd", "<BkToCstmrStmt><Ntry/></BkToCstmrStmt>"},
		{"closing balance", sample(t, "mt940.sta")[:200]},
		{"line 2: field :61:", ":20:1\n:61:secret\n:62F:C"},
		{"more than 4 MiB", "idempotency_key\n" + long},
		{"more than 4 MiB", `{"a": "` + long},
		{"more than 4 MiB", "<BkToCstmrStmt>" + long},
		{"more than 4 MiB", ":20:1\n:86:" + long},
	} {
		_, _, err := read(one[1], statement.Columns{})
		require.ErrorContains(t, err, one[0])
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestRead_AFileThatCanNotBeReadToItsEndIsNoShorterOne(t *testing.T) {
	t.Parallel()
	broken := errors.New("disk is gone")
	for name := range samples {
		from := io.MultiReader(iotest.OneByteReader(strings.NewReader(sample(t, name))), iotest.ErrReader(broken))
		_, err := statement.Read(from, statement.Columns{}, func(payments.Row) error { return nil })
		require.ErrorIs(t, err, broken, name)
	}
}
