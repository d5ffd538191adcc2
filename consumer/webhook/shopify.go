package webhook

import "time"

// Shopify returns the Sender for a Shopify app with the given client secrets. The webhook ID identifies a delivery: one event ID may be
// delivered for several topics and subscriptions. The scope is the shop. Shopify retries for 4 hours, and deliveries have arrived a day late.
// The headers of subscriptions to Shopify's Events have no "X-" prefix.
func Shopify(secrets ...string) Sender {
	return Sender{
		Name: "shopify",
		Signature: AnyOf{
			HMAC{Secrets: secrets, Header: "X-Shopify-Hmac-Sha256", Base64: true},
			HMAC{Secrets: secrets, Header: "Shopify-Hmac-Sha256", Base64: true},
		},
		Events:  ReaderFunc(readShopify),
		Resends: 2 * day, MaxBodyBytes: 25 << 20, // it states no limit, and a product can have thousands of variants
		Timeout: 4 * time.Second, // Shopify waits for 5
	}
}

func readShopify(r *Request) ([]Event, error) {
	header := func(name string) Place {
		if r.Header.Get("X-Shopify-"+name) != "" {
			return Place{Header: "X-Shopify-" + name}
		}
		return Place{Header: "Shopify-" + name}
	}
	event := OneEvent{ID: []Place{header("Webhook-Id")}, Type: header("Topic"), Scope: header("Shop-Domain")}
	if r.Header.Get("X-Shopify-Event-Id") == "" {
		return event.Read(r)
	}
	// Invariant: the first delivery of an event has the claim that v0.7.0 gives it.
	event.ID = []Place{header("Event-Id"), event.Type}
	if r.Header.Get("X-Shopify-Name") != "" {
		event.ID = append(event.ID, header("Name"))
	}
	events, err := event.Read(r)
	if err == nil {
		events[0].variant, events[0].certain = r.Header.Get(header("Webhook-Id").Header), true
	}
	return events, err
}
