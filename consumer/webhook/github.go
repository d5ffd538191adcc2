package webhook

import (
	"bytes"
	"net/url"
)

// GitHub returns the Sender for a GitHub webhook with the given secrets. The content type may be JSON or form;
// either way the JSON is stored. GitHub never retries automatically. An operator can redeliver for 3 days, or 7 on
// Enterprise Server, and [New] warns about a retention between the two. Payloads can reach 25 MB, so New also warns
// unless [Config.MaxBodyBytes] is set.
func GitHub(secrets ...string) Sender {
	return Sender{
		Name:      "github",
		Signature: HMAC{Secrets: secrets, Header: "X-Hub-Signature-256", Prefix: "sha256="},
		Events:    ReaderFunc(readGitHub),
		Resends:   gitHubServerResends,
		review:    reviewGitHub,
	}
}

// How long deliveries can be repeated.
const (
	gitHubCloudResends  = 3 * day
	gitHubServerResends = 7 * day
)

func reviewGitHub(c *Config) (warnings []string) {
	if c.MaxBodyBytes == 0 && c.Sender.MaxBodyBytes == 0 {
		warnings = append(warnings, "events above 1 MB, or a lower limit of the store, will be lost: GitHub sends up to 25 MB and does not try again; set MaxBodyBytes, and the store's MaxMessageBytes")
	}
	if c.Sender.Resends == gitHubServerResends && c.Retention > gitHubCloudResends && c.Retention <= gitHubServerResends {
		c.Sender.Resends = gitHubCloudResends
		warnings = append(warnings, "Retention is too short for GitHub Enterprise Server, which redelivers for 7 days; raise it, or set Sender.Resends to 3 days for github.com")
	}
	return warnings
}

// readGitHub detects a form by the body, which is signed, rather than by the content type.
func readGitHub(r *Request) ([]Event, error) {
	if bytes.HasPrefix(r.Body, []byte("payload=")) {
		form, err := url.ParseQuery(string(r.Body))
		if err != nil {
			return nil, errNotForm
		}
		r = r.part([]byte(form.Get("payload")))
	}
	return OneEvent{ID: []Place{{Header: "X-GitHub-Delivery"}}, Type: Place{Header: "X-GitHub-Event"}}.Read(r)
}
