package statement

import (
	"errors"
	"strings"

	"github.com/oncebox/oncebox/internal/money/currency"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

const plainFormat = "a table"

// plain returns the layout of a generic table.
func (r *reader) plain(h *head) *layout {
	object, status := h.chosen(r.named.Object, "object"), h.chosen(r.named.Status, "took_effect", "status")
	isTruth := status >= 0 && h.names[status] == "tookeffect"
	amount := r.plainAmount(h)
	return &layout{format: plainFormat, status: status, direction: r.plainDirection(h, status), row: func(c cells) (payments.Row, error) {
		row := payments.Row{Object: c.at(object), State: payments.Unsaid}
		switch {
		case isTruth:
			if row.State = truths.of(c.at(status)).state; row.State == payments.Unclear || strings.HasPrefix(c.at(status), "-") {
				return row, errors.New("took_effect is neither true nor false: write one of them, or remove the row if the outcome is unknown")
			}
		case status >= 0:
			row.State = statuses.of(c.at(status)).state
		}
		row.Amount = amount(c, roleIn(row.State))
		return row, nil
	}}
}

// plainAmount returns the reader of a generic table's amounts.
func (r *reader) plainAmount(h *head) func(cells, payments.Role) payments.Amount {
	at := r.money(h, []string{"amount_minor", "amount"}, []string{"currency", "currency_code"})
	unit := r.named.Unit
	if unit == "" && at.amount >= 0 && h.names[at.amount] == "amountminor" {
		unit = Minor
	}
	return func(c cells, as payments.Role) payments.Amount {
		text, sign := c.at(at.amount), payments.DoubtPlus
		if n, _ := numberOf(text); n.negative() {
			sign = payments.DoubtMinus
		}
		if unit == Minor {
			code := r.codeIn(c, at)
			return minorAmountOf(as, text, code, currency.Exponent(currency.Code(code))).Doubted(sign, true)
		}
		return r.amountIn(c, at, as).Doubted(sign, true).Doubted(payments.DoubtUnitless, unit == "" && !strings.ContainsAny(text, ".,"))
	}
}

// meaning is the interpretation of a status. It is zero for rows that are not about a payment, such as fees.
type meaning struct {
	kind  payments.Kind
	state payments.State
}

// vocabulary is the statuses of a format, folded.
type vocabulary map[string]meaning

// newVocabulary takes for each meaning its statuses, separated by commas.
func newVocabulary(words map[meaning]string) vocabulary {
	all := make(vocabulary)
	for means, list := range words {
		for word := range strings.SplitSeq(list, ",") {
			all[fold(word)] = means
		}
	}
	return all
}

func (v vocabulary) of(status string) meaning {
	if means, known := v[fold(status)]; known {
		return means
	}
	return meaning{payments.Payment, payments.Unclear}
}

// truths are true and false, also as spreadsheets of other languages save them.
var truths = newVocabulary(map[meaning]string{
	{state: payments.Done}:     "true, t, yes, y, 1, wahr, ja, vrai, verdadero, vero, waar",
	{state: payments.Declined}: "false, f, no, n, 0, falsch, nein, faux, falso, onwaar",
})

// statuses are the words that mean the same at all providers. "Approved" and "processed" do not.
var statuses = newVocabulary(map[meaning]string{
	{state: payments.Done}:       "succeeded, success, successful, paid, paid out, captured, settled, completed, booked, true, yes, abgeschlossen, terminé, completata, voltooid",
	{state: payments.Authorized}: "authorized, authorised, uncaptured, requires capture",
	{state: payments.Pending}: `pending, processing, in transit, incomplete, open, unclaimed, on hold, held, ausstehend, en attente, in sospeso,
		requires action, requires confirmation, requires payment method`,
	{state: payments.Declined}:  "failed, declined, denied, refused, rejected, blocked, false, no, abgelehnt, refusé",
	{state: payments.Cancelled}: "canceled, cancelled, voided, expired, storniert, annulé",
	{state: payments.Refunded}:  "refunded, partially refunded, partial refund, refund pending",
	{state: payments.Reversed}:  "reversed, returned, chargeback, charged back, disputed, dispute lost",
})
