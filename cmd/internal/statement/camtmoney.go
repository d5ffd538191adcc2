package statement

import (
	"cmp"
	"encoding/xml"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// camtMoney is the amounts of an entry or a transaction.
type camtMoney struct {
	// instructed is what the payer has ordered, moved what the banks have exchanged, and booked what the account shows.
	instructed, moved, booked payments.Amount
	charged                   bool
}

func currencyOf(element xml.StartElement) string {
	for _, attribute := range element.Attr {
		if attribute.Name.Local == "Ccy" {
			return tidy(attribute.Value)
		}
	}
	return ""
}

// noteMoney stores the value of an element, if it is an amount of the entry or its transaction.
func (c *camtReader) noteMoney(parent, name string) {
	into := &c.entry.money
	if c.inTransaction {
		into = &c.transaction.money
	}
	if name == "Chrgs" {
		into.charged = true
	}
	if name != "Amt" {
		return
	}
	amount := bankAmountOf(tidy(string(c.value)), cmp.Or(c.code, c.statement.currency))
	switch parent {
	case "InstdAmt":
		into.instructed = amount
	case "TxAmt":
		into.moved = amount
	case "Ntry", "TxDtls":
		into.booked = amount
	}
}

// moneyOf returns the amount that is nearest to the payer's order. Those of an entry count only for its sole
// transaction.
func (c *camtReader) moneyOf(facts camtFacts) payments.Amount {
	own, entry := facts.money, c.entry.money
	if c.details > 1 || c.announced > 1 {
		entry = camtMoney{}
		if c.details == 0 {
			return payments.Amount{}
		}
	}
	later := cmp.Or(own.moved, own.booked, entry.moved, entry.booked)
	return ordered(cmp.Or(own.instructed, entry.instructed), later, own.charged || entry.charged)
}
