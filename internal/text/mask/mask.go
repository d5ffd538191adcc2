// Package mask hides personal data in texts that operators see.
package mask

import "regexp"

// address is a word or a segment of a path with an @, which may be escaped.
var address = regexp.MustCompile(`[^\s/]*(@|%(25)*40)[^\s/]*`)

// Addresses replaces each e-mail address in a call's operation by #, as in the pattern of an error.
func Addresses(operation string) string { return address.ReplaceAllLiteralString(operation, "#") }
