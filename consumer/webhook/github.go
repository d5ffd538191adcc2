package webhook

import (
	"bytes"
	"net/url"
)

// GitHub returns the Sender for a GitHub webhook with the given secrets. The content type may be JSON or form;
// either way the JSON is stored. GitHub never retries automatically. An operator can redeliver for 3 days, or 7 on
// Enterprise Server. Payloads can reach 25 MB.
func GitHub(secrets ...string) Sender {
	return Sender{
		Name:      "github",
		Signature: HMAC{Secrets: secrets, Header: "X-Hub-Signature-256", Prefix: "sha256="},
		Events:    ReaderFunc(readGitHub),
		Resends:   7 * day,

		MaxBodyBytes: 25 << 20,
	}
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
