package statement

import (
	"cmp"
	"strings"

	"github.com/oncebox/oncebox/internal/money/currency"
	"github.com/oncebox/oncebox/internal/repair/payments"
)

// A payment intent and its charges are one payment, identified by the intent's ID if the row has it.

// stripeEvent holds the relevant fields of an event from GET /v1/events.
type stripeEvent struct {
	request struct {
		Key string `json:"idempotency_key"`
	}
	previous struct {
		Taken any `json:"amount_captured"`
	}
	object *struct {
		ID          string `json:"id"`
		Status      string `json:"status"`
		Intent      string `json:"payment_intent"`
		Charge      string `json:"charge"`
		Description string `json:"description"`
		Captured    any    `json:"captured"`
		Refunded    any    `json:"amount_refunded"`
		Currency    string `json:"currency"`
		Amount      any    `json:"amount"`
		// Taken is the captured amount of a charge, and Received that of a payment intent.
		Taken    any            `json:"amount_captured"`
		Received any            `json:"amount_received"`
		Metadata map[string]any `json:"metadata"`
	}
}

// stripeEvents are the event types that imply a state. For other types, the object's status decides.
var stripeEvents = newVocabulary(map[meaning]string{
	{state: payments.Done}:       "charge.succeeded, charge.captured, payment_intent.succeeded, payout.paid, transfer.created, transfer.updated",
	{state: payments.Authorized}: "payment_intent.amount_capturable_updated",
	{state: payments.Pending}:    "charge.pending, payment_intent.created, payment_intent.processing, payment_intent.requires_action",
	{state: payments.Declined}:   "charge.failed, payment_intent.payment_failed",
	{state: payments.Cancelled}:  "charge.expired, payment_intent.canceled, payout.canceled",
	{state: payments.Refunded}:   "charge.refunded, transfer.reversed",
	{state: payments.Reversed}:   "payout.failed, refund.failed",
})

// row converts the event. It takes references from the named metadata field or, by default, from all metadata and the
// description.
func (e stripeEvent) row(eventType, metadata string) payments.Row {
	about := e.object
	row := payments.Row{Key: tidy(e.request.Key), Kind: payments.Payment, Object: tidy(about.ID), State: stripeEvents.of(eventType).state}
	if row.State == payments.Unclear {
		row.State = statuses.of(about.Status).state
	}
	payment := tidy(cmp.Or(about.Intent, about.Charge))
	eventType = strings.ToLower(strings.TrimRight(eventType, "."))
	switch eventType[:max(0, strings.LastIndexByte(eventType, '.'))] {
	case "payment_intent", "payout", "transfer":
	case "charge":
		row.Object = cmp.Or(payment, row.Object)
		row.State = stripeCharge(row.State, textOf(about.Captured), textOf(about.Refunded))
	case "refund", "charge.refund":
		row.Kind, row.Payment = payments.Refund, payment
		if row.State == payments.Declined || row.State == payments.Cancelled { // a refund may fail after it has succeeded
			row.State = payments.Reversed
		}
	case "charge.dispute":
		if row.Object, row.State = payment, payments.Unclear; fold(about.Status) == "lost" {
			row.State = payments.Reversed
		}
	default:
		row.Kind, row.State = payments.Other, payments.Unsaid
		return row
	}
	row.Amount = e.amount(row.State)
	for name, value := range about.Metadata {
		if metadata == "" || fold(name) == fold(metadata) {
			row.Refer(textOf(value))
		}
	}
	if metadata == "" || fold(metadata) == "description" {
		row.Refer(tidy(about.Description))
	}
	return row
}

// amount returns what the object has moved so far, or else what it has reserved.
func (e stripeEvent) amount(state payments.State) payments.Amount {
	about, as := e.object, roleIn(state)
	text, code := textOf(about.Amount), currency.Code(about.Currency)
	if as == payments.Entire {
		as, text = payments.Running, cmp.Or(textOf(about.Taken), textOf(about.Received), text)
	}
	amount := minorAmountOf(as, text, code, stripeExponent(code))
	amount.Before = minorAmountOf(as, textOf(e.previous.Taken), code, stripeExponent(code)).Value
	return amount
}

// stripeExponent is the exponent of amounts in Stripe's API; see https://docs.stripe.com/currencies. Its reports are in
// major units.
func stripeExponent(code string) int {
	switch code {
	case "ISK", "UGX":
		return 2
	case "MGA":
		return 0
	}
	return currency.Exponent(code)
}

