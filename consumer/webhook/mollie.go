package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Mollie returns the Sender for the webhookUrl of Mollie payments. keys are the API keys of their profiles. A
// request is unsigned and holds only the payment ID, which is the same for every change, so client fetches the
// payment from api.mollie.com. A nil client means a default one. Mollie retries for 26 hours.
//
// The payload is the payment as the API returns it, with its refunds and chargebacks, but without its webhookUrl; the type is its status, and
// the scope its profile. Each state is stored once: a refund is a new event whose type is still "paid". Order IDs,
// and payments that none of the keys can find, get 401.
//
// After a claim is deleted, any client that knows the payment ID can cause its true state to be stored again.
// docs/webhooks.md has a recipe for Mollie's signed webhooks.
func Mollie(client *http.Client, keys ...string) Sender {
	return Sender{
		Name: "mollie", Signature: mollieAPI{keys, newFetcher(client)}, Events: ReaderFunc(readMollie),
		Resends: 30 * day, secrets: []string{"webhookUrl"},
		Timeout: 13 * time.Second, // Mollie waits for 15
	}
}

// mollieAPI verifies a request by fetching the payment that it names.
type mollieAPI struct {
	Keys Secrets
	from *fetcher
}

func (m mollieAPI) check() error { return m.Keys.check() }

var molliePayment = regexp.MustCompile(`^tr_[0-9A-Za-z_-]{1,64}$`)

// errNoPayment is logged as a warning: either events are being lost, or strangers use up the rate limit at Mollie.
var errNoPayment = fmt.Errorf("%w: none of the API keys finds the payment; add its profile's key or, if strangers send this, "+
	"move the endpoint to a secret path", ErrSignature)

// Verify does not answer 200 for an unknown payment: with a wrong key all events would be lost
// without a trace.
func (m mollieAPI) Verify(ctx context.Context, r *Request) error {
	form, _ := url.ParseQuery(string(r.Body))
	if !molliePayment.MatchString(form.Get("id")) {
		return fmt.Errorf("%w: request names no payment", ErrSignature)
	}
	fault := errNoPayment
	for _, key := range m.Keys {
		payment, err := m.from.fetch(ctx, "https://api.mollie.com/v2/payments/"+form.Get("id")+"?embed=refunds,chargebacks", trimmed(key))
		if err == nil {
			r.fetched = payment
			return nil
		}
		if !errors.Is(err, statusError(http.StatusNotFound)) {
			fault = fmt.Errorf("payment: %w", err)
		}
	}
	return fault
}

// readMollie identifies a state by the fields whose changes trigger a webhook. It ignores links, metadata and
// settlements, which change independently.
func readMollie(r *Request) ([]Event, error) {
	if r.fetched == nil {
		return nil, errors.New("payment was not fetched: Mollie's Events need its Signature")
	}
	payment := r.part(r.fetched)
	var state []string
	for _, list := range []string{"_embedded.refunds", "_embedded.chargebacks"} {
		elements, _ := payment.list(list)
		for element := range elements.Items() {
			one := r.element(element)
			state = append(state, dedup.JoinParts(one.Field("id"), one.Field("status"), one.Field("reversedAt")))
		}
	}
	slices.Sort(state)
	for _, amount := range []string{"amountCaptured", "amountRefunded", "amountChargedBack"} {
		state = append(state, payment.Field(amount+".value"))
	}
	return []Event{{
		ID:    []string{payment.Field("id"), payment.Field("status"), r.part([]byte(dedup.JoinParts(state...))).contentID()},
		Scope: payment.Field("profileId"), Type: payment.Field("status"), Payload: payment.Body,
	}}, nil
}
