package statement

import (
	"cmp"
	"slices"
	"strings"
)

// paypalTypes are transactions by their event codes (https://developer.paypal.com/reports/reference/t-codes),
// the groups of these, and their names in English and German.
var paypalTypes = newVocabulary(map[meaning]string{
	{Payment, Done}: `T00, General Payment, Express Checkout Payment, Website Payment, Mobile Payment, Subscription Payment, Donation Payment,
		Mass Pay Payment, PreApproved Payment Bill User Payment, Direct Credit Card Payment, Virtual Terminal Payment, eBay Auction Payment,
		Allgemeine Zahlung, PayPal Express-Zahlung, Website-Zahlung, Handyzahlung`,
	{Payment, Authorized}: "T1300, T1301, General Authorization, Reauthorization, Allgemeine Autorisierung",
	{Payment, Cancelled}:  "T1302, Void of Authorization, Stornierung der Autorisierung",
	{Payment, Reversed}:   "T1100, T1106, T1114, T1115, T1116, T1201, Payment Reversal, Chargeback, Instant Payment Review (IPR) reversal",
	{Refund, Done}:        "T1107, Payment Refund, Rückzahlung",
	{}: `T01, T02, T03, T04, T06, T07, T15, T20, T21, T1101, T1104, T1105, T1108, T1109,
		Shopping Cart Item, Order, Invoice Sent, Invoice Received, Request Sent, Request Received,
		Chargeback Fee, Dispute Fee, Partner Fee, Fee Reversal, General Currency Conversion, User Initiated Currency Conversion,
		General Withdrawal, User Initiated Withdrawal, Bank Deposit to PP Account, General Credit Card Deposit, General Credit Card Withdrawal,
		General Account Hold, Account Hold for Open Authorization, Hold on Available Balance, Reversal of General Account Hold,
		Reserve Hold, Reserve Release, Payment Hold, Payment Release, Payment Review Hold, Payment Review Release,
		Warenkorbartikel, Allgemeine Währungsumrechnung, Bankgutschrift auf PayPal-Konto, Allgemeine Gutschrift auf Kreditkarte,
		Einbehaltung für offene Autorisierung, Rückbuchung allgemeiner Einbehaltung`,
})

// paypalRow reads a transaction of a code or name. related is the id of the one that it follows.
func paypalRow(codeOrName string, status State, id, related string) Row {
	means := paypalTypes.of(codeOrName)
	if code := fold(codeOrName); means.state == Unclear && len(code) == len("t0006") {
		means = paypalTypes.of(code[:len("t00")])
	}
	row := Row{Kind: means.kind, State: means.state}
	switch means.state {
	case Done:
		if row.Object, row.State = id, status; row.Kind == Refund {
			row.Payment = related
		}
	case Authorized: // omit the ID: the capture has a different one, but is not a second payment
		if status == Declined || status == Cancelled {
			row.State = status
		}
	case Reversed, Unclear:
		row.Object = cmp.Or(related, id)
	}
	return row
}

func isPayPalReference(name string) bool {
	return slices.Contains([]string{"invoicenumber", "invoiceid", "customnumber", "customfield", "paymenttrackingid", "rechnungsnummer", "zollnummer"}, name)
}

// paypalActivity is the activity download.
func paypalActivity(h *head) *layout {
	if !h.has("Gross", "Brutto") || !h.has("TimeZone", "Zeitzone") && !h.has("Reference Txn ID") {
		return nil
	}
	id, related := h.need("Transaction ID", "Transaktionscode"), h.find("Reference Txn ID", "Zugehöriger Transaktionscode")
	name, code, status := h.need("Type", "Typ"), h.find("Transaction Event Code", "Transaktionsereigniscode"), h.need("Status")
	return &layout{
		format: "PayPal's activity", status: status, wanted: "Invoice Number and Custom Number", references: h.matching(isPayPalReference),
		row: func(c cells) (Row, error) {
			return paypalRow(cmp.Or(c.at(code), c.at(name)), statuses.of(c.at(status)).state, c.at(id), c.at(related)), nil
		},
	}
}

// paypalLetters are the statuses of the transaction detail report, which is framed like the settlement report.
var paypalLetters = newVocabulary(map[meaning]string{{state: Done}: "S", {state: Pending}: "P", {state: Declined}: "D", {state: Refunded}: "V, F"})

// paypalSettlement is the settlement report, which has only what has moved money. A column says what
// each line is: CH the head, SB a transaction, and the others headers, footers and counts.
func (r *reader) paypalSettlement(h *head) *layout {
	if !h.has("CH") || !h.has("Transaction ID", "Transaction Event Code") {
		return nil
	}
	line, id, related := h.need("CH"), h.need("Transaction ID"), h.find("PayPal Reference ID")
	code, letter := h.need("Transaction Event Code"), h.find("Transactional Status")
	const noFooter = "the report ends without its footer RF: append its other files, or download it again"
	r.Gap = noFooter
	return &layout{
		format: "PayPal's settlement report", status: code, wanted: "Invoice ID and Custom Field", references: h.matching(isPayPalReference),
		frames: func(c cells) bool {
			switch strings.ToUpper(c.at(line)) {
			case "RF":
				r.Gap = ""
			case "RH", "FH", "SH", "SF", "SC", "RC", "FF":
			case "SB":
				r.Gap = noFooter
				return false
			default:
				return false
			}
			return true
		},
		row: func(c cells) (Row, error) {
			status := Done
			if letter >= 0 {
				status = paypalLetters.of(c.at(letter)).state
			}
			return paypalRow(c.at(code), status, c.at(id), c.at(related)), nil
		},
	}
}
