//go:build unix

package main

import (
	"bufio"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// format is a statement. Its row is given an id, the key, and the reference in two pieces.
type format struct{ name, head, row, end string }

var formats = []format{
	{name: "table", head: "idempotency_key,object,took_effect\n", row: "%[2]s,ch_%[1]s,true\n"},
	{
		name: "stripe-events",
		row: `{"id":"evt_%[1]s","object":"event","created":1767600000,"data":{"object":{"id":"ch_%[1]s","object":"charge","amount":1250,` +
			`"amount_refunded":0,"captured":true,"currency":"eur","metadata":{"reference":"%[3]s%[4]s"},"payment_intent":"pi_%[1]s",` +
			`"status":"succeeded"}},"request":{"id":"req_1","idempotency_key":"%[2]s"},"type":"charge.succeeded"}` + "\n",
	},
	{
		name: "stripe-payments", head: "id,Created date (UTC),Amount,Amount Refunded,Currency,Captured,Description,PaymentIntent ID,Status,reference (metadata)\n",
		row: "ch_%[1]s,2026-01-05 09:03:11,12.50,0.00,eur,true,An order of January,pi_%[1]s,Paid,%[3]s%[4]s\n",
	},
	{
		name: "adyen-settlement",
		head: "Company Account,Merchant Account,Psp Reference,Merchant Reference,Payment Method,Creation Date,TimeZone,Type,Modification Reference,Gross Credit (GC)\n",
		row:  "Shop,ShopEU,%.16[1]s,%[3]s%[4]s,visa,2026-01-05 09:03:11,CET,Settled,%.16[1]s,12.50\n",
	},
	{
		name: "paypal-activity", head: "Date,Time,TimeZone,Name,Type,Status,Currency,Gross,Transaction ID,Reference Txn ID,Invoice Number\n",
		row: `"05/01/2026","09:03:11","CET","Renée Groß","Express Checkout Payment","Completed","EUR","12,50","%.17[1]s","","%[3]s%[4]s"` + "\n",
	},
	{
		name: "camt.053", head: "<Document><BkToCstmrStmt><Stmt><Id>7</Id>\n", end: "</Stmt></BkToCstmrStmt></Document>\n",
		row: `<Ntry><Amt Ccy="EUR">12.50</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts><Cd>BOOK</Cd></Sts><AcctSvcrRef>%[1]s</AcctSvcrRef>` +
			`<BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd>` +
			`<NtryDtls><TxDtls><Refs><EndToEndId>%[3]s%[4]s</EndToEndId></Refs></TxDtls></NtryDtls></Ntry>` + "\n",
	},
	{
		name: "mt940", head: ":20:7\n:28C:7/1\n:60F:C260104EUR0,00\n", end: ":62F:C260105EUR0,00\n-\n",
		row: ":61:2601050105DR12,50NTRFNONREF\n:86:116?00SEPA-UEBERWEISUNG?20EREF+%[3]s\n?21%[4]s?22SVWZ+Januar\n",
	},
}

// write writes the payments from 1 on, and returns the size of their rows.
func (f format) write(to io.Writer, rows int) (size int, err error) {
	out := bufio.NewWriterSize(to, 1<<20) // it keeps its first error for Flush
	_, _ = out.WriteString(f.head)
	for n := 1; n <= rows; n++ {
		sum := md5.Sum([]byte(strconv.Itoa(n)))
		key := hex.EncodeToString(sum[:])
		reference := strings.ToUpper(key[6:])
		written, _ := fmt.Fprintf(out, f.row, key[:24], key, reference[:22], reference[22:])
		size += written
	}
	_, _ = out.WriteString(f.end)
	return size, out.Flush()
}
