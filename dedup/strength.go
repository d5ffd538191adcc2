package dedup

import (
	"fmt"
	"regexp"
	"strings"
)

// uuidForm finds a UUID and its version.
var uuidForm = regexp.MustCompile(`(?i)\b[0-9a-f]{8}-[0-9a-f]{4}-([0-9a-f])[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}\b`)

// readable are the parts of a key that an attacker guesses first. They match only between non-alphanumeric
// characters, because random text can contain a date by chance. NanoIDs have such characters, and two in 10^10 match.
var readable = []struct {
	name string
	form *regexp.Regexp
}{
	{"e-mail address", regexp.MustCompile(`[^\s@]+@[^\s@]+\.[A-Za-z]{2,}\b[^0-9A-Za-z]?`)},
	{"date or time", regexp.MustCompile(`\b(?:` +
		`20\d\d[- ]?[01]\d[- ]?[0-3]\d(?:[T -]?[0-2]\d:?[0-5]\d(?::?[0-5]\d)?(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d)?)?` +
		`|(?:1[5-9]|2[0-4])\d{8}(?:\d{3}){0,3}` + // Unix time from 2017 to 2049, in seconds to nanoseconds
		`)\b[^0-9A-Za-z]?`)},
	{"common words", regexp.MustCompile(`\b(?:account|booking|charge|checkout|customer|idempotency|invoice|order|payment|` +
		`product|purchase|refund|request|session|subscription|transaction|transfer)s?\b[^0-9A-Za-z]?`)},
}

const (
	// minRoom is the capacity in bits of a 21-character NanoID, the smallest common random key. A UUID's is 128.
	minRoom = 126
	// foreseeable is the probability of being predicted above which a key is refused. It is so small that a random
	// key is never refused in practice; see foreseen.
	foreseeable = 0x1p-80
)

// VetStrength refuses a guessable key id. Use it only for keys that clients choose, as in the Idempotency-Key header:
// a client that guesses a key in its scope can read its answer or block it. Business keys, the right choice inside a
// system, are meant to be predictable.
//
// UUIDs of version 4 and 7, ULIDs, NanoIDs, 32 hexadecimal digits and 16 bytes in base64 pass, even after a prefix
// such as order-. ULIDs and version 7 UUIDs have 80 and 74 random bits, enough when each guess costs a request. Other
// UUID versions derive from a time, a machine or a name and are refused. So are ids that are too short, longer than
// [MaxIDBytes], repetitive, sequential, or little more than a date, a time, an e-mail address or common words. A
// digest of guessable input is indistinguishable from a random key.
//
// Errors are [*KeyError].
func VetStrength(id string) error {
	refuse := func(format string, args ...any) error {
		return &KeyError{"ID", fmt.Sprintf(format, args...) + "; use a random key, such as a UUID of version 4"}
	}
	if len(id) > MaxIDBytes {
		return refuse("has %d bytes, more than %d", len(id), MaxIDBytes)
	}
	if strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return refuse("holds a space or another character that random keys do not have")
	}
	// \b treats an underscore as part of a word. Replace it with a space, which id cannot contain here.
	rest := strings.ReplaceAll(id, "_", " ")
	var found []string
	if uuid := uuidForm.FindStringSubmatch(rest); uuid != nil {
		if uuid[1] != "4" && uuid[1] != "7" {
			return refuse("is a UUID of version %s, which is not random", uuid[1])
		}
		rest = strings.ReplaceAll(uuid[0], "-", "") // one word of 32 characters, in which nothing is readable
	} else {
		rest, found = withoutReadable(rest)
	}
	bits := 6 // of a character
	if strings.Trim(rest, "0123456789abcdef") == "" {
		bits = 4 // not for ABCDEF: a ULID may have no other letters
	}
	switch room := len(rest) * bits; {
	case room < minRoom && found != nil:
		return refuse("is too short without the %s in it", strings.Join(found, " and "))
	case room < minRoom:
		return refuse("is too short: it has room for %d bits, less than %d", room, minRoom)
	}
	for lag := range len(rest)/2 + 1 {
		if foreseen(rest, lag, 1<<bits) {
			return refuse("repeats itself, or counts")
		}
	}
	return nil
}

// withoutReadable returns what is left of text, and the names of what was taken out.
func withoutReadable(text string) (rest string, found []string) {
	for _, part := range readable {
		if rest = part.form.ReplaceAllString(text, ""); rest != text {
			text, found = rest, append(found, part.name)
		}
	}
	return text, found
}

// foreseen reports whether an adaptive predictor would guess the whole text. It models the differences between
// characters that are lag apart, which recur in a sequence (lag 1) or a repeated block. At lag 0 it models the
// characters themselves.
//
// Invariant: whatever came before, the chances of all possible next characters add up to 1 at
// most. So fewer than 2^80 texts are foreseen at a lag, and of the 2^122 UUIDs of version 4,
// with 17 lags, less than one in 10^11.
func foreseen(text string, lag, symbols int) bool {
	var seen [256]float64
	chance := 1.0
	for i := range len(text) {
		step := text[i]
		if 0 < lag && lag <= i {
			step -= text[i-lag]
		}
		chance *= (seen[step] + 1/float64(symbols)) / float64(i+1)
		if chance < foreseeable {
			return false
		}
		seen[step]++
	}
	return true
}
