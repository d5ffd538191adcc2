package statement

import "strings"

// adyenTypes are the journal types; see https://docs.adyen.com/reporting/reports-and-the-payments-lifecycle.
// ChargebackReversed is not among them, and so is unclear: a second chargeback may follow.
var adyenTypes = newVocabulary(map[meaning]string{
	{Payment, Pending}:    "Received, AuthorisedPending",
	{Payment, Declined}:   "Refused, Error",
	{Payment, Authorized}: "Authorised",
	{Payment, Cancelled}:  "Cancelled, Expired",
	{Payment, Done}:       "SentForSettle, Settled, SettledBulk, SettledExternally, SettledExternallyWithInfo, SettledInstallment",
	{Payment, Reversed}:   "CaptureFailed, SettledReversed, Chargeback, SecondChargeback, ChargebackExternally, ChargebackExternallyWithInfo",
	{Refund, Done}:        "SentForRefund, Refunded, RefundedBulk, RefundedExternally, RefundedExternallyWithInfo, RefundedInstallment",
	{Refund, Reversed}:    "RefundFailed, RefundedReversed, RefundNotCleared",
	{}: `Fee, MiscCosts, PaymentCost, SettleCost, MerchantPayout, BankInstructionReturned, InvoiceDeduction, DepositCorrection,
		ReserveAdjustment, Balancetransfer`,
})

// adyenStages are the journal types of a try. Adyen itself tries a capture or refund again if it has failed for a technical
// reason; see https://docs.adyen.com/online-payments/capture/failure-reasons.
var adyenStages = map[string]stage{
	"sentforsettle": sent, "settled": settled, "settledbulk": settled, "settledexternally": settled,
	"settledexternallywithinfo": settled, "capturefailed": failed,
	"sentforrefund": sent, "refunded": settled, "refundedbulk": settled, "refundedexternally": settled,
	"refundedexternallywithinfo": settled, "refundfailed": failed,
}

// adyenRoles has none for instalments, of which a report may hold only some.
var adyenRoles = map[stage]role{sent: partSent, settled: partPaid, failed: partLost}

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
		row: func(c cells) (Row, error) {
			means := adyenTypes.of(c.at(journal))
			row := Row{Kind: means.kind, State: means.state, Object: c.at(payment)}
			reached := adyenStages[fold(c.at(journal))]
			row.Try = newTry(reached, c.at(modification), c.at(date))
			if as := adyenRoles[reached]; as != 0 {
				row.Amount = amount(c, as).ofPart(c.at(modification), c.at(date))
			} else if row.State == Authorized {
				row.Amount = amount(c, reserved)
			}
			if row.Kind == Refund {
				row.Payment, row.Object = row.Object, c.at(modification)
				if row.Object == "" { // the report was made without that column
					row.Object = row.Payment + "/" + Name(c.at(ours))
				}
			}
			return row, nil
		},
	}
}

// adyenAmount returns the reader of amounts in the payment's currency. Reports are in major units, so the exponents of
// Adyen's API do not matter.
func (r *reader) adyenAmount(h *head) func(cells, role) Amount {
	paid := r.money(h, []string{"Captured (PC)", "Gross Credit (GC)"}, []string{"Payment Currency", "Gross Currency"})
	debit, authorised := money{h.optional("Gross Debit (GC)"), paid.currency}, money{h.optional("Authorised (PC)"), paid.currency}
	main := money{h.optional("Main Amount"), h.optional("Main Currency")}
	return func(c cells, as role) Amount {
		columns := []money{paid, debit}
		if as == reserved {
			columns = []money{authorised}
		}
		for _, at := range columns {
			if amount := r.amountIn(c, at, as); amount.value != 0 || amount.doubts != 0 {
				return amount
			}
		}
		// The main amount of a settlement may be the one that is paid out.
		return r.amountIn(c, main, as).doubted(converted|rough, as == partPaid)
	}
}
