package webhook

import "time"

// EventBridge returns the Sender for an Amazon EventBridge API destination. secret is the credential that its
// connection sends: an API key or a basic authorization header. The target's input must be the untransformed event.
// EventBridge retries for a day, and a dead-letter queue can then keep the event for 14 days.
func EventBridge(secret Token) Sender {
	return Sender{
		Name:      "eventbridge",
		Signature: secret,
		Events:    OneEvent{ID: []Place{{Field: "id"}}, Type: Place{Field: "detail-type"}},
		Resends:   14 * day,
		Timeout:   4 * time.Second, // EventBridge waits for 5

		MaxBodyBytes: 2 << 20,
	}
}
