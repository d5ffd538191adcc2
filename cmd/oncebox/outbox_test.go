package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/repair"
	"github.com/oncebox/oncebox/store"
)

// park makes a relay fail with messages of one ordering key; the first was given up. It returns the
// relay, which holds all buckets.
func (b *bed) park(numbers ...int64) store.RelayID {
	b.t.Helper()
	relay := store.RelayID{1}
	lease, err := b.Lease(b.t.Context(), store.LeaseRequest{Relay: relay, For: time.Hour})
	require.NoError(b.t, err)
	parked := make([]store.Parked, len(numbers))
	for i, number := range numbers {
		parked[i] = store.Parked{
			Outgoing: store.Outgoing{Number: number, At: time.Now(), Message: store.Message{
				ID: "m", Topic: "orders", Key: "secret-customer", Payload: []byte("secret-payload"),
				Headers: map[string]string{"colour": "secret-value"},
			}},
			Attempts: 3, Wait: time.Hour, Error: "too \x1b[31mlarge", Dead: i == 0,
		}
	}
	cursor := lease.Buckets[parked[0].Bucket()].Cursor
	require.NoError(b.t, b.Park(b.t.Context(), cursor, parked))
	return relay
}

func (b *bed) parked() (views []repair.ParkedView) {
	b.t.Helper()
	out, _ := b.do(0, "outbox", "parked", "--json")
	require.NoError(b.t, json.Unmarshal([]byte(out), &views))
	return views
}

func TestOutbox_ParkedMessagesAreShownWithoutTheirContent(t *testing.T) {
	b := setup(t)
	out, _ := b.do(0, "outbox", "parked")
	require.Equal(t, "none\n", out)
	b.park(5, 6, 7)
	out, errOut := b.do(0, "outbox", "parked", "--limit", "2")
	require.Contains(t, out, "too  [#", "errors are masked, and nobody's text steers the terminal")
	require.Contains(t, errOut, "--after 6")
	views := b.parked()
	require.Len(t, views, 3)
	require.Equal(t, "dead", views[0].State)
	require.Equal(t, "waits", views[1].State)
	require.Equal(t, views[0].Key, views[1].Key)
	require.Equal(t, []string{"colour"}, views[0].Headers)
	out, _ = b.do(0, "outbox", "parked", "--dead", "--json")
	require.NoError(t, json.Unmarshal([]byte(out), &views))
	require.Len(t, views, 1)
}

func TestOutbox_OrdersAreAuditedAndADryRunChangesNothing(t *testing.T) {
	b := setup(t)
	b.park(5, 6, 7)
	before := b.parked()
	for _, verb := range [][]string{
		{"retry", "--dead"}, {"skip", "5"}, {"drop", "5", "6"}, {"edit-header", "6", "--set", "colour=secret-red"}, {"reset"},
	} {
		out, _ := b.do(0, append(append([]string{"outbox"}, verb...), "--dry-run")...)
		require.Contains(t, out, "would")
		after := b.parked()
		for i := range after {
			after[i].RetryIn = before[i].RetryIn
		}
		require.Equal(t, before, after, verb)
	}
	out, _ := b.do(0, "outbox", "audit")
	require.Equal(t, "none\n", out)

	because := func(args ...string) []string {
		return append([]string{"outbox"}, append(args, "--who", "ann", "--why", "broker was mended")...)
	}
	b.do(0, because("edit-header", "6", "--set", "colour=secret-red", "--unset", "shape")...)
	b.do(0, because("skip", "--dead")...)
	require.Equal(t, "skipped", b.parked()[0].State)
	b.do(0, because("retry", "5", "6")...)
	require.Zero(t, b.parked()[0].Attempts)
	b.do(0, because("drop", "7")...)
	require.Len(t, b.parked(), 2)

	out, _ = b.do(0, "outbox", "audit", "--json")
	var changed []repair.ChangeView
	require.NoError(t, json.Unmarshal([]byte(out), &changed))
	require.Len(t, changed, 5)
	require.Equal(t, "drop", changed[0].Verb)
	require.Equal(t, "ann", changed[0].Who)
	require.Equal(t, "broker was mended", changed[0].Why)
	require.Equal(t, "colour, shape", changed[4].Detail)
}

func TestOutbox_WhatCanNotBeDoneIsSaid(t *testing.T) {
	b := setup(t)
	b.park(5, 6)
	out, errOut := b.do(cli.StatusFailed, "outbox", "skip", "5", "6", "99", "--why", "test")
	require.Contains(t, out, "1 skipped")
	require.Contains(t, errOut, "not skipped: 99 6: no such parked message")
	_, errOut = b.do(cli.StatusFailed, "outbox", "reset", "--why", "test")
	require.Contains(t, errOut, "relays hold leases")
	for _, wrong := range [][]string{
		{"retry"}, {"retry", "5", "--dead"}, {"retry", "secret"}, {"edit-header", "5"}, {"parked", "--limit", "0"}, {"audit", "--limit", "1001"},
		{"retry", "5", "--why", ""}, {"no-such"},
	} {
		b.do(cli.StatusWrongUse, append([]string{"outbox"}, wrong...)...)
	}
}

func TestOutbox_StatusTellsWhoPublishesIt(t *testing.T) {
	b := setup(t)
	var view cli.OutboxView
	out, _ := b.do(0, "outbox", "status", "--json")
	require.NoError(t, json.Unmarshal([]byte(out), &view))
	require.Equal(t, store.Buckets, view.Unowned)
	require.Len(t, view.Buckets, store.Buckets)
	b.park(5, 6)
	out, _ = b.do(0, "outbox", "status", "--json")
	view = cli.OutboxView{}
	require.NoError(t, json.Unmarshal([]byte(out), &view))
	require.Zero(t, view.Unowned)
	require.Equal(t, 1, view.Relays)
	require.EqualValues(t, 1, view.Parked)
	require.EqualValues(t, 1, view.Dead)
	out, _ = b.do(0, "outbox", "status")
	require.Contains(t, out, "RELAYS  OLDEST")
}
