package reconcile_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/reconcile"
	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/store"
)

var now = time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)

// references are those of the steps A and B, and of A in the next generation.
var references = strings.NewReplacer("$A", strings.Repeat("A", 26), "$B", strings.Repeat("B", 26), "$2", strings.Repeat("2", 26))

// record makes one of "completed" or "unresolved" and its calls, such as "A payments completed": step, path and
// outcome. The key of that call is A-payments. Another provider may follow, and an amount such as 1250_EUR.
func record(text string) store.RecordState {
	state, calls, _ := strings.Cut(text, ": ")
	one := store.RecordState{Now: now, Record: dedup.Record{Status: dedup.Completed, Generation: 1, CompletedAt: now.Add(-time.Hour)}}
	if state == "unresolved" {
		one.Record.Status, one.Record.Failure = dedup.Failed, dedup.ClassIndeterminate
	}
	for call := range strings.SplitSeq(calls, ", ") {
		words := strings.Fields(call)
		made := store.MadeCall{
			Entry:    provider.Entry{Key: words[0] + "-" + words[1], Known: provider.Outcome(words[2]), FirstAt: one.Record.CompletedAt},
			Provider: "ours", Step: words[0], Operation: "POST /*/" + words[1], Generation: 1, Reference: references.Replace("$" + words[0]),
		}
		if words[0] == "2" {
			made.Step, made.Generation, one.Record.Generation = "A", 2, 2
		}
		for _, word := range words[3:] {
			if minor, code, is := strings.Cut(word, "_"); is {
				made.Amount.Minor, _ = strconv.ParseInt(minor, 10, 64)
				made.Amount.Currency = code
			} else {
				made.Provider = word
			}
		}
		one.Calls = append(one.Calls, made)
	}
	return one
}

// export is a head, rows in any order, and an end.
type export struct {
	head, end string
	rows      []string
}

func table(head string) func(rows ...string) export {
	return func(rows ...string) export {
		for i, row := range rows {
			rows[i] += strings.Repeat(",", strings.Count(head, ",")-strings.Count(row, ","))
		}
		return export{head: head, rows: rows}
	}
}

var (
	adyen          = table("Psp Reference,Merchant Reference,Type,Modification Reference,Modification Merchant Reference")
	paypal         = table("Transaction ID,Invoice Number,Type,Status,Reference Txn ID,Gross")
	stripePayments = table("id,ours (metadata),Status,Amount Refunded")
	plain          = table("object,idempotency_key,status")
)

// events are each a type, a key, an id, and perhaps a payment intent and a status.
func events(rows ...string) export {
	for i, row := range rows {
		w := strings.Split(row+",,", ",")
		rows[i] = fmt.Sprintf(`{"type": %q, "request": {"idempotency_key": %q}, "data": {"object": {"id": %q, "payment_intent": %q, "status": %q}}}`, w[0], w[1], w[2], w[3], w[4])
	}
	return export{rows: rows}
}

// bank has entries of an id, a direction, and what is in their references.
func bank(rows ...string) export {
	for i, row := range rows {
		w := strings.Split(row, ",")
		rows[i] = fmt.Sprintf(`<Ntry><CdtDbtInd>%s</CdtDbtInd><RvslInd>%t</RvslInd><Sts>BOOK</Sts><AcctSvcrRef>%s</AcctSvcrRef><TxDtls><Refs>%s</Refs></TxDtls></Ntry>`, w[1], w[1] == "CRDT", w[0], w[2])
	}
	return export{"<BkToCstmrStmt>", "</BkToCstmrStmt>", rows}
}

