//go:build failpoint

package crash_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
)

// payVariable holds the job of a worker that pays.
const payVariable = "ONCEBOX_PAY_WORKER"

// payment is what a worker that pays is told.
type payment struct {
	site
	URL, Profile, Path string
	Orders             []string
	Lease              time.Duration
	// Saga says that the orders go through a saga, of which the payment is a step.
	Saga bool
}

// The recovery paths.
var paths = []string{"repeat", "reconcile", "manual", "abandon"}

func (p payment) recovery(ask consumer.ReconcilerFunc) consumer.Recovery {
	switch p.Path {
	case "repeat":
		return consumer.SafeToRepeat(24 * time.Hour)
	case "reconcile":
		return consumer.Reconcile(ask)
	case "manual":
		return consumer.Manual()
	}
	return consumer.Abandon()
}

// pay is a worker that pays.
func pay(ctx context.Context) error {
	var told payment
	if err := json.Unmarshal([]byte(os.Getenv(payVariable)), &told); err != nil {
		return err
	}
	st, in, err := told.open(ctx)
	if err != nil {
		return err
	}
	transport, err := provider.NewTransport(told.profile(), provider.TransportConfig{})
	if err != nil {
		return err
	}
	client := &http.Client{Transport: transport}
	if told.Saga {
		return seller{told, in, st.(storage), client}.sell(ctx)
	}
	return told.deliver(st, in, client)
}

// deliver delivers each order until it is acked, as a broker does.
func (p payment) deliver(st consumer.LeasedStore, in tables, client *http.Client) error {
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{
			Name: p.name("payments"), Key: consumer.Metadata("order_id"), MaxAttempts: 20, BusyHold: -1,
			OnEvent: func(_ context.Context, event consumer.Event) { fmt.Println(event.Kind) },
		},
		Lease: p.Lease,
		Recovery: p.recovery(func(ctx context.Context, pending consumer.Pending) (consumer.Finding, error) {
			return p.reconcile(ctx, in, pending)
		}),
	})
	if err != nil {
		return err
	}
	handle := payments.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		ctx, order := msg.Context(), msg.Metadata.Get("order_id")
		if _, err := p.post(ctx, client, order); err != nil {
			return nil, err
		}
		return nil, book(ctx, in, order)
	})
	for _, order := range p.Orders {
		for tries := 0; ; tries++ {
			failpoint.Hit(failpoint.Arrived)
			msg := message.NewMessage("", nil)
			msg.Metadata.Set("order_id", order)
			consumer.WithNackDelay(msg) // it comes again at once, whatever is asked for
			_, err := handle(msg)
			if err == nil {
				break
			}
			if tries == 50 {
				return fmt.Errorf("order is nacked for ever: %w", err)
			}
		}
	}
	return nil
}

func (p payment) profile() provider.Profile {
	all := provider.Profiles()
	return all[slices.IndexFunc(all, func(one provider.Profile) bool { return one.Name == p.Profile })]
}

// post makes the provider charge for an intent. It returns the reference in the provider's books.
func (p payment) post(ctx context.Context, client *http.Client, intent string) (reference string, err error) {
	if reference, err = provider.Reference(ctx); err != nil {
		return "", err
	}
	// Some orders go where the provider does not look at the key, and some payouts lack what keeps them single.
	kind, ways := int(intent[len(intent)-1]), fakeprovider.Paths(p.Profile)
	batch := reference
	if kind%2 == 0 {
		batch = ""
	}
	document := fmt.Sprintf(`{"amount":1200,"currency":"EUR","reference":%q,"sender_batch_header":{"sender_batch_id":%q}}`, reference, batch)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.URL+ways[kind%len(ways)], strings.NewReader(document))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set(fakeprovider.IntentHeader, intent)
	answer, err := client.Do(request)
	if err != nil {
		return "", provider.Mark(ctx, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return "", err
	}
	if outcome := p.profile().Classify(answer.StatusCode, answer.Header, body); outcome != provider.Completed && outcome != provider.Replayed {
		return "", provider.Mark(ctx, fmt.Errorf("provider answers %d: %s", answer.StatusCode, outcome))
	}
	if bytes.Contains(body, []byte("Refused")) { // Adyen says so with 200
		return "", dedup.Permanent(errors.New("card was refused"))
	}
	return reference, nil
}

// book notes the order as paid when its success is recorded.
func book(ctx context.Context, in tables, order string) error {
	if in == nil {
		return nil
	}
	return consumer.Settle(ctx, func(ctx context.Context) error {
		err := in.note(ctx, order)
		failpoint.Hit(failpoint.Written)
		return err
	})
}

// reconcile asks the provider for the order's charge, and books it.
func (p payment) reconcile(ctx context.Context, in tables, pending consumer.Pending) (consumer.Finding, error) {
	reference, err := p.find(ctx)
	switch {
	case err != nil:
		return consumer.Finding{}, err
	case reference == "":
		return consumer.NothingHappened("the provider has no charge"), nil
	}
	return consumer.TookEffect(store.Answer{}, "the provider has "+reference), book(ctx, in, pending.Key.ID)
}

// find returns the reference of an intent's charge in the provider's books; none if it is not there.
func (p payment) find(ctx context.Context) (reference string, err error) {
	if reference, err = provider.Reference(ctx); err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.URL+"/v1/charges?reference="+reference, nil)
	if err != nil {
		return "", err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	var found struct{ Charges []fakeprovider.Charge }
	if err := json.NewDecoder(answer.Body).Decode(&found); err != nil || len(found.Charges) == 0 {
		return "", err
	}
	return reference, nil
}
