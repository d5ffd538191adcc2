package webhook

// GitLab returns the Sender for a GitLab webhook whose requests carry one of the secret tokens. Prefer a webhook
// with a signing token: it follows Standard Webhooks, and StandardWebhooks("gitlab", …) gives its events the same
// IDs. It requires GitLab 17.4, which sends an Idempotency-Key. Requests can be resent manually while GitLab lists
// them, for up to a week.
func GitLab(tokens ...string) Sender {
	return Sender{
		Name:      "gitlab",
		Signature: Token{Header: "X-Gitlab-Token", Values: tokens},
		Events:    OneEvent{ID: []Place{{Header: "Idempotency-Key"}}, Type: Place{Header: "X-Gitlab-Event"}, Sure: true},
		Resends:   7 * day,

		MaxBodyBytes: 25 << 20,
	}
}
