package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"strconv"
	"strings"
	"time"
)

// Tolerance is how far a signed timestamp may differ from the current time. It is the value that senders recommend,
// and allows for clock skew.
const Tolerance = 5 * time.Minute

// HMAC verifies requests that are signed with a shared secret, the scheme that most senders use.
type HMAC struct {
	// Secrets are the accepted signing secrets. Required.
	Secrets Secrets
	// Header names the header with the signature, or with several separated by spaces or commas. The header may be
	// repeated. Required.
	Header string
	// Prefix precedes each signature, such as "sha256=". Defaults to none.
	Prefix string
	// Base64 selects Base64 as the encoding of signatures. Defaults to hexadecimal.
	Base64 bool
	// Hash is the hash function. Defaults to SHA-256.
	Hash func() hash.Hash
	// Signed is the template of the signed text, such as "{time}.{body}". {body} stands for the raw body and {time}
	// for the value of TimeHeader. Defaults to "{body}".
	Signed string
	// TimeHeader names the header with the signing time, in Unix seconds. Requests older than MaxAge are refused.
	// Required if Signed contains {time}, and not allowed otherwise: an unsigned time proves nothing.
	TimeHeader string
	// Milliseconds selects milliseconds as the unit of TimeHeader. Defaults to seconds.
	Milliseconds bool
	// MaxAge is how long a timestamped signature is valid. Unless the sender re-signs each retry, it must cover the
	// sender's retry period. Defaults to [Tolerance].
	MaxAge time.Duration
}

const (
	bodyMark = "{body}"
	timeMark = "{time}"
)

func (h HMAC) check() error {
	wrong := []error{h.Secrets.check()}
	if h.Header == "" {
		wrong = append(wrong, errors.New("Header: is empty"))
	}
	if h.Signed != "" && strings.Count(h.Signed, bodyMark) != 1 {
		wrong = append(wrong, fmt.Errorf("Signed: does not have %s once", bodyMark))
	}
	if strings.Contains(h.Signed, timeMark) != (h.TimeHeader != "") {
		wrong = append(wrong, fmt.Errorf("TimeHeader: goes with %s in Signed, and only with it", timeMark))
	}
	if h.TimeHeader == "" && (h.Milliseconds || h.MaxAge != 0) {
		wrong = append(wrong, errors.New("TimeHeader: missing; Milliseconds and MaxAge are about it"))
	}
	if h.MaxAge < 0 {
		wrong = append(wrong, fmt.Errorf("MaxAge: %v is negative", h.MaxAge))
	}
	return errors.Join(wrong...)
}

// Verify checks the signature, and the timestamp if one is signed.
func (h HMAC) Verify(_ context.Context, r *Request) error {
	algorithm, signed := h.Hash, h.Signed
	if algorithm == nil {
		algorithm = sha256.New
	}
	if signed == "" {
		signed = bodyMark
	}
	at := ""
	if h.TimeHeader != "" {
		if at = r.Header.Get(h.TimeHeader); !h.fresh(at, r.At) {
			return ErrSignature
		}
	}
	before, after, _ := strings.Cut(signed, bodyMark)
	before, after = strings.ReplaceAll(before, timeMark, at), strings.ReplaceAll(after, timeMark, at)
	if !h.Secrets.signed(algorithm, h.signatures(r), []byte(before), r.Body, []byte(after)) {
		return ErrSignature
	}
	return nil
}

func (h HMAC) signatures(r *Request) (found [][]byte) {
	decode := hex.DecodeString
	if h.Base64 {
		decode = base64.StdEncoding.DecodeString
	}
	all := strings.Join(r.Header.Values(h.Header), ",")
	for _, text := range strings.FieldsFunc(all, func(c rune) bool { return c == ' ' || c == ',' }) {
		if text, ok := strings.CutPrefix(text, h.Prefix); ok {
			if signature, err := decode(text); err == nil {
				found = append(found, signature)
			}
		}
	}
	return found
}

// fresh reports whether a time of signing is neither too old nor in the future.
func (h HMAC) fresh(signed string, now time.Time) bool {
	count, err := strconv.ParseInt(signed, 10, 64)
	at := time.Unix(count, 0)
	if h.Milliseconds {
		at = time.UnixMilli(count)
	}
	age := now.Sub(at)
	return err == nil && -Tolerance <= age && age <= cmp.Or(h.MaxAge, Tolerance)
}

// isNow reports whether a time in seconds since 1970 is within the tolerance.
func isNow(seconds string, now time.Time) bool { return HMAC{}.fresh(seconds, now) }
