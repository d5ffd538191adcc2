package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxChallengeBytes is the longest challenge that is echoed. Senders use up to 200 bytes.
const MaxChallengeBytes = 1024

// Challenge describes the request with which a sender tests an endpoint, if it is not signed like an event; for
// signed tests, see [Sender.Handshake]. The request gets 200 and is not stored. The zero value means no challenge.
//
// Any client can send a challenge, so the echo is served as text/plain with content sniffing disabled. Text longer
// than [MaxChallengeBytes], or with control characters or invalid UTF-8, gets 400.
type Challenge struct {
	// Method is GET, HEAD, OPTIONS or POST. The route must let it through. Required.
	Method string
	// Echo locates the text to send back. A POST without that text is treated as an event, so events must have no
	// value there. Required with POST; defaults to an empty response.
	Echo Place
	// Secret verifies the challenge, for example with a [Token] in the query. A challenge that it rejects gets 401.
	// Defaults to none.
	Secret Verifier
	// Header returns response headers. They cannot change the content type of an echo. Defaults to none.
	Header func(*Request) http.Header
}

func (c Challenge) check() error {
	switch {
	case c.Method == "" && c.Echo == (Place{}) && c.Secret == nil && c.Header == nil:
		return nil
	case !slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPost}, c.Method):
		return fmt.Errorf("Method: %q is not GET, HEAD, OPTIONS or POST", c.Method)
	case c.Method == http.MethodPost && c.Echo == (Place{}):
		return errors.New("Echo: missing; it tells a challenge by POST from an event")
	case c.Secret != nil:
		return checkPart("Secret", c.Secret)
	}
	return nil
}

// allowed returns the methods of an endpoint with this challenge.
func (c Challenge) allowed() []string {
	if c.Method == "" || c.Method == http.MethodPost {
		return []string{http.MethodPost}
	}
	return []string{c.Method, http.MethodPost}
}

// answer reports whether the request is a challenge, and returns the response to it.
func (c Challenge) answer(ctx context.Context, method string, r *Request) (_ answer, is bool) {
	if method != c.Method {
		return answer{}, false
	}
	text, _ := c.Echo.find(r)
	if text == "" && method == http.MethodPost {
		return answer{}, false
	}
	if c.Secret != nil {
		if err := c.Secret.Verify(ctx, r); err != nil {
			return refusal(fmt.Errorf("challenge: %w", err)), true
		}
	}
	if c.Echo != (Place{}) && !echoable(text) {
		return refusal(errChallenge), true
	}
	said := answer{status: http.StatusOK, body: text}
	if c.Header != nil {
		said.header = c.Header(r)
	}
	return said, true
}

var errChallenge = fmt.Errorf("challenge is not a line of text of 1 to %d bytes", MaxChallengeBytes)

func echoable(text string) bool {
	return text != "" && len(text) <= MaxChallengeBytes && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}
