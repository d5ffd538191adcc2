package main

import (
	"context"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

func TestKeysID_IsTheClaimOfAGroupsEvent(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"order-1", strings.Repeat("long", 200)} {
		var logged dedup.ClaimID
		group, err := consumer.New(memory.New(), consumer.Config{
			Name: "billing", Key: consumer.MessageUUID(), OnEvent: func(_ context.Context, e consumer.Event) { logged = e.ClaimID },
		})
		require.NoError(t, err)
		require.NoError(t, group.HandleGroupEvent(cqrs.EventGroupProcessorOnHandleParams{
			Handler: cqrs.NewGroupEventHandler(func(context.Context, *struct{}) error { return nil }),
			Event:   &struct{}{}, EventName: "shop/Order Paid", Message: message.NewMessage(key, nil),
		}))
		_, out, errOut := execute(t, key, "keys", "id", "--consumer", "billing", "--group-type", "shop/Order Paid")
		require.Equal(t, logged.String()+"\n", out, errOut)
	}
}

func TestKeysID_IsTheClaimOfAServicesType(t *testing.T) {
	t.Parallel()
	for flags, key := range map[string]dedup.Key{
		"--type Paid":              {Scope: "Paid", ID: "order-1"},
		"--type Paid --scope acme": {Scope: "acme", ID: dedup.JoinParts("Paid", "order-1")},
	} {
		want, err := dedup.NewClaimID("billing", key)
		require.NoError(t, err)
		_, out, errOut := execute(t, "order-1", strings.Fields("keys id --consumer billing "+flags)...)
		require.Equal(t, want.String()+"\n", out, errOut)
	}
}

func TestKeys_AListIsNotTakenForItsFirstLineInSilence(t *testing.T) {
	t.Parallel()
	for input, warns := range map[string]bool{"# the order\norder-1": true, "order-1\norder-2\n": true, "order-1\r\n\r\n": false} {
		status, _, errOut := execute(t, input, "keys", "id", "--consumer", "billing")
		require.Zero(t, status, input)
		require.Equal(t, warns, strings.Contains(errOut, "more than one line"), input)
	}
}