// stripeCharge corrects the status of a charge, which has "succeeded" before it is captured, and after a refund.
func stripeCharge(state payments.State, captured, refunded string) payments.State {
	if state == payments.Done && strings.ContainsAny(refunded, "123456789") {
		state = payments.Refunded
	}
	switch taken := truths.of(cmp.Or(captured, "true")).state; {
	case state != payments.Done && state != payments.Refunded, taken == payments.Done:
		return state
	case taken == payments.Unclear:
		return payments.Unclear
	case state == payments.Refunded:
		return payments.Cancelled
	}
	return payments.Authorized
}

// stripePayments is the export of the Dashboard's list of payments.
func (r *reader) stripePayments(h *head) *layout {
	if !h.has("id") || !h.has("Created date (UTC)", "Created (UTC)", "Amount Refunded", "PaymentIntent ID") {
		return nil
	}
	id, intent, status := h.need("id"), h.find("PaymentIntent ID"), h.need("Status")
	captured, refunded, dispute := h.find("Captured"), h.need("Amount Refunded"), h.find("Dispute Status")
	gross := r.money(h, []string{"Amount Captured", "Amount"}, []string{"Currency"})
	r.NoRefunds = h.err == nil
	return &layout{
		format: "Stripe's payments", status: status, wanted: "its metadata",
		references: h.matching(func(name string) bool { return name == "description" || strings.HasSuffix(name, "metadata") }),
		row: func(c cells) (payments.Row, error) {
			state := stripeCharge(statuses.of(c.at(status)).state, c.at(captured), c.at(refunded))
			switch fold(c.at(dispute)) {
			case "", "won", "warningclosed":
			case "lost":
				state = payments.Reversed
			default:
				state = payments.Unclear
			}
			return payments.Row{Kind: payments.Payment, Object: cmp.Or(c.at(intent), c.at(id)), State: state, Amount: r.amountIn(c, gross, roleIn(state))}, nil
		},
	}
}

// stripeCategories are from https://docs.stripe.com/reports/reporting-categories.
var stripeCategories = newVocabulary(map[meaning]string{
	{payments.Payment, payments.Done}:     "charge, partial_capture_reversal, transfer, payout",
	{payments.Payment, payments.Reversed}: "charge_failure, dispute, payout_reversal",
	{payments.Refund, payments.Done}:      "refund, transfer_reversal",
	{payments.Refund, payments.Reversed}:  "refund_failure",
	{}: `fee, tax, network_cost, platform_earning, platform_earning_refund, topup, topup_reversal,
		risk_reserved_funds, connect_reserved_funds, contribution`,
})

// stripeBalance is an itemized report of the balance, or of payouts.
func (r *reader) stripeBalance(h *head) *layout {
	if !h.has("balance_transaction_id", "reporting_category") {
		return nil
	}
	category, source := h.need("reporting_category"), h.need("source_id", "balance_transaction_id")
	intent, charge := h.find("payment_intent_id"), h.find("charge_id")
	amount := r.stripeBalanceAmount(h)
	return &layout{
		format: "Stripe's balance report", lags: true, status: category, wanted: "payment_metadata and refund_metadata",
		references: h.matching(func(name string) bool {
			// A customer's metadata appears on all of that customer's payments.
			return name == "description" || strings.Contains(name, "metadata") && !strings.HasPrefix(name, "customer")
		}),
		row: func(c cells) (payments.Row, error) {
			means, payment := stripeCategories.of(c.at(category)), cmp.Or(c.at(intent), c.at(charge))
			row := payments.Row{Kind: payments.Payment, State: means.state, Object: cmp.Or(payment, c.at(source))}
			if means.kind == payments.Refund {
				row.Kind, row.Object, row.Payment = payments.Refund, c.at(source), payment
			}
			switch {
			case fold(c.at(category)) == "partialcapturereversal": // the charge is listed as it was authorized
				if row.Amount = amount(c, payments.GivenBack); payment == "" {
					row.State = payments.Unclear
				}
			case row.State == payments.Done:
				row.Amount = amount(c, payments.PartPaid)
			}
			return row, nil
		},
	}
}

// stripeBalanceAmount returns the reader of what the customer has paid, or else of the gross amount in the balance's
// currency.
func (r *reader) stripeBalanceAmount(h *head) func(cells, payments.Role) payments.Amount {
	gross := r.money(h, []string{"gross"}, []string{"currency"})
	original := money{h.optional("customer_facing_amount"), h.optional("customer_facing_currency")}
	id := h.optional("balance_transaction_id", "source_id")
	return func(c cells, as payments.Role) payments.Amount {
		amount := r.amountIn(c, gross, as).Doubted(payments.DoubtConverted, r.named.Amount == "")
		if r.named.Amount == "" && c.at(original.amount) != "" && c.at(original.currency) != "" {
			amount = r.amountIn(c, original, as)
		}
		return ofPart(amount, c.at(id), "")
	}
}
