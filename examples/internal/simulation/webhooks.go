package simulation

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

func (w *world) takesWebhooks() bool { return w.Services["payments"] != nil }

// freeAddress returns one on the loopback interface, which each new process of the payments listens on.
func freeAddress(ctx context.Context) (string, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return listener.Addr().String(), listener.Close()
}

// confirm sends the webhooks of a charge, each until it is accepted.
func (w *world) confirm(ctx context.Context, made fakeprovider.Charge) {
	found, _ := w.fates.Load(made.Intent) // none for a refund
	of, _ := found.(fate)
	event := fmt.Sprintf(`{"id": "evt_%s", "type": "charge.succeeded", "data": {"object": {"id": %[1]q, "metadata": {"intent": %q}}}}`, made.ID, made.Intent)
	for left := of.webhooks; w.takesWebhooks() && left > 0 && ctx.Err() == nil; deadline.Sleep(ctx, 200*time.Millisecond) {
		if w.post(ctx, event) {
			left--
		}
	}
}

// post signs an event as Stripe does, and reports whether it was accepted.
func (w *world) post(ctx context.Context, event string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.Webhooks, strings.NewReader(event))
	if err != nil {
		return false
	}
	at, mac := time.Now().Unix(), hmac.New(sha256.New, []byte(Secret))
	mac.Write(fmt.Appendf(nil, "%d.%s", at, event))
	request.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", at, mac.Sum(nil)))
	answer, err := http.DefaultClient.Do(request)
	return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
}
