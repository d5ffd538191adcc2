package reconcile_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// verdicts returns the differences for one record, without the ids.
func verdicts(t *testing.T, from export, record string) string {
	t.Helper()
	return strings.Join(regexp.MustCompile(`PROVEN|repeated|unrecorded|reversed|unclear|missing`).FindAllString(verdictsOf(t, from, []string{record}, now), -1), " ")
}

// changed returns text with old replaced, and fails if there is no old.
func changed(t *testing.T, text, old, replacement string) string {
	t.Helper()
	require.Contains(t, text, old)
	return strings.Replace(text, old, replacement, 1)
}

const (
	mt940 = ":20:DOWNLOAD1\n:25:10000000/111\n:28C:0\n:60F:C260104EUR90,00\n:61:2601050105DR7,00NTRFNONREF\n:86:/EREF/A-payments/\n:62F:C260105EUR83,00\n-"
	camt  = `<Document><BkToCstmrStmt><GrpHdr><MsgId>DOWNLOAD1</MsgId><MsgPgntn><PgNb>1</PgNb></MsgPgntn></GrpHdr>
		<Stmt><Id>S</Id><ElctrncSeqNb>4</ElctrncSeqNb><CreDtTm>2026-01-06T06:00:00</CreDtTm>
		<Acct><Id><Othr><Id>111</Id></Othr></Id><Ccy>EUR</Ccy><Ownr><Id><OrgId><Othr><Id>shop</Id></Othr></OrgId></Id></Ownr></Acct>
		<Bal><Tp><CdOrPrtry><Cd>OPBD</Cd></CdOrPrtry></Tp><Amt>90.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Dt><Dt>2026-01-04</Dt></Dt></Bal>
		<Bal><Tp><CdOrPrtry><Cd>ITBD</Cd></CdOrPrtry></Tp><Amt>83.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Dt><Dt>2026-01-06</Dt></Dt></Bal>
		<Ntry><NtryRef>e</NtryRef><Amt>7.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts><BookgDt><Dt>2026-01-05</Dt></BookgDt>
		<NtryDtls><TxDtls><Refs><EndToEndId>A-payments</EndToEndId></Refs></TxDtls></NtryDtls></Ntry></Stmt></BkToCstmrStmt></Document>`
)

func TestCompare_ATransferCountsOnceForEachStatementThatItIsOn(t *testing.T) {
	t.Parallel()
	const once, twice = "PROVEN unrecorded", "repeated unrecorded"
	for fact, one := range map[string]struct{ statement, old, new, want string }{
		"MT940 twice":                       {mt940, "", "", once},
		"MT940 downloaded again":            {mt940, "DOWNLOAD1", "DOWNLOAD2", once},
		"MT940 of another account":          {mt940, "/111", "/222", twice},
		"MT940 that follows with its name":  {mt940, "EUR90,00", "EUR83,00", twice},
		"MT940 of a day with equal balance": {mt940, "C260104", "C260105", twice},
		"MT940 with another booking date":   {mt940, "0105DR", "0106DR", twice},
		"camt twice":                        {camt, "", "", once},
		"camt downloaded again":             {camt, "DOWNLOAD1", "DOWNLOAD2", once},
		"camt created again":                {camt, "T06:00", "T07:00", once},
		"camt later in the day":             {camt, "83.00", "80.00", once},
		"camt with another id":              {camt, "<Id>S<", "<Id>T<", twice},
		"camt with another number":          {camt, ">4<", ">5<", twice},
		"camt on its next page":             {camt, "<PgNb>1", "<PgNb>2", twice},
		"camt of another account":           {camt, "111", "222", twice},
		"camt of another currency":          {camt, "EUR", "CHF", twice},
		"camt that follows with its id":     {camt, "90.00", "83.00", twice},
		"camt with another booking date":    {camt, "2026-01-05", "2026-01-06", twice},
		"camt with another entry reference": {camt, ">e<", ">f<", twice},
	} {
		t.Run(fact, func(t *testing.T) {
			both := export{head: one.statement, rows: []string{changed(t, one.statement, one.old, one.new)}}
			require.Equal(t, one.want, verdicts(t, both, "unresolved: A payments unknown"))
		})
	}
	unnumbered := changed(t, mt940, ":28C:0\n", "")
	require.Equal(t, once, verdicts(t, export{head: unnumbered, rows: []string{unnumbered}}, "unresolved: A payments unknown"))
}

