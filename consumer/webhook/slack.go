package webhook

import (
	"context"
	"time"
)

// Slack returns the Sender for Slack's Events API. secrets are the app's signing secrets. It answers Slack's URL
// verification challenge. Slack retries three times within minutes, or for a day if delayed events are enabled; a
// request is never dropped because of its retry header. The notice app_rate_limited is also an event: one per app,
// team and minute. The payload lacks the member token, which is the app's verification token.
func Slack(secrets ...string) Sender {
	return Sender{
		Name: "slack",
		Signature: HMAC{
			Secrets: secrets, Header: "X-Slack-Signature", Prefix: "v0=",
			Signed: "v0:{time}:{body}", TimeHeader: "X-Slack-Request-Timestamp",
		},
		Events:    ReaderFunc(readSlack),
		Handshake: answerSlack,
		secrets:   []string{"token"},
		Resends:   2 * day,
		Timeout:   2 * time.Second, // Slack waits for 3
	}
}

func readSlack(r *Request) ([]Event, error) {
	if r.Field("type") == "app_rate_limited" {
		id := []Place{{Field: "api_app_id"}, {Field: "team_id"}, {Field: "minute_rate_limited"}}
		return OneEvent{ID: id, Type: Place{Field: "type"}}.Read(r)
	}
	return OneEvent{ID: []Place{{Field: "event_id"}}, Type: Place{Field: "event.type"}}.Read(r)
}

func answerSlack(_ context.Context, r *Request) (string, bool, error) {
	if r.Field("type") != "url_verification" {
		return "", false, nil
	}
	challenge := r.Field("challenge")
	if !echoable(challenge) {
		return "", false, errChallenge
	}
	return challenge, true, nil
}
