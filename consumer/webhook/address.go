package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// address is the endpoint's URL, for senders that sign it. Behind a proxy it cannot be derived from the request.
type address struct {
	scheme, host, path string
	user               *url.Userinfo
}

// newAddress parses a URL as configured at the sender. It drops the fragment, which is never sent, and the query,
// which comes from each request. The path is kept verbatim.
func newAddress(written string) address {
	written, _, _ = strings.Cut(written, "#")
	written, _, _ = strings.Cut(written, "?")
	parsed, err := url.Parse(written)
	if err != nil {
		return address{}
	}
	made := address{scheme: parsed.Scheme, host: parsed.Host, user: parsed.User}
	if parts := strings.SplitN(written, "/", 4); len(parts) == 4 {
		made.path = "/" + parts[3]
	}
	return made
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

func (a address) check() error {
	if a.host == "" || defaultPorts[a.scheme] == "" {
		return errors.New("address is not a whole one, such as https://example.com/hook")
	}
	return nil
}

// with is the URL of a request with this query.
func (a address) with(query string) string {
	whole := (&url.URL{Scheme: a.scheme, User: a.user, Host: a.host}).String() + a.path
	if query != "" {
		whole += "?" + query
	}
	return whole
}

// Format shows the host, and no password.
func (a address) Format(f fmt.State, _ rune) { _, _ = fmt.Fprint(f, a.host) }

// asSent is the address as a request has it: without a user, and with a path.
func (a address) asSent() address {
	a.user, a.path = nil, cmp.Or(a.path, "/")
	return a
}

// otherPort is the address without its port, or with the default one if it has none.
func (a address) otherPort() address {
	if port := (&url.URL{Host: a.host}).Port(); port != "" {
		a.host = strings.TrimSuffix(a.host, ":"+port)
	} else {
		a.host += ":" + defaultPorts[a.scheme]
	}
	return a
}
