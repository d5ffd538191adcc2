package dedup

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Limits of a key, in bytes.
const (
	// MaxScopeBytes is the longest scope, and the longest consumer name.
	MaxScopeBytes = 128
	// MaxIDBytes is the longest id that is kept as it is; longer ones are digested.
	MaxIDBytes = 255
	// MaxLongIDBytes is the longest id that is accepted at all.
	MaxLongIDBytes = 64 << 10
)

// Global is the scope of keys that are unique everywhere.
const Global = "*"

// ErrInvalidKey is in the chain of every error about a key.
var ErrInvalidKey = errors.New("invalid key")

// KeyError says which part of a key is wrong and how, never its value. It wraps
// [ErrInvalidKey].
type KeyError struct {
	// Field is the part that is wrong: "Consumer", "Scope", "ID" or "At".
	Field string
	// Fault says what is wrong with it.
	Fault string
}

func (e *KeyError) Error() string { return fmt.Sprintf("invalid key: %s: %s", e.Field, e.Fault) }

// Unwrap returns [ErrInvalidKey].
func (e *KeyError) Unwrap() error { return ErrInvalidKey }

// Key names an intent: the same intent has the same key on every retry. Formatting a key
// in any way shows a short digest, never its parts.
type Key struct {
	// Scope is the boundary inside which ID is unique: a tenant, an account, or [Global].
	// Required, at most [MaxScopeBytes] bytes. Pass a name that users choose through [ScopeOf].
	Scope string
	// ID names the intent inside its scope. Required. One longer than [MaxIDBytes] bytes,
	// up to [MaxLongIDBytes], is replaced by a digest with a readable prefix.
	ID string
	// At is a time that is the same on every retry of this intent, to the millisecond.
	// Optional: it keeps claims in time order. Never a time of arrival or of sending.
	At time.Time
}

// Canonical validates the key and returns the form used for claims: a long ID is digested, and At is in UTC,
// truncated to the millisecond. Errors are [*KeyError].
func (k Key) Canonical() (Key, error) {
	if k.Scope == "" {
		return Key{}, &KeyError{"Scope", "is empty; use dedup.Global if the ID is unique everywhere"}
	}
	if err := checkScope(k.Scope); err != nil {
		return Key{}, err
	}
	if err := checkName("ID", k.ID, MaxLongIDBytes); err != nil {
		return Key{}, err
	}
	if len(k.ID) > MaxIDBytes {
		k.ID = digestLongID(k.ID)
	}
	if !k.At.IsZero() {
		k.At = k.At.UTC().Truncate(time.Millisecond)
		if k.At.Year() < 1970 || k.At.Year() > 9998 {
			return Key{}, &KeyError{"At", "is not between the years 1970 and 9998"}
		}
	}
	return k, nil
}

// digestMark prefixes a digested id. Ids that imitate one need no defence: a sender of the digested form could as
// well send the long id.
const digestMark = "sha256:"

// digestPrefix is how many bytes of a long id stay readable.
const digestPrefix = 128

func digestLongID(id string) string {
	sum := sha256.Sum256([]byte(id))
	end := digestPrefix
	for !utf8.RuneStart(id[end]) {
		end--
	}
	return digestMark + base64.RawURLEncoding.EncodeToString(sum[:]) + ":" + strings.TrimRight(id[:end], " ")
}

// checkName refuses a name or key part that is empty, too long or not UTF-8, or has control characters or surrounding
// space. It also refuses U+FFFD, which decoders substitute for any invalid input, making different texts equal.
func checkName(field, s string, limit int) error {
	if len(s) <= limit && isPlain(s) {
		return nil
	}
	refuse := func(format string, args ...any) error { return &KeyError{field, fmt.Sprintf(format, args...)} }
	switch {
	case s == "":
		return refuse("is empty")
	case len(s) > limit:
		return refuse("has %d bytes, more than %d", len(s), limit)
	case !utf8.ValidString(s):
		return refuse("is not valid UTF-8")
	}
	for at, r := range s {
		if r == utf8.RuneError {
			return refuse("holds U+FFFD, by which a decoder has replaced what was not valid Unicode")
		}
		if unicode.IsControl(r) || r == '\u2028' || r == '\u2029' || unicode.Is(unicode.Cf, r) && !joins(s, at) {
			return refuse("holds the control character %U", r)
		}
	}
	if strings.TrimSpace(s) != s {
		return refuse("begins or ends with a space")
	}
	return nil
}

// joins reports whether s has a zero-width joiner or non-joiner at a byte, after a visible character that is not ASCII.
// There it is a part of the spelling, as in Persian, Indic scripts and emoji.
func joins(s string, at int) bool {
	r, _ := utf8.DecodeRuneInString(s[at:])
	before, size := utf8.DecodeLastRuneInString(s[:at])
	return (r == '\u200c' || r == '\u200d') && size > 1 && unicode.IsPrint(before)
}

// isPlain reports whether s is of visible ASCII characters, with spaces only inside, as nearly all are.
func isPlain(s string) bool {
	if s == "" || s[0] == ' ' || s[len(s)-1] == ' ' {
		return false
	}
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// Digest returns 64 hexadecimal digits to use where the key itself must not be stored.
func (k Key) Digest() string {
	digest := digestOf("oncebox key 1", k.Scope, k.ID)
	return hex.EncodeToString(digest[:])
}

// String shows a short digest of the key.
func (k Key) String() string { return "key:" + k.Digest()[:12] }

// Format shows the digest whatever the verb.
func (k Key) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(k.String())) }

// LogValue shows the digest.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// MarshalText returns the short digest, from which the key cannot be recovered.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// JoinParts joins length-prefixed parts into one id, so that different lists never give the same id: ("a", "bc") is
// 1:a,2:bc and ("ab", "c") is 2:ab,1:c.
func JoinParts(parts ...string) string {
	joined := make([]byte, 0, 256)
	for i, part := range parts {
		if i > 0 {
			joined = append(joined, ',')
		}
		joined = append(append(strconv.AppendInt(joined, int64(len(part)), 10), ':'), part...)
	}
	return string(joined)
}
