package webhook

import (
	"context"
	"errors"
	"strings"
)

// Token verifies unsigned requests that carry a shared secret. An attacker who reads one request can forge others.
type Token struct {
	// Header names the header with the secret, such as "Authorization" or "X-Api-Key". Required unless Query is
	// set.
	Header string
	// Values are the accepted values, each in full, such as "Bearer …". Required.
	Values Secrets
	// Query is the parameter of the URL that holds the secret instead of a header. URLs end up in
	// the logs of proxies. Defaults to none.
	Query string
}

func (t Token) check() error {
	wrong := []error{t.Values.check()}
	if t.Header == "" && t.Query == "" {
		wrong = append(wrong, errors.New("Header: is empty"))
	}
	if t.Header != "" && t.Query != "" {
		wrong = append(wrong, errors.New("Query: is set beside Header; for either of them, use AnyOf"))
	}
	return errors.Join(wrong...)
}

// Verify compares the header or query parameter with Values.
func (t Token) Verify(_ context.Context, r *Request) error {
	if given, _ := (Place{Header: t.Header, Query: t.Query}).find(r); !t.Values.has(given) {
		return ErrSignature
	}
	return nil
}

// bearerToken is the token in a value of the header Authorization; empty for other schemes.
func bearerToken(value string) string {
	if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return ""
}
