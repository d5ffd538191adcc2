package statement

import (
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// adyenTypes are the journal types; see https://docs.adyen.com/reporting/reports-and-the-payments-lifecycle.
// ChargebackReversed is not among them, and so is unclear: a second chargeback may follow.
var adyenTypes = newVocabulary(map[meaning]string{
	{payments.Payment, payments.Pending}:    "Received, AuthorisedPending",
	{payments.Payment, payments.Declined}:   "Refused, Error",
	{payments.Payment, payments.Authorized}: "Authorised",
	{payments.Payment, payments.Cancelled}:  "Cancelled, Expired",
	{payments.Payment, payments.Done}:       "SentForSettle, Settled, SettledBulk, SettledExternally, SettledExternallyWithInfo, SettledInstallment",
	{payments.Payment, payments.Reversed}:   "CaptureFailed, SettledReversed, Chargeback, SecondChargeback, ChargebackExternally, ChargebackExternallyWithInfo",
	{payments.Refund, payments.Done}:        "SentForRefund, Refunded, RefundedBulk, RefundedExternally, RefundedExternallyWithInfo, RefundedInstallment",
	{payments.Refund, payments.Reversed}:    "RefundFailed, RefundedReversed, RefundNotCleared",
	{}: `Fee, MiscCosts, PaymentCost, SettleCost, MerchantPayout, BankInstructionReturned, InvoiceDeduction, DepositCorrection,
		ReserveAdjustment, Balancetransfer`,
})

// adyenStages are the journal types of a try. Adyen itself tries a capture or refund again if it has failed for a technical
// reason; see https://docs.adyen.com/online-payments/capture/failure-reasons.
var adyenStages = map[string]payments.Stage{
	"sentforsettle": payments.Sent, "settled": payments.Settled, "settledbulk": payments.Settled, "settledexternally": payments.Settled,
	"settledexternallywithinfo": payments.Settled, "capturefailed": payments.Failed,
	"sentforrefund": payments.Sent, "refunded": payments.Settled, "refundedbulk": payments.Settled, "refundedexternally": payments.Settled,
	"refundedexternallywithinfo": payments.Settled, "refundfailed": payments.Failed,
}

// adyenRoles has none for instalments, of which a report may hold only some.
var adyenRoles = map[payments.Stage]payments.Role{payments.Sent: payments.PartSent, payments.Settled: payments.PartPaid, payments.Failed: payments.PartLost}

// adyenReport is the settlement details report or the payment accounting report. Each row of a payment
// has its Psp Reference and Merchant Reference; those of captures and refunds have their own besides.
func (r *reader) adyenReport(h *head) *layout {
	if !h.has("Psp Reference") && (!h.has("Merchant Account") || !h.has("Company Account")) {
		return nil
	}
	payment, journal := h.need("Psp Reference"), h.need("Record Type", "Type", "Status")
	modification := h.find("Modification Psp Reference", "Modification Reference")
	ours := h.find("Modification Merchant Reference")
	date := h.find("Booking Date", "Creation Date")
	h.need("Merchant Reference")
	amount := r.adyenAmount(h)
	return &layout{
		format: "Adyen's report", status: journal, lags: !h.has("Record Type"), // only the payment accounting report has that
		references: h.matching(func(name string) bool {
			return strings.HasSuffix(name, "merchantreference") || strings.HasPrefix(name, "metadata")
		}),
		row: func(c cells) (payments.Row, error) {
			means := adyenTypes.of(c.at(journal))
			row := payments.Row{Kind: means.kind, State: means.state, Object: c.at(payment)}
			reached := adyenStages[fold(c.at(journal))]
			row.Try = newTry(reached, c.at(modification), c.at(date))
			if as := adyenRoles[reached]; as != 0 {
				row.Amount = ofPart(amount(c, as), c.at(modification), c.at(date))
			} else if row.State == payments.Authorized {
				row.Amount = amount(c, payments.Reserved)
			}
			if row.Kind == payments.Refund {
				row.Payment, row.Object = row.Object, c.at(modification)
				if row.Object == "" { // the report was made without that column
					row.Object = row.Payment + "/" + payments.Name(c.at(ours))
				}
			}
			return row, nil
		},
	}
}

// adyenAmount returns the reader of amounts in the payment's currency. Reports are in major units, so the exponents of
// Adyen's API do not matter.
func (r *reader) adyenAmount(h *head) func(cells, payments.Role) payments.Amount {
	paid := r.money(h, []string{"Captured (PC)", "Gross Credit (GC)"}, []string{"Payment Currency", "Gross Currency"})
	debit, authorised := money{h.optional("Gross Debit (GC)"), paid.currency}, money{h.optional("Authorised (PC)"), paid.currency}
	main := money{h.optional("Main Amount"), h.optional("Main Currency")}
	return func(c cells, as payments.Role) payments.Amount {
		columns := []money{paid, debit}
		if as == payments.Reserved {
			columns = []money{authorised}
		}
		for _, at := range columns {
			if amount := r.amountIn(c, at, as); amount.Value != 0 || amount.Doubts != 0 {
				return amount
			}
		}
		// The main amount of a settlement may be the one that is paid out.
		return r.amountIn(c, main, as).Doubted(payments.DoubtConverted|payments.DoubtRough, as == payments.PartPaid)
	}
}
