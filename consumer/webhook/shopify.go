package webhook

import "time"

// Shopify returns the Sender for a Shopify app with the given client secrets. One event ID may be delivered for
// several topics and subscriptions, which are distinguished by name. The scope is the shop. Shopify retries for 4
// hours, and deliveries have arrived a day late.
//
// The webhook ID identifies requests without an event ID, such as some privacy webhooks, and those of subscriptions
// to Shopify's Events, whose headers have no "X-" prefix.
func Shopify(secrets ...string) Sender {
	return Sender{
		Name: "shopify",
		Signature: AnyOf{
			HMAC{Secrets: secrets, Header: "X-Shopify-Hmac-Sha256", Base64: true},
			HMAC{Secrets: secrets, Header: "Shopify-Hmac-Sha256", Base64: true},
		},
		Events:  ReaderFunc(readShopify),
		Resends: 2 * day,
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
	if r.Header.Get("X-Shopify-Event-Id") != "" {
		event.ID = []Place{header("Event-Id"), event.Type}
		if r.Header.Get("X-Shopify-Name") != "" {
			event.ID = append(event.ID, header("Name"))
		}
	}
	return event.Read(r)
}
