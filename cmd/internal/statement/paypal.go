package statement

import (
	"cmp"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// paypalRow reads a transaction of a code or name. related is the id of the one that it follows.
func paypalRow(codeOrName string, status payments.State, id, related string) payments.Row {
	means := paypalTypes.of(codeOrName)
	if code := fold(codeOrName); means.state == payments.Unclear && len(code) == len("t0006") {
		means = paypalTypes.of(code[:len("t00")])
	}
	row := payments.Row{Kind: means.kind, State: means.state}
	switch means.state {
	case payments.Done:
		if row.Object, row.State = id, status; row.Kind == payments.Refund {
			row.Payment = related
		}
	case payments.Authorized: // omit the ID: the capture has a different one, but is not a second payment
		if status == payments.Declined || status == payments.Cancelled {
			row.State = status
		}
	case payments.Reversed, payments.Unclear:
		row.Object = cmp.Or(related, id)
	}
	return row
}

func isPayPalReference(name string) bool { return paypalReferences[name] }

var paypalReferences = func() map[string]bool {
	folded := make(map[string]bool)
	for _, name := range paypalColumns.references {
		folded[fold(name)] = true
	}
	return folded
}()

// paypalActivity is the activity download, or the monthly statement. That has the type as its description, and no
// status, since it lists only what has changed the balance.
func (r *reader) paypalActivity(h *head) *layout {
	names := paypalColumns
	if !h.has(names.gross...) || !h.has(names.zone...) && !h.has("Reference Txn ID") {
		return nil
	}
	id, related, code := h.need(names.id...), h.find(names.related...), h.find(names.code...)
	gross := r.money(h, names.gross, names.currency)
	form := &layout{format: "PayPal's activity", wanted: "Invoice Number and Custom Number", references: h.matching(isPayPalReference)}
	var name int
	status := -1
	if h.has(names.description...) && !h.has(names.kind...) && !h.has(names.status...) {
		name = h.need(names.description...)
		form.format, form.wanted, form.status, form.lags = "PayPal's monthly statement", "Invoice ID", name, true
	} else {
		name, status = h.need(names.kind...), h.need(names.status...)
		form.status = status
	}
	form.row = func(c cells) (payments.Row, error) {
		state := payments.Done
		if status >= 0 {
			state = statuses.of(c.at(status)).state
		}
		row := paypalRow(cmp.Or(c.at(code), c.at(name)), state, c.at(id), c.at(related))
		row.Amount = r.amountIn(c, gross, roleIn(row.State))
		return row, nil
	}
	return form
}

// paypalLetters are the statuses of the transaction detail report, which is framed like the settlement report.
var paypalLetters = newVocabulary(map[meaning]string{{state: payments.Done}: "S", {state: payments.Pending}: "P", {state: payments.Declined}: "D", {state: payments.Refunded}: "V, F"})

// paypalSettlement is the settlement report, which has only what has moved money. A column says what
// each line is: CH the head, SB a transaction, and the others headers, footers and counts.
func (r *reader) paypalSettlement(h *head) *layout {
	if !h.has("CH") || !h.has("Transaction ID", "Transaction Event Code") {
		return nil
	}
	line, id, related := h.need("CH"), h.need("Transaction ID"), h.find("PayPal Reference ID")
	code, letter := h.need("Transaction Event Code"), h.find("Transactional Status")
	gross := r.money(h, []string{"Gross Transaction Amount"}, []string{"Gross Transaction Currency"})
	const noFooter = "the report ends without its footer RF: append its other files, or download it again"
	r.Gap = noFooter
	return &layout{
		format: "PayPal's settlement report", lags: true, status: code, wanted: "Invoice ID and Custom Field", references: h.matching(isPayPalReference),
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
		row: func(c cells) (payments.Row, error) {
			status := payments.Done
			if letter >= 0 {
				status = paypalLetters.of(c.at(letter)).state
			}
			row, in := paypalRow(c.at(code), status, c.at(id), c.at(related)), strings.ToUpper(r.codeIn(c, gross))
			// Amounts are in hundredths. That is not confirmed for the currencies that have no decimals at PayPal.
			row.Amount = minorAmountOf(roleIn(row.State), c.at(gross.amount), in, 2).Doubted(payments.DoubtRough, in == "JPY" || in == "HUF" || in == "TWD")
			return row, nil
		},
	}
}
