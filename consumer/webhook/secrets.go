package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"hash"
	"log/slog"
)

// Secrets lists the secrets that a sender may use. Any of them is accepted, so list both during a rotation.
// Formatting a Secrets prints only their number.
type Secrets []string

// String returns the number of secrets, such as "2 secrets".
func (s Secrets) String() string { return fmt.Sprintf("%d secrets", len(s)) }

// Format prints [Secrets.String] for every verb.
func (s Secrets) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(s.String())) }

// LogValue returns [Secrets.String] for log/slog.
func (s Secrets) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText returns [Secrets.String], so the secrets cannot be recovered from it.
func (s Secrets) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// check refuses an empty secret, with which anyone could sign.
func (s Secrets) check() error {
	if len(s) == 0 {
		return errors.New("no secret is given")
	}
	for i, secret := range s {
		if secret == "" {
			return fmt.Errorf("secret %d of %d is empty", i+1, len(s))
		}
	}
	return nil
}

// has reports whether text is one of the secrets. It compares digests, so that timing does not reveal a length.
func (s Secrets) has(text string) bool {
	given := sha256.Sum256([]byte(text))
	found := 0
	for _, secret := range s {
		valid := sha256.Sum256([]byte(secret))
		found |= subtle.ConstantTimeCompare(given[:], valid[:])
	}
	return found == 1
}

// signed reports whether any signature is valid for the concatenated parts of text. Its running time does not
// depend on which one matches.
func (s Secrets) signed(algorithm func() hash.Hash, signatures [][]byte, text ...[]byte) bool {
	found := false
	for _, secret := range s {
		mac := hmac.New(algorithm, []byte(secret))
		for _, part := range text {
			mac.Write(part)
		}
		sum := mac.Sum(nil)
		for _, signature := range signatures {
			found = hmac.Equal(sum, signature) || found
		}
	}
	return found
}
