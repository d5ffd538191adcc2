package brokenshop

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/outbox"
)

// halfDone is the order whose handler fails after its charge.
const halfDone = "renewal-0"

// consume starts the consumers.
func (s *Shop) consume(ctx context.Context) error {
	sameAmount, err := consumer.JSONFingerprint(dedup.Schema{Action: "order", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		return err
	}
	config := func(name string, key consumer.Keyer) consumer.Config {
		s.Keyers[name+s.config.Suffix] = key
		return consumer.Config{Name: name + s.config.Suffix, Key: key, Fingerprint: sameAmount, NackDelay: time.Millisecond, Logger: quiet}
	}
	byOrder := consumer.Metadata("order_id")
	billing, billingErr := consumer.New(s.store, config("billing", byOrder))
	shipping, shippingErr := consumer.New(s.store, config("shipping", consumer.MessageUUID()))
	refunds, refundsErr := consumer.New(s.store, config("refunds", byOrder))
	payments, paymentsErr := consumer.NewLeased(s.store, consumer.LeasedConfig{Config: config("payments", byOrder), Recovery: consumer.Manual()})
	stripe, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err := errors.Join(billingErr, shippingErr, refundsErr, paymentsErr, err); err != nil {
		return err
	}
	router := message.NewDefaultRouter(watermill.NopLogger{})
	router.AddConsumerHandler("billing", "orders"+s.config.Suffix, s.broker, s.bill).AddMiddleware(billing.Middleware)
	router.AddConsumerHandler("shipping", "orders"+s.config.Suffix, s.broker, ship).AddMiddleware(shipping.Middleware)
	router.AddConsumerHandler("refunds", "returns"+s.config.Suffix, s.broker, s.refund).AddMiddleware(refunds.Middleware)
	router.AddConsumerHandler("payments", "renewals"+s.config.Suffix, s.broker, s.pay(&http.Client{Transport: stripe})).AddMiddleware(payments.Middleware)
	s.start(ctx, router.Run)
	return await.Until(ctx, pause, func() (bool, error) { return router.IsRunning(), nil })
}

func (s *Shop) bill(*message.Message) error {
	err := s.fault("address %q is not valid", Address)
	if err == nil {
		s.Billed.Add(1)
	}
	return err
}

func ship(msg *message.Message) error {
	if msg.Metadata.Get("order_id") == "order-2" {
		return dedup.Permanent(errors.New(`no tariff for country "AQ"`))
	}
	return nil
}

func (s *Shop) refund(msg *message.Message) error {
	key := msg.Metadata.Get("order_id")
	return outbox.Append(msg.Context(), s.store,
		outbox.Message{Topic: "refunds" + s.config.Suffix, Key: key, Payload: msg.Payload},
		outbox.Message{Topic: "receipts" + s.config.Suffix, Key: key, Payload: msg.Payload})
}

func (s *Shop) pay(stripe *http.Client) message.NoPublishHandlerFunc {
	return func(msg *message.Message) error {
		ctx, order := msg.Context(), msg.Metadata.Get("order_id")
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Stripe.URL+"/v1/charges", strings.NewReader("intent="+order))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := stripe.Do(request)
		if err != nil {
			return provider.Mark(ctx, err)
		}
		defer answer.Body.Close()
		switch {
		case answer.StatusCode >= http.StatusMultipleChoices:
			return provider.Mark(ctx, fmt.Errorf("stripe answered %s", answer.Status))
		case order == halfDone:
			return s.fault("plan %q does not exist", "gold")
		}
		return nil
	}
}