func verdictsOf(t *testing.T, from export, records []string, until time.Time) string {
	t.Helper()
	text := references.Replace(from.head + "\n" + strings.Join(from.rows, "\n") + from.end)
	loaded, err := reconcile.Load(t.Context(), strings.NewReader(text), statement.Columns{})
	require.NoError(t, err)
	comparison := compare.Comparison{Export: loaded, Provider: "ours", Until: until, Sure: true}
	var found []compare.Difference
	var said []string
	for _, one := range records {
		differences, proven := comparison.Compare(record(one))
		if found = append(found, differences...); proven {
			said = append(said, "PROVEN")
		}
	}
	for _, one := range slices.AppendSeq(found, comparison.Rest()) {
		said = append(said, strings.Join(append([]string{string(one.What)}, one.Objects...), " "))
	}
	slices.Sort(said)
	return strings.Join(said, "; ")
}

// orders returns each permutation of a list.
func orders(list []string) (all [][]string) {
	if len(list) < 2 {
		return [][]string{list}
	}
	for _, rest := range orders(list[1:]) {
		for at := range len(list) {
			all = append(all, slices.Concat(rest[:at], list[:1], rest[at:]))
		}
	}
	return all
}

// A case has our records, the provider's export, and what the comparison says:
//
//	"unresolved: A payments unknown"  an unresolved record, whose step A has called /payments with an unknown outcome; see record
//	adyen("P1,$A,Settled")            an export in which the payment P1, with the reference of step A, is settled
//	"PROVEN; unrecorded P1"           that record may be completed, and there is a difference "unrecorded" about P1
func TestCompare_JudgesAlikeInAnyOrder(t *testing.T) {
	t.Parallel()
	const (
		paid, lost = "completed: A payments completed", "unresolved: A payments unknown"
		settled    = "P1,$A,Settled"
		transfer   = "<EndToEndId>A-payments</EndToEndId>"
	)
	for fact, one := range map[string]struct {
		records string
		export  export
		want    string
	}{
		"the rows of a payment are one":                  {paid, adyen("P1,$A,Received", "P1,$A,Authorised", settled), ""},
		"a payment proves its call":                      {lost, adyen(settled), "PROVEN; unrecorded P1"},
		"a declined try beside it does not count":        {lost, adyen("P0,$A,Refused", settled), "PROVEN; unrecorded P1"},
		"a declined payment proves nothing":              {lost, adyen("P1,$A,Received", "P1,$A,Refused"), ""},
		"no row proves nothing":                          {lost, adyen("P1,order-1,Settled"), ""},
		"a pending payment is not applied":               {lost, adyen("P1,$A,Received"), "pending P1"},
		"nor one beside a pending one":                   {lost, adyen(settled, "P2,$A,Received"), "pending P1 P2; unrecorded P1 P2"},
		"nor an authorization":                           {lost, adyen("P1,$A,Authorised"), "pending P1"},
		"nor a status that is not known":                 {lost, adyen(settled, "P1,$A,Novel"), "unclear P1"},
		"nor a refunded payment":                         {lost, adyen(settled, "P1,,Refunded,R1"), "reversed P1"},
		"nor one whose capture has failed":               {lost, adyen("P1,$A,SentForSettle", "P1,,CaptureFailed"), "reversed P1"},
		"nor two":                                        {lost, adyen(settled, "P2,$A,Settled"), "repeated P1 P2; unrecorded P1 P2"},
		"nor what another provider may have made":        {lost + ", A payments unknown theirs", adyen(settled), "unclear P1"},
		"a completed order that was declined":            {paid, adyen("P1,$A,Refused"), "declined P1"},
		"a completed order that has expired":             {paid, adyen("P1,$A,Authorised", "P1,$A,Expired"), "declined P1"},
		"a completed order without a row":                {paid, adyen("P1,order-1,Settled"), "missing"},
		"a failure that was paid":                        {"completed: A payments failed", adyen(settled), "unrecorded P1"},
		"two generations were paid":                      {"completed: A payments failed, 2 payments completed", adyen(settled, "P2,$2,Settled"), "repeated P1 P2"},
		"only the second was":                            {"unresolved: A payments failed, 2 payments unknown", adyen("P1,$A,Refused", "P2,$2,Settled"), "PROVEN; unrecorded P2"},
		"the second is not there":                        {"completed: A payments failed, 2 payments completed", adyen("P1,$A,Refused"), "missing P1"},
		"only the first was":                             {"unresolved: A payments failed, 2 payments unknown", adyen(settled), "unrecorded P1"},
		"a second payment that was refunded":             {paid + ", A refunds completed", adyen(settled, "P2,$A,Settled", "P2,$A,Refunded,R1"), "reversed P1 P2"},
		"an authorization is no capture":                 {"unresolved: A payments completed, A captures unknown", adyen("P1,$A,Authorised"), "pending P1"},
		"a capture is":                                   {"unresolved: A payments completed, A captures unknown", adyen(settled), "PROVEN; unrecorded P1"},
		"a payment is no refund":                         {"unresolved: A payments completed, A refunds unknown", adyen(settled), "unrecorded P1"},
		"authorization, capture and refund in one step":  {paid + ", A captures completed, A refunds completed", adyen(settled, "P1,$A,Refunded,R1"), ""},
		"a refund under a shared reference is anybody's": {"unresolved: A payments completed, A refunds unknown", adyen(settled, "P1,$A,Refunded,R1"), "unclear R1; unrecorded P1"},
		"a refund under its own proves its call":         {paid + "; unresolved: B refunds unknown", adyen(settled, "P1,$A,Refunded,R1,$B"), "PROVEN; unrecorded R1"},
		"somebody else's refund":                         {paid, adyen(settled, "P1,$A,Refunded,R1"), "reversed P1"},
		"the refund of a payment that is not listed":     {lost, adyen("P1,$A,Refunded,R1"), "reversed R1"},
		"somebody else's beside ours":                    {paid + "; completed: B refunds completed", adyen(settled, "P1,$A,Refunded,R1,$B", "P1,$A,Refunded,R2"), "reversed P1"},
		"our refund has failed":                          {paid + "; completed: B refunds completed", adyen(settled, "P1,$A,SentForRefund,R1,$B", "P1,$A,RefundFailed,R1"), "reversed R1"},
		"our refund was made twice":                      {"completed: B refunds completed", adyen("P1,$A,Refunded,R1,$B", "P1,$A,Refunded,R2,$B"), "repeated R1 R2"},
		"our refund excuses no chargeback":               {paid + ", A refunds completed", adyen(settled, "P1,$A,Refunded,R1", "P1,$A,Chargeback"), "reversed P1"},
		"another record has cancelled it":                {paid + "; completed: B cancels completed", adyen("P1,$A,Authorised", "P1,$A,Cancelled,C1,$B"), ""},
		"one payment for two calls proves neither":       {lost + ", A transfers completed", adyen(settled), "unclear P1; unrecorded P1"},
		"two payments for two calls are no repetition":   {paid + ", A transfers completed", adyen(settled, "P2,$A,Settled"), "unclear P1 P2"},
		"a customer is on no report":                     {lost + ", A customers completed", adyen(settled), "PROVEN; unrecorded P1"},

		"an authorization and its capture are one":    {paid, paypal("X0,$A,General Authorization,Pending", "X1,$A,Website Payment,Completed,X0"), ""},
		"a refund that names no payment":              {lost, paypal("X1,$A,Website Payment,Completed", "X2,$A,Payment Refund,Completed"), "reversed X1"},
		"a list of payments misses no refund":         {paid + ", B refunds completed", stripePayments("ch_1,$A,Refunded,5"), ""},
		"and proves none":                             {"unresolved: A payments completed, A refunds unknown", stripePayments("ch_1,$A,Refunded,5"), "unclear ch_1; unrecorded ch_1"},
		"a card and a bank debit are two":             {paid, stripePayments("ch_1,$A,Paid", "py_1,$A,Paid"), "repeated ch_1 py_1"},
		"an intent and its charge are one":            {paid, events("charge.succeeded,A-payments,ch_1,pi_1", "payment_intent.succeeded,A-payments,pi_1"), ""},
		"a payment that the customer has confirmed":   {lost, events("payment_intent.requires_action,A-payments,pi_1", "charge.succeeded,,ch_1,pi_1"), "PROVEN; unrecorded pi_1"},
		"another call's success is not ours":          {lost, events("charge.failed,A-payments,ch_1,pi_1", "charge.succeeded,other,ch_2,pi_1"), ""},
		"a dispute":                                   {lost, events("charge.succeeded,A-payments,ch_1", "charge.dispute.closed,,dp_1,ch_1,lost"), "reversed ch_1"},
		"an invoice is no payment":                    {lost, events("invoice.updated,A-payments,in_1"), "unclear in_1"},
		"nor is that of a generation that has failed": {"completed: A payments failed, 2 payments completed", events("invoice.updated,A-payments,in_1", "charge.failed,2-payments,ch_1"), "declined ch_1"},
		"a customer alone completes no order":         {"unresolved: A customers unknown", events("customer.created,A-customers,cus_1"), ""},
		"a key proves a refund in a shared step": {
			"unresolved: A payments completed, A refunds unknown",
			events("charge.succeeded,A-payments,ch_1,pi_1", "charge.refunded,A-refunds,ch_1,pi_1", "refund.created,A-refunds,re_1,pi_1,succeeded"),
			"PROVEN; unrecorded pi_1; unrecorded re_1",
		},
		"a refunded charge has the refund's key":     {paid + "; completed: B refunds completed", events("charge.succeeded,A-payments,ch_1", "charge.refunded,B-refunds,ch_1"), ""},
		"a page that is not the last misses none":    {paid, export{head: `{"data": [], "has_more": true}`}, "absent"},
		"refunded is what a refund is for":           {"unresolved: B refunds unknown", plain("1,B-refunds,refunded"), "PROVEN; unrecorded 1"},
		"a plain row proves none of several calls":   {"unresolved: A payments completed, A captures unknown", plain("1,$A,succeeded"), "unclear 1; unrecorded 1"},
		"a plain row that has succeeded and failed":  {lost, plain("1,A-payments,paid", "1,A-payments,failed"), "unclear 1"},
		"a transfer that was returned":               {lost, bank("N1,DBIT,"+transfer, "N2,CRDT,"+transfer), "reversed N1 N2"},
		"a transfer that was made twice":             {paid, bank("N1,DBIT,"+transfer, "N2,DBIT,"+transfer), "repeated N1 N2"},
		"a transfer that was returned and sent anew": {paid, bank("N1,DBIT,"+transfer, "N2,CRDT,"+transfer, "N3,DBIT,"+transfer), "reversed N1 N2 N3; unclear N1 N2 N3"},
		"a transfer on two statements":               {paid, bank("N1,DBIT,"+transfer, "N1,DBIT,"+transfer), ""},
		"a transfer by its UETR":                     {paid, bank("N1,DBIT,<UETR>" + provider.UETR("A-payments") + "</UETR>"), ""},
	} {
		t.Run(fact, func(t *testing.T) {
			for _, records := range orders(strings.Split(one.records, "; ")) {
				for _, rows := range orders(one.export.rows) {
					require.Equal(t, one.want, verdictsOf(t, export{one.export.head, one.export.end, rows}, records, now), "records %q, rows %q", records, rows)
				}
			}
		})
	}
}

func TestCompare_ExpectsNothingThatIsNewerThanTheData(t *testing.T) {
	t.Parallel()
	for _, from := range []export{adyen(), adyen("P1,$A,Received"), adyen("P1,$A,Refused")} {
		require.Empty(t, verdictsOf(t, from, []string{"completed: A payments completed"}, now.Add(-2*time.Hour)))
	}
}
