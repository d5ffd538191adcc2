package statement

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// On a bank account, a credit with the reference of a transfer is its return, or else a direct debit. It is unclear, as in camt.

// direction is the way that the money of a row has gone.
type direction int

const (
	// notOfBank is that of a row which is no booking of a bank, or has no amount.
	notOfBank direction = iota
	debit
	credit
	// unsigned is a credit if the table marks its debits.
	unsigned
)

var (
	debits  = strings.Fields("d db dr dbit debit s soll af")
	credits = strings.Fields("c cr crdt credit h haben bij")
)

// plainDirection returns the reader of a generic table's directions. The status "booked" is a bank's word.
func (r *reader) plainDirection(h *head, status int) func(cells) direction {
	amount := r.money(h, []string{"amount_minor", "amount"}, nil).amount
	marker := h.optional("debit_credit", "credit_debit", "credit_debit_indicator", "cdt_dbt_ind", "dc", "direction", "soll_haben", "af_bij")
	return func(row cells) direction {
		number, _ := numberOf(row.at(amount))
		isBooked := fold(row.at(status)) == "booked"
		switch marked := fold(row.at(marker)); {
		case !isBooked && !r.named.OfBank:
			return notOfBank
		case slices.Contains(debits, marked), number.negative():
			return debit
		case slices.Contains(credits, marked), isBooked && row.at(amount) != "":
			return credit
		case row.at(amount) != "":
			return unsigned
		}
		return notOfBank
	}
}

func (r *reader) emitDirected(row payments.Row, way direction) error {
	switch {
	case way == unsigned && !r.hasDebits:
		r.unsigned = append(r.unsigned, row)
		return nil
	case way == debit && !r.hasDebits:
		r.hasDebits = true
		if err := r.emitUnsigned(); err != nil {
			return err
		}
	case way >= credit && (row.State == payments.Done || row.State == payments.Unsaid):
		row.State = payments.Unclear
	}
	return r.emit(row)
}

// emitUnsigned emits the rows that have waited: as credits if the table has shown a debit, and otherwise as they are.
func (r *reader) emitUnsigned() error {
	waiting, way := r.unsigned, notOfBank
	if r.unsigned = nil; r.hasDebits {
		way = credit
	}
	for _, row := range waiting {
		if err := r.emitDirected(row, way); err != nil {
			return err
		}
	}
	return nil
}