func TestCompare_ABanksReferencesAreNoKindsOfOnePayment(t *testing.T) {
	t.Parallel()
	const transfer = ",DBIT,<EndToEndId>A-payments</EndToEndId>"
	require.Equal(t, "repeated", verdicts(t, bank("SEPA_1"+transfer, "INST_2"+transfer), "completed: A payments completed"))
}

func TestCompare_AFailureAtAdyenHoldsUnlessALaterTrySucceeds(t *testing.T) {
	t.Parallel()
	// A row is a journal type, its day in January, and perhaps another modification than M1.
	for fact, one := range map[string]struct{ rows, want string }{
		"captured again and settled":         {"SentForSettle 13,CaptureFailed 14,SentForSettle 15,Settled 16", ""},
		"captured again":                     {"SentForSettle 13,CaptureFailed 14,SentForSettle 15", ""},
		"the report begins with the failure": {"CaptureFailed 14,Settled 16", ""},
		"not captured again":                 {"SentForSettle 13,CaptureFailed 14", "reversed"},
		"reports that overlap":               {"SentForSettle 13,SentForSettle 13,CaptureFailed 14", "reversed"},
		"failed after it was settled":        {"SentForSettle 13,Settled 14,CaptureFailed 15", "reversed"},
		"failed twice":                       {"SentForSettle 13,CaptureFailed 14,SentForSettle 15,CaptureFailed 16", "reversed"},
		"another capture follows":            {"SentForSettle 13,CaptureFailed 14,Settled 16 M2", "unclear"},
		"all at one time":                    {"SentForSettle 13,CaptureFailed 13,SentForSettle 13", "unclear"},
		"captured again and charged back":    {"CaptureFailed 14,Settled 16,Chargeback 17", "reversed"},
		"refunded again":                     {"SentForRefund 13,RefundFailed 14,SentForRefund 15,Refunded 16", ""},
		"a refund that failed in the end":    {"SentForRefund 13,Refunded 14,RefundFailed 15", "reversed"},
	} {
		for _, date := range []string{"2026-01-%s 09:00:00", "%s.01.26 09:00", "%s/01/2026", "1/%s/2026 9:00 PM", "%s-Jan-26 09:00", "January %s 2026", "460%s.375"} {
			t.Run(fact, func(t *testing.T) {
				var rows []string
				for row := range strings.SplitSeq(one.rows, ",") {
					words := strings.Fields(row + " M1")
					rows = append(rows, fmt.Sprintf("P1,$A,%s,%s,"+date, words[0], words[2], words[1]))
				}
				record := "completed: A payments completed"
				if strings.Contains(one.rows, "Refund") {
					record = "completed: A refunds completed"
				}
				for range 2 {
					require.Equal(t, one.want, verdicts(t, datedAdyen(rows...), record), date)
					slices.Reverse(rows)
				}
			})
		}
	}
}

var datedAdyen = table("Psp Reference,Merchant Reference,Record Type,Modification Psp Reference,Booking Date")

func TestCompare_GuessesNoOrderOfDates(t *testing.T) {
	t.Parallel()
	for dates, want := range map[[3]string]string{
		{"01/02/2026", "01/03/2026", "01/04/2026"}:                   "", // in this order by both readings
		{"01/02/2026", "02/03/2026", "03/02/2026"}:                   "unclear",
		{"1/2/26 12:10 AM", "1/2/26 11:00 AM", "1/2/26 12:05:00 PM"}: "",
		{"", "", ""}: "unclear",
	} {
		from := datedAdyen("P1,$A,SentForSettle,M1,"+dates[0], "P1,$A,CaptureFailed,M1,"+dates[1], "P1,$A,SentForSettle,M1,"+dates[2])
		require.Equal(t, want, verdicts(t, from, "completed: A payments completed"), dates)
	}
}
