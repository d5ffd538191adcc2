// Package reconcile is `oncebox reconcile`. It reads the files, and prints what internal/repair/compare finds.
//
// # How files are read
//
// The command combines all rows of a payment, in any order. It reports no refund that a compared record accounts for.
// Adyen's CaptureFailed and RefundFailed undo a capture or refund, unless a row with a later date shows that it was
// sent again. That date is the Booking Date or Creation Date. If the dates don't tell the order, the command reports
// unclear.
//
// In Stripe's events, the command searches request.idempotency_key, the metadata and the description. In camt files, it
// searches EndToEndId or else UETR, and the remittance information. In MT940, it searches :86: and :61:.
//
// A bank transaction is listed by its AcctSvcrRef. Without that field, and in MT940, it gets an ID such as
// 260105:7/1#2@3f9a1c07be42. The parts are the statement's name, the transaction's position, and a digest of account,
// opening balance, date and amount.
//
// These amounts are compared:
//
//   - Stripe, events: amount_captured, amount_received or amount
//   - Stripe, payments: Amount, which may not show a partial capture
//   - Stripe, balance report: customer_facing_amount or gross, less any partial_capture_reversal
//   - Adyen: Captured (PC), Gross Credit (GC) or Gross Debit (GC), or else Main Amount. Before a capture, Authorised
//     (PC)
//   - PayPal: Gross. In the settlement report, Gross Transaction Amount in hundredths
//   - bank statements: the instructed amount (InstdAmt, /OCMT/) if the bank has converted it or taken fees, or else the
//     booked amount
//
// These rules apply to all files:
//
//   - A partial capture is not reported if the payment's handler made the capture and stated its amount.
//   - Amounts may be written as 1012.50, 1.012,50, 1 012,50 €, 1'012.50 or (1,012.50). 1,250 is ambiguous, so the
//     command infers the decimal mark from the file's other amounts, or else from the currency.
//   - Some amounts may be net of fees, or in another unit. If such an amount differs, it counts as *in doubt*. This
//     affects bank amounts with fees, and Adyen's Main Amount of a settlement. It also affects JPY, HUF and TWD in
//     PayPal's settlement report.
//   - A table may be separated by commas, semicolons, tabs or |. It may have a title of up to 50 lines, empty rows and
//     totals.
package reconcile
