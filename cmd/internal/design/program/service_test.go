package program_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/stretchr/testify/require"
)

func TestRead_Service(t *testing.T) {
	t.Parallel()
	facts := read(t, "testdata/service")
	require.Equal(t, `
stripe, webhook, transaction
does: receives the events of Stripe, and forwards them to topic events
from: POST /stripe
again: ~webhook-resend
key: the event's id, other, ~account
recovery: roll back
times: timeout ~8s, retention ~888h, horizon ~720h
publishes: events, outbox, -

orders, request, lease
from: POST /orders
again: ~client-retry
key: header Idempotency-Key, client
compared: ~the whole request
recovery: decide
times: timeout ~30s, lease ~30s, retention ~168h
writes: basket id, in tx

nights, job, lease
again: ~cron-overlap
key: the time of its schedule, derived, everyone
recovery: decide
times: lease ~1m, retention ~168h

sale, saga, steps
recovery: resume
times: retention ~720h
step: pay, leased, cards, 10

cards, call, lease
key: the saga's step, server
recovery: decide
times: timeout ~30s, lease ~30s, retention ~168h
calls: stripe-v1

totals, message, transaction
again: ~redelivery
key: JSON order_id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
changes: total.n

answers, message, transaction
does: receives other services' replies to saga commands
from: kafka, answers
again: ~redelivery
key: message id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h

billing, message, transaction
from: kafka, orders
again: ~redelivery
key: JSON order_id, server, everyone
compared: price.cents, nothing in Cancelled
recovery: roll back
times: timeout ~30s, retention ~168h
writes: invoice order_id, in tx
publishes: invoices, Invoiced, outbox, account
publishes: notes, Noted, outbox, -

payments, message, lease
from: kafka, orders
again: ~redelivery
key: JSON order_id, server, everyone
compared: price.cents
recovery: repeat, 23h
times: timeout 1m, lease ~30s, retention 264h, horizon 240h
writes: payment order_id, in tx
calls: stripe-v1
publishes: paid, Placed, outbox, order_id

tracking, message, transaction
from: kafka, parcels
again: ~redelivery
key: (*pb.Shipped).GetId, server, everyone
compared: e.GetWeight()
recovery: roll back
times: timeout ~30s, retention ~168h

parcels, message, transaction
from: kafka, parcels
again: ~redelivery
key: metadata parcel_id, server, everyone
compared: e.GetWeight()
recovery: roll back
times: timeout ~30s, retention ~168h

tuned, message, transaction
from: kafka, orders
again: ~redelivery
recovery: roll back
`, all(facts))
	require.Equal(t, "PostgreSQL, sweeper, kafka, true", line("", say(facts.Database), say(facts.Sweeps), every(facts.Relays), say(facts.Metrics)))
	require.Empty(t, facts.Noted)
}

func TestRead_WhatAServiceSwitchesOffIsNotThere(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import "github.com/oncebox/oncebox"
func main() { oncebox.New(oncebox.Postgres(""), oncebox.Config{NoRelay: true, NoSweeper: true, NoMetrics: true}) }
`), 0o600))
	facts := read(t, dir)
	require.Empty(t, facts.Relays)
	require.False(t, facts.Sweeps.Known() || facts.Metrics.Known())
}

func TestRead_TypedBatchesAndTransactionalEndpoints(t *testing.T) {
	t.Parallel()
	require.Equal(t, `
orders, request, transaction
from: POST /orders
again: ~client-retry
key: header Idempotency-Key, client
compared: ~the whole request
recovery: roll back
times: timeout ~30s, retention ~168h
writes: basket id, in tx

notes, request, transaction
from: POST /notes
again: ~client-retry
key: header Idempotency-Key, client
compared: ~the whole request
recovery: roll back
times: timeout ~30s, retention ~168h
writes: note id, in tx

billing, message, transaction
from: orders
again: ~redelivery
key: JSON order_id, server, everyone
compared: cents
recovery: roll back
times: timeout ~30s, retention ~168h
writes: invoice order_id, in tx
publishes: billed, Placed, outbox, order_id
`, all(read(t, "testdata/door")))
}

func TestRead_TypedSagasTheirReceiversAndJobsThatOnlyWrite(t *testing.T) {
	t.Parallel()
	facts := read(t, "testdata/commands")
	require.Equal(t, `
checkout, saga, steps
does: runs reserve, paid and confirm, or compensates them
again: redelivery
key: the paid's id, server, everyone
recovery: resume
times: retention ~720h
writes: sale id, in tx
writes: rejection id, in tx
publishes: depot, outbox
step: reserve, commanded, commanded, 10
step: paid, commanded, 10
step: confirm, local, 10

nightly, job, transaction
again: ~cron-overlap
key: the time of its schedule, derived, everyone
recovery: roll back
times: retention ~168h
writes: report night, in tx

clearing, message, transaction
does: gives events to the sagas that wait for them
from: payments
again: ~redelivery
key: JSON order_id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h

selling, message, transaction
does: starts a saga
from: orders
again: ~redelivery
key: JSON order_id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h

stock, message, transaction
from: depot
again: ~redelivery
key: the saga's step, server, everyone
recovery: roll back
times: timeout ~30s, retention ~720h
writes: reservation id, in tx
writes: restock id, in tx

mailing, message, lease
from: mails
again: ~redelivery
key: the saga's step, server, everyone
recovery: decide
times: timeout ~30s, lease ~30s, retention ~720h
`, all(facts))
	require.True(t, facts.Actions[0].Steps[1].Event)
	require.Equal(t, "local", facts.Actions[0].RolledBack)
	selling := slices.IndexFunc(facts.Actions, func(one design.Action) bool { return one.Name == "selling" })
	require.Equal(t, design.WithClaim, facts.Actions[selling].Commit.Is)
}
