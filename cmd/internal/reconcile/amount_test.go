package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/reconcile"
	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

var (
	accounting = table("Psp Reference,Merchant Reference,Record Type,Payment Currency,Captured (PC),Modification Psp Reference,Booking Date,Modification Merchant Reference,Authorised (PC)")
	mainOnly   = table("Psp Reference,Merchant Reference,Record Type,Main Currency,Main Amount")
	settlement = table("Psp Reference,Merchant Reference,Type,Gross Currency,Gross Credit (GC),Gross Debit (GC),Modification Reference,Modification Merchant Reference,Net Credit (NC)")
	balance    = table("balance_transaction_id,description,reporting_category,charge_id,currency,gross,customer_facing_currency,customer_facing_amount,net")
	dashboard  = table("id,ours (metadata),Status,Currency,Amount,Amount Refunded,Converted Amount")
	activity   = table("Transaction ID,Invoice Number,Type,Status,Currency,Gross,Net,Reference Txn ID")
	sums       = table("object,idempotency_key,status,currency,amount")
)

func paypalSettled(amount, code string) export {
	return export{"CH,Transaction ID,Invoice ID,Transaction Event Code,Gross Transaction Amount,Gross Transaction Currency", "\nRF,1", []string{"SB,X1,$A,T0006," + amount + "," + code}}
}

// event has the members of an object with the id or the payment intent pi_1.
func event(kind, key, members string) string {
	id := `"id": "pi_1"`
	if !strings.HasPrefix(kind, "payment_intent") {
		id = `"id": "` + kind[:2] + `_1", "payment_intent": "pi_1"`
	}
	return fmt.Sprintf(`{"type": %q, "request": {"idempotency_key": %q}, "data": {"object": {%s, %s}}}`, kind, key, id, members)
}

func lines(rows ...string) export { return export{rows: rows} }

func received(amount int, code string) export {
	return lines(event("payment_intent.succeeded", "A-payments", fmt.Sprintf(`"amount_received": %d, "currency": %q`, amount, code)))
}

func transfer940(code, amount, more string) export {
	return lines(":20:1\n:60F:C260104" + code + "0,\n:61:260105D" + amount + "NTRFNONREF" + more + "\n:86:/EREF/A-payments/\n:62F:C260105" + code + "0,")
}

// entry is a camt entry, of which each transaction has the key of step A, B and so on.
func entry(common string, transactions ...string) export {
	for i, one := range transactions {
		common += fmt.Sprintf("<TxDtls><Refs><EndToEndId>%c-payments</EndToEndId></Refs>%s</TxDtls>", 'A'+i, one)
	}
	return lines("<BkToCstmrStmt><Stmt><Ntry><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts>" + common + "</Ntry></Stmt></BkToCstmrStmt>")
}

func amt(code, amount string) string { return `<Amt Ccy="` + code + `">` + amount + "</Amt>" }

// weighed returns the verdicts but for unrecorded, with the export's amount, and the obstacles.
func weighed(t *testing.T, from export, records []string) string {
	t.Helper()
	text := references.Replace(from.head + "\n" + strings.Join(from.rows, "\n") + from.end)
	loaded, err := reconcile.Load(t.Context(), strings.NewReader(text), statement.Columns{})
	require.NoError(t, err)
	comparison := compare.Comparison{Export: loaded, Provider: "ours", Until: now, Sure: true}
	var said []string
	for _, one := range records {
		differences, proven := comparison.Compare(record(one))
		if proven {
			said = append(said, "PROVEN")
		}
		for _, its := range differences {
			if its.What == compare.Unequal {
				said = append(said, its.Reported)
			} else if its.What != compare.Unrecorded {
				said = append(said, string(its.What))
			}
		}
	}
	for obstacle := range comparison.Unweighed {
		said = append(said, string(obstacle))
	}
	slices.Sort(said)
	return strings.Join(said, "; ")
}

