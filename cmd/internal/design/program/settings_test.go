package program_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

func TestRead_SettingsAreFoundWhereverTheyAre(t *testing.T) {
	t.Parallel()
	require.Equal(t, `
charges, request, lease
does: takes the money for a basket
from: POST /charges
again: ~client-retry
key: header Idempotency-Key, client, account
compared: cents, card
recovery: repeat, 23h
times: timeout ~30s, lease 1m, retention ~168h
answers: code, ~false
calls: stripe-v1

github, webhook, transaction
does: receives the events of GitHub, and forwards them to topic pushes
from: POST /webhooks/github
again: ~webhook-resend
key: the event's id, other, ~account
recovery: roll back
times: timeout ~8s, retention ~336h, horizon ~168h
publishes: pushes, outbox, -

mails, call, lease
does: sends a mail about a basket
key: the saga's step, server
recovery: abandon
times: timeout ~30s, lease ~30s, retention ~168h
calls: mailgun

baskets, saga, steps
does: runs look, book and tell, or compensates them
compared: items
recovery: resume
times: retention 1440h
writes: booking id, in tx
step: look, local, harmless, 10
step: book, local, pivot, 3
step: tell, leased, mails, 10

invoices, message, transaction
does: writes an invoice for each order
from: kafka, shop.invoices
again: ~redelivery
key: metadata order_id, server, tenant
recovery: roll back
times: retention 336h
writes: invoice order_id cents, in tx, on conflict

parcels, message, transaction
from: kafka, shop.parcels
again: ~redelivery
key: metadata order_id, server, tenant
recovery: roll back
times: retention 336h

watched, message, transaction
does: writes an invoice for each order
from: kafka, shop.invoices, shop.parcels
again: ~redelivery
key: message id, server, everyone
recovery: roll back
times: timeout 1m, retention ~168h
observes: true
writes: invoice order_id cents, in tx, on conflict
`, all(read(t, "testdata/settings/...")))
}

func TestRead_WhatIsChosenWhenTheProgramRunsIsUnknown(t *testing.T) {
	t.Parallel()
	facts := read(t, "testdata/chosen")
	require.Equal(t, `
payments, message, lease
again: ~redelivery
times: timeout ~30s
`, all(facts))
	require.False(t, facts.Actions[0].Observes.Known())
	require.False(t, facts.Actions[0].Answers.Known())
}

func TestRead_SecondTryWaitsUnlessTheGuardRefusesIt(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]design.Contended{"": design.Waits, "BusyHold: -1": design.Refused} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "guard.go"), []byte(`package shop
import "github.com/oncebox/oncebox/consumer/httpguard"
var orders, _ = httpguard.New(nil, httpguard.Config{Name: "orders", `+setting+`})`), 0o600))
		require.Equal(t, want, read(t, dir).SecondTry.Is, setting)
	}
}
