package program_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRead_Checkout(t *testing.T) {
	t.Parallel()
	require.Equal(t, `
reserve, message, transaction
does: takes an order's pieces from the stock
from: …_reserve
again: ~redelivery
key: the saga's step, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
writes: reservation order_id item pieces, in tx
changes: stock.pieces
publishes: …_answers, outbox, -

release, message, transaction
does: puts an order's pieces back
from: …_release
again: ~redelivery
key: the saga's step, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
changes: stock.pieces
publishes: …_answers, outbox, -

payments, call, lease
does: charges the card; refunds the payment
key: the saga's step, server, everyone
recovery: repeat, 23h
times: timeout ~30s, lease 2s, retention ~168h
calls: stripe-v1

checkout, saga, steps
does: runs reserve, charge and confirm, or compensates them
key: the order's id, server, everyone
recovery: resume
times: retention ~720h
writes: confirmed order_id, in tx
publishes: …_reserve, outbox, -
publishes: …_release, outbox, -
step: reserve, commanded, commanded, 10
step: charge, leased, leased, payments, 10
step: confirm, local, 10

answers, message, transaction
does: receives other services' replies to saga commands
from: …_answers
again: ~redelivery
key: message id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
`, all(read(t, "../../../../examples/internal/routed")))
}

func TestRead_Payments(t *testing.T) {
	t.Parallel()
	require.Equal(t, `
payments, message, lease
from: sql, payments_due
again: ~redelivery
key: JSON order_id, server, everyone
compared: cents, currency, customer, payment_method
recovery: repeat, 23h
times: timeout ~30s, lease 2s, retention ~168h
writes: awaited_payment order_id payment_id, in tx
writes: invoice order_id, in tx
calls: stripe-v1
`, all(read(t, "../../../../examples/payments")))
}
