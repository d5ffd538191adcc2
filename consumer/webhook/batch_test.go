package webhook_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

// batchPeer is a sender that puts many events into a request.
type batchPeer struct {
	peer
	element func(id string) string
	around  string // with %s for the elements
}

func batchPeers() map[string]batchPeer {
	cloud := peers()["cloudevents"]
	signed := cloud.sign
	cloud.sign = func(r *http.Request, body []byte, id string, at time.Time, secret int) {
		signed(r, body, id, at, secret)
		r.Header.Set("Content-Type", "application/cloudevents-batch+json")
	}
	return map[string]batchPeer{
		"sendgrid":    {peers()["sendgrid"], func(id string) string { return fmt.Sprintf(`{"sg_event_id" :%q}`, id) }, "[%s]"},
		"adyen":       {peers()["adyen"], func(id string) string { return adyenItem(id, 0) }, `{"live": "true", "notificationItems": [%s]}`},
		"cloudevents": {cloud, func(id string) string { return fmt.Sprintf(`{ "source": "/shop", "id": %q}`, id) }, "[ %s ]"},
	}
}

func TestBatch_RetryAfterHalfWasStoredStoresTheRest(t *testing.T) {
	t.Parallel()
	for name, sender := range batchPeers() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { sender.retryAfterHalf(t) })
		})
	}
	require.Equal(t, "[accepted]", webhook.Adyen(ours...).Accepted)
}

func (p batchPeer) retryAfterHalf(t *testing.T) {
	b := setup(t, p.sender, nil)
	var elements []string
	for n := range 40 {
		elements = append(elements, p.element(fmt.Sprint("e-", n)))
	}
	body := fmt.Sprintf(p.around, strings.Join(elements, ", \n"))
	b.store.left = new(20)
	b.status(http.StatusServiceUnavailable, p.with(body, "", 0))
	half := b.payloads()
	require.Len(t, half, 20)

	b.store.set(nil)
	b.restart()
	for range 2 {
		response := b.status(http.StatusOK, p.with(body, "", 0))
		require.Equal(t, p.sender.Accepted, response.Body.String())
		all := b.payloads()
		require.Equal(t, half, all[:20])
		require.ElementsMatch(t, elements, all, "each is stored once, byte for byte")
	}
}

func TestBatch_EachRetryOfAListThatOutlastsTheTimeoutGetsFurther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sender := batchPeers()["sendgrid"]
		b := setup(t, sender.sender, func(c *webhook.Config) {
			c.Timeout, c.OrderingKey = 2*time.Second, func(webhook.Event) string { return "account" }
		})
		b.store.set(func(ctx context.Context, _ int) error { time.Sleep(10 * time.Millisecond); return ctx.Err() })
		var elements []string
		for n := range 1000 {
			elements = append(elements, sender.element(fmt.Sprint("e-", n)))
		}
		for stored := 0; ; stored = len(b.payloads()) {
			if b.post(sender.with(fmt.Sprintf(sender.around, strings.Join(elements, ",")), "", 0)).Code == http.StatusOK {
				break
			}
			require.Greater(t, len(b.payloads()), stored+100)
			elements = slices.Insert(elements, 0, sender.element(fmt.Sprint("new-", stored))) // senders regroup
			b.restart()
		}
		require.ElementsMatch(t, elements, b.payloads())
	})
}

func TestBatch_WhatCantBeReadIsRefusedAndTheRestIsStored(t *testing.T) {
	t.Parallel()
	sender := batchPeers()["sendgrid"]
	b := setup(t, sender.sender, nil)
	body := fmt.Sprintf(sender.around, sender.element("e-1")+`, {}, 7, `+sender.element("e-2"))
	b.status(http.StatusBadRequest, sender.with(body, "", 0))
	require.ElementsMatch(t, []string{sender.element("e-1"), sender.element("e-2")}, b.payloads())
	b.status(http.StatusOK, sender.with("[]", "", 0))
}

func TestBatch_OneForgedElementRefusesAll(t *testing.T) {
	t.Parallel()
	sender := batchPeers()["adyen"]
	b := setup(t, sender.sender, nil)
	for _, second := range []string{adyenItem("e-2", foreign), strings.Replace(adyenItem("e-2", 0), "1130", "1", 1), "{}", "7"} {
		b.status(http.StatusUnauthorized, sender.with(fmt.Sprintf(sender.around, adyenItem("e-1", 0)+","+second), "", 0))
	}
	b.status(http.StatusUnauthorized, sender.with(fmt.Sprintf(sender.around, ""), "", 0))
	require.Empty(t, b.stored())
}

func TestBatch_EventsOfOneOrderingKeyKeepTheirOrder(t *testing.T) {
	t.Parallel()
	sender := batchPeers()["cloudevents"]
	b := setup(t, sender.sender, func(c *webhook.Config) {
		c.OrderingKey = func(e webhook.Event) string { return e.ID[1][:1] }
	})
	var elements []string
	for n := range 200 {
		elements = append(elements, sender.element(fmt.Sprintf("%c-%d", 'a'+n%5, n)))
	}
	b.status(http.StatusOK, sender.with(fmt.Sprintf(sender.around, strings.Join(elements, ",")), "", 0))
	byKey := make(map[string][]string)
	for _, one := range b.stored() {
		byKey[one.Key] = append(byKey[one.Key], string(one.Payload))
	}
	require.Len(t, byKey, 5)
	for key, payloads := range byKey {
		require.Equal(t, payloads, slices.DeleteFunc(slices.Clone(elements), func(one string) bool { return !strings.Contains(one, `"`+key+"-") }))
	}
}
