package program_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

func TestRead_WhatNothingProtects(t *testing.T) {
	t.Parallel()
	require.Equal(t, `
orders, message, nothing
does: stores an order
from: orders
again: ~redelivery
writes: orders

items, message, nothing
from: items
again: ~redelivery
writes: things

ship, message, nothing
does: tells a carrier, and then the shop
from: ship
again: ~redelivery
calls: carrier.example

parcels, message, nothing
again: ~redelivery
writes: parcel

POST /orders, request, nothing
does: takes an order in
from: POST /orders
again: ~client-retry
writes: orders id

POST /refunds, request, nothing
does: gives money back
from: POST /refunds
again: ~client-retry
calls: stripe-v1

POST /webhooks/stripe, webhook, nothing
does: takes what Stripe tells
from: POST /webhooks/stripe
again: ~webhook-resend

POST /asked, request, nothing
does: hands an order on
from: POST /asked
again: ~client-retry
publishes: asked, directly

remind, job, nothing
does: reminds those who have not paid
again: ~cron-overlap
writes: reminder order_id

remind2, job, nothing
again: ~cron-overlap
writes: reminder order_id

payShares, job, nothing
does: pays out what belongs to others, and charges them for it
again: ~cron-overlap
calls: stripe-v1

clocks, job, nothing
again: ~cron-overlap
writes: beat at

stock, message, nothing
does: tells a person by mail
from: nats, stock
again: ~redelivery
calls: mail

queues, message, nothing
from: amqp, letters
again: ~redelivery
writes: reminder order_id
calls: mail

ConsumeClaim, message, nothing
from: kafka
again: ~redelivery
writes: reminder order_id

poll, message, nothing
from: kafka
again: ~redelivery
writes: reminder order_id

Capture, call, nothing
does: takes money that was reserved
calls: stripe-v1
`, all(read(t, "testdata/plain")))
}

func TestRead_RoutesAreGuardedByWhatIsAroundThem(t *testing.T) {
	t.Parallel()
	routes := make(map[string]string)
	for _, one := range read(t, "testdata/routers").Actions {
		routes[one.Name] = one.Route.Is + " " + string(one.Guard.Is)
	}
	require.Equal(t, map[string]string{
		"all": "POST /notes/{id} lease", "PUT /notes/{id}": "PUT /notes/{id} nothing", "with": "POST /with lease", "group": "POST /group/echo lease", "server": "POST /gorilla lease",
		"POST /open": "POST /open nothing", "POST /bare": "POST /bare nothing", "POST /gin": "POST /gin nothing",
	}, routes)
}

func TestRead_KnowsWhatProvidersAreCalledFor(t *testing.T) {
	t.Parallel()
	deals := make(map[string][]design.Purpose)
	for _, one := range read(t, "testdata/plain").Actions {
		for _, deal := range one.Deals {
			deals[one.Name] = append(deals[one.Name], deal.Is.For)
		}
	}
	require.Equal(t, map[string][]design.Purpose{
		"POST /refunds": {design.Refund}, "payShares": {design.Payout, design.Payment, ""}, "Capture": {""},
		"stock": {""}, "queues": {""},
	}, deals)
}