func unchecked(why payments.Obstacle) string {
	both := []string{string(why), "unchecked"}
	slices.Sort(both)
	return strings.Join(both, "; ")
}

func TestCompare_AddsUpAThousandRowsOfAPayment(t *testing.T) {
	t.Parallel()
	var rows []string
	for i := range 1000 {
		rows = append(rows, fmt.Sprint("P1,$A,Settled,EUR,0.10,M", i))
	}
	records := []string{"unresolved: A payments unknown 10000_EUR"}
	require.Equal(t, "PROVEN", weighed(t, accounting(rows...), records))
	require.Contains(t, weighed(t, accounting(append(rows, rows[0])...), records), "more than 1000 rows")
}

func TestCompare_WeighsAmountsAlikeInAnyOrderAndTwice(t *testing.T) {
	t.Parallel()
	const (
		pay, proven    = "unresolved: A payments unknown ", "PROVEN"
		lost, paid     = pay + "10000_EUR", "completed: A payments completed 10000_EUR"
		sent, settled  = "P1,$A,SentForSettle,EUR,", "P1,$A,Settled,EUR,-"
		day1, day2     = "2026-01-01 10:00:00", "2026-01-02 10:00:00"
		website, taken = ",$A,Website Payment,Completed,", `"currency": "eur", "amount": 10000, "captured": true, "amount_captured": `
	)
	for fact, one := range map[string]struct {
		records string
		export  export
		want    string
	}{
		"the amount proves the call":           {lost, sums("1,A-payments,paid,eur,100.00"), proven},
		"a cent less does not":                 {lost, sums("1,A-payments,paid,eur,99.99"), "99.99 EUR"},
		"nor another currency":                 {lost, sums("1,A-payments,paid,USD,100.00"), "100.00 USD"},
		"a completed record differs too":       {paid, sums("1,A-payments,paid,EUR,100.01"), "100.01 EUR"},
		"no amount is stated":                  {pay, sums("1,A-payments,paid,EUR,?"), proven},
		"a cent beyond floats":                 {pay + "9007199254740993_EUR", sums("1,A-payments,paid,EUR,90071992547409.92"), "90071992547409.92 EUR"},
		"no column proves nothing":             {lost, plain("1,A-payments,paid"), unchecked(payments.NoAmount)},
		"and is no difference":                 {paid, plain("1,A-payments,paid"), string(payments.NoAmount)},
		"no currency":                          {lost, sums("1,A-payments,paid,,100.00"), unchecked(payments.NoCurrency)},
		"whole numbers may be cents":           {lost, sums("1,A-payments,paid,EUR,100"), unchecked(payments.NoUnit)},
		"unless another has decimals":          {lost, sums("1,A-payments,paid,EUR,100", "2,x,paid,EUR,1.5"), proven},
		"yen have none":                        {pay + "100_JPY", sums("1,A-payments,paid,JPY,100"), proven},
		"dinars have three":                    {pay + "1250_KWD", sums("1,A-payments,paid,KWD,1.250"), proven},
		"two amounts of one object":            {lost, sums("1,A-payments,paid,EUR,100.00", "1,A-payments,paid,EUR,60.00"), unchecked(payments.Several)},
		"an intent and its charge are one":     {paid, sums("pi_1,A-payments,paid,EUR,100.00", "ch_1,A-payments,paid,EUR,100.00"), ""},
		"a declined try has no amount":         {lost, sums("1,A-payments,paid,EUR,100.00", "2,A-payments,failed,EUR,7.00"), proven},
		"two whole payments are repeated":      {lost, sums("1,A-payments,paid,EUR,100.00", "2,A-payments,paid,EUR,100.00"), "repeated"},
		"two generations do not add up":        {"completed: A payments failed, 2 payments completed 100_EUR", sums("1,A-payments,paid,EUR,1.00", "2,2-payments,paid,EUR,1.00"), "repeated"},
		"a customer has no amount":             {lost + ", A customers completed 10000_EUR", sums("1,A-payments,paid,EUR,100.00"), proven},
		"a refund is no part of a payment":     {lost, sums("1,A-payments,paid,EUR,70.00", "2,A-payments,paid,EUR,-30.00"), "repeated; " + unchecked(payments.Several)},
		"a symbol of another currency":         {lost, sums("1,A-payments,paid,EUR,$100.00"), unchecked(payments.Unreadable)},
		"two rows without an id may be two":    {lost, sums(",A-payments,paid,EUR,100.00", ",A-payments,paid,EUR,100.00"), "unclear"},
		"also beside one with an id":           {lost, sums("1,A-payments,paid,EUR,100.00", ",A-payments,paid,EUR,100.00"), "unclear"},
		"JSON has no thousands":                {pay + "125500_EUR", lines(`{"object": "1", "idempotency_key": "A-payments", "status": "paid", "amount": 1.255, "currency": "EUR"}`), "1.255 EUR"},
		"Adyen: a capture excuses no currency": {"completed: A payments completed 10000_USD, A captures completed 6000_EUR", accounting(sent + "60.00,M1"), "60.00 EUR"},
		"Adyen: nor more than was paid":        {"completed: A payments completed 1000_EUR, A captures completed 6000_EUR", accounting(sent + "60.00,M1"), "60.00 EUR"},
		"Stripe: a second capture alone":       {"completed: B captures completed 6000_EUR", lines(strings.Replace(event("charge.captured", "B-captures", taken+"10000"), `"data": {`, `"data": {"previous_attributes": {"amount_captured": 4000}, `, 1)), ""},
		"Stripe: payments lack refunds":        {paid + ", B refunds completed 3000_EUR", dashboard("ch_1,$A,Refunded,eur,100.00,100.00"), "the export has no rows for refunds, so more may have been refunded; compare the events or the balance report"},
		"Stripe: payments lack captures":       {paid + ", A captures completed 6000_EUR", dashboard("ch_1,$A,Paid,eur,100.00,0.00"), "the export may have the authorized amount instead of the captured one; compare the events or the balance report"},
		"Stripe: but none exceeds its payment": {"completed: A captures completed 16000_EUR", dashboard("ch_1,$A,Paid,eur,100.00,0.00"), "100.00 EUR"},
		"MT940: not as instructed":             {lost, transfer940("EUR", "1000,00", "\n/OCMT/EUR100,/"), unchecked(payments.Rough)},
		"camt: not as instructed":              {lost, entry(amt("EUR", "60"), "<AmtDtls><InstdAmt>"+amt("EUR", "100.00")+"</InstdAmt></AmtDtls>"), unchecked(payments.Rough)},
		"Adyen: sent and settled are one":      {lost, accounting("P1,$A,Authorised,EUR,,,,,100.00", sent+"100.00,M1", settled+"100.00,M1"), proven},
		"Adyen: a partial capture":             {lost, accounting("P1,$A,Authorised,EUR,,,,,100.00", sent+"60.00,M1"), "60.00 EUR"},
		"Adyen: a wrong authorization":         {paid, accounting("P1,$A,Authorised,EUR,,,,,10.00"), "10.00 EUR"},
		"Adyen: equal captures add up":         {lost, accounting(sent+"50.00,M1", settled+"50.00,M1", sent+"50.00,M2"), proven},
		"Adyen: also without their ids":        {lost, accounting(sent+"50.00,,"+day1, sent+"50.00,,"+day2, settled+"50.00,,"+day2), proven},
		"Adyen: a recapture counts once":       {lost, accounting(sent+"100.00,M1,"+day1, "P1,$A,CaptureFailed,EUR,-100.00,M1,"+day1, sent+"100.00,M1,"+day2), proven},
		"Adyen: a capture that was meant":      {paid + ", A captures completed 6000_EUR", accounting(sent + "60.00,M1"), ""},
		"Adyen: a capture of too much":         {paid + ", A captures completed 6000_EUR", accounting(sent + "100.00,M1"), "100.00 EUR"},
		"Adyen: captures of other records":     {"completed: B captures completed 3000_EUR", accounting(sent+"30.00,M1,,$B", settled+"30.00,M1", sent+"70.00,M2"), ""},
		"Adyen: another's is not ours":         {"completed: B captures completed 10000_EUR", accounting(sent+"30.00,M1,,$B", sent+"70.00,M2"), "30.00 EUR"},
		"Adyen: pesos with decimals":           {pay + "1050_CLP", accounting("P1,$A,SentForSettle,CLP,1050.00"), proven},
		"Adyen: half a peso":                   {pay + "1050_CLP", accounting("P1,$A,SentForSettle,CLP,1050.50"), "1050.5 CLP"},
		"Adyen: rupiahs without":               {pay + "1500000_IDR", accounting("P1,$A,SentForSettle,IDR,15000"), proven},
		"Adyen: the main amount":               {lost, mainOnly(sent+"100.00", "P1,$A,Settled,EUR,97.10"), proven},
		"Adyen: may be net when settled":       {lost, mainOnly("P1,$A,Settled,EUR,97.10"), unchecked(payments.Rough)},
		"Adyen: gross, not net":                {lost, settlement("P1,$A,Settled,EUR,100.00,,M1,,97.10"), proven},
		"Adyen: refunds have their own":        {paid + "; unresolved: B refunds unknown 500_EUR", settlement("P1,$A,Settled,EUR,100.00,,M1", "P1,$A,Refunded,EUR,,5.00,R1,$B"), proven},
		"Adyen: refunds add up":                {"unresolved: B refunds unknown 500_EUR", settlement("P1,,Refunded,EUR,0.00,2.00,R1,$B", "P2,,Refunded,EUR,,3.00,R2,$B"), proven},
		"Adyen: a refund of too much":          {"unresolved: B refunds unknown 500_EUR", settlement("P1,$A,Refunded,EUR,,50.00,R1,$B"), "50.00 EUR"},
		"Adyen: a refund is no payment":        {paid, settlement("P1,$A,Refunded,EUR,,5.00,R1"), ""},
		"Adyen: calls that share one":          {paid + ", A transfers completed 500_EUR", settlement("P1,$A,Settled,EUR,100.00", "P2,$A,Settled,EUR,5.00"), string(payments.Several) + "; unclear"},
		"Stripe: cents":                        {lost, received(10000, "eur"), proven},
		"Stripe: yen":                          {pay + "500_JPY", received(500, "jpy"), proven},
		"Stripe: krónur times 100":             {pay + "500_ISK", received(500, "isk"), "5 ISK"},
		"Stripe: shillings too":                {pay + "5_UGX", received(500, "ugx"), proven},
		"Stripe: whole ariary":                 {pay + "50000_MGA", received(500, "mga"), proven},
		"Stripe: forints as ISO has them":      {pay + "50000_HUF", received(50000, "huf"), proven},
		"Stripe: fils":                         {pay + "5120_KWD", received(5120, "kwd"), proven},
		"Stripe: a partial capture":            {lost, lines(event("charge.succeeded", "A-payments", `"currency": "eur", "amount": 10000, "captured": false`), event("charge.captured", "", taken+"6000")), "60.00 EUR"},
		"Stripe: running totals":               {paid + ", B captures completed 7000_EUR", lines(event("charge.captured", "A-payments", taken+"3000"), event("charge.captured", "B-captures", taken+"10000")), ""},
		"Stripe: a refund":                     {"unresolved: B refunds unknown 500_EUR", lines(event("charge.refunded", "B-refunds", taken+"10000"), event("refund.created", "B-refunds", `"status": "succeeded", "currency": "eur", "amount": 500`)), proven},
		"Stripe: before conversion":            {lost, dashboard("ch_1,$A,Paid,eur,100.00,0.00,108.00"), proven},
		"Stripe: gross":                        {lost, balance("t1,$A,charge,ch_1,eur,100.00,,,97.10"), proven},
		"Stripe: the uncaptured rest":          {lost, balance("t1,$A,charge,ch_1,eur,100.00", "t2,,partial_capture_reversal,ch_1,eur,-40.00"), "60.00 EUR"},
		"Stripe: what the customer paid":       {lost, balance("t1,$A,charge,ch_1,usd,108.00,eur,100.00"), proven},
		"Stripe: only the balance's":           {lost, balance("t1,$A,charge,ch_1,usd,108.00"), unchecked(payments.Converted)},
		"PayPal: gross with thousands":         {pay + "101250_EUR", export{head: activity().head, rows: []string{"X1" + website + `EUR,"1.012,50","990,00",`}}, proven},
		"PayPal: thousands of yen":             {pay + "1000_JPY", export{head: activity().head, rows: []string{"X1" + website + `JPY,"1,000",,`}}, proven},
		"PayPal: captures add up":              {lost, activity("X0,$A,General Authorization,Completed,EUR,100.00", "X1"+website+"EUR,40.00", "X2"+website+"EUR,60.00"), proven},
		"PayPal: or fall short":                {lost, activity("X1"+website+"EUR,40.00", "X2"+website+"EUR,50.00"), "90.00 EUR; repeated"},
		"PayPal: a conversion is no part":      {lost, activity("X1"+website+"EUR,-100.00", "X2,$A,General Currency Conversion,Completed,USD,108.00,,X1"), proven},
		"PayPal: hundredths":                   {lost, paypalSettled("10000", "EUR"), proven},
		"PayPal: hundredths of yen, or not":    {pay + "100_JPY", paypalSettled("100", "JPY"), unchecked(payments.Rough)},
		"MT940":                                {lost, transfer940("EUR", "100,", ""), proven},
		"MT940: no thousands":                  {pay + "1250_KWD", transfer940("KWD", "1,250", ""), proven},
		"MT940: too little":                    {lost, transfer940("EUR", "10,00", ""), "10.00 EUR"},
		"MT940: as instructed":                 {lost, transfer940("CHF", "94,20", "\n/OCMT/EUR100,/"), proven},
		"MT940: converted":                     {lost, transfer940("CHF", "94,20", ""), unchecked(payments.Converted)},
		"MT940: not converted":                 {lost, transfer940("CHF", "100,00", ""), "100.00 CHF"},
		"MT940: with charges":                  {lost, transfer940("EUR", "100,50", "\n/CHGS/EUR0,50/"), unchecked(payments.Rough)},
		"camt: of the entry":                   {lost, entry(amt("EUR", "100"), ""), proven},
		"camt: too much":                       {lost, entry(amt("EUR", "100.10"), ""), "100.10 EUR"},
		"camt: as instructed":                  {lost, entry(amt("CHF", "94.2"), "<AmtDtls><InstdAmt>"+amt("EUR", "100.00")+"</InstdAmt></AmtDtls>"), proven},
		"camt: with charges":                   {lost, entry(amt("EUR", "100.50"), "<Chrgs><Rcrd>"+amt("EUR", "0.50")+"</Rcrd></Chrgs>"), unchecked(payments.Rough)},
		"camt: of each in a batch":             {lost + ", B payments unknown 500_EUR", entry(amt("EUR", "105"), amt("EUR", "100"), "<AmtDtls><TxAmt>"+amt("EUR", "5")+"</TxAmt></AmtDtls>"), proven},
		"camt: not the sum of a batch":         {lost, entry(amt("EUR", "100"), "", ""), unchecked(payments.NoAmount)},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			records := strings.Split(one.records, "; ")
			require.Equal(t, one.want, weighed(t, one.export, records))
			slices.Reverse(records)
			slices.Reverse(one.export.rows)
			require.Equal(t, one.want, weighed(t, one.export, records))
			one.export.rows = slices.Repeat(one.export.rows, 2)
			require.Equal(t, one.want, weighed(t, one.export, records))
		})
	}
}
