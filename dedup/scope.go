package dedup

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strings"
	"unicode"
)

// scopeMark begins a scope that is the digest of a name.
//
// Invariant: checkName refuses this character, so no name that is its own scope can imitate a digest.
const scopeMark = "\ufffd"

// ScopeOf returns the scope for a name that the program does not choose, such as a user's. A name that is a valid
// scope is returned as it is. One that is longer, up to [MaxLongIDBytes], or has invisible format characters such as
// a right-to-left mark, is replaced by U+FFFD and its digest. Different names never get the same scope, so call it
// only once. Any other invalid name is returned for [Key.Canonical] to refuse.
func ScopeOf(name string) string {
	if checkName("Scope", name, MaxScopeBytes) == nil {
		return name
	}
	if !isDigestedScope(name) && checkName("Scope", withoutFormat(name), MaxLongIDBytes) != nil {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return scopeMark + base64.RawURLEncoding.EncodeToString(sum[:])
}

// withoutFormat replaces format characters by a visible one, and invalid UTF-8 by U+FFFD.
func withoutFormat(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return '_'
		}
		return r
	}, name)
}

func isDigestedScope(scope string) bool {
	digest, marked := strings.CutPrefix(scope, scopeMark)
	if !marked || len(digest) != base64.RawURLEncoding.EncodedLen(sha256.Size) {
		return false
	}
	sum, err := base64.RawURLEncoding.DecodeString(digest)
	return err == nil && len(sum) == sha256.Size
}

// checkScope accepts the results of [ScopeOf].
func checkScope(scope string) error {
	err := checkName("Scope", scope, MaxScopeBytes)
	if err == nil || isDigestedScope(scope) {
		return nil
	}
	if wrong, is := errors.AsType[*KeyError](err); is && ScopeOf(scope) != scope {
		wrong.Fault += "; pass it through dedup.ScopeOf"
	}
	return err
}
