package postgres

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// namespace returns that of the unit's consumer. A unit without a claim has none: its opener puts the namespace into
// the id from which its messages get theirs.
func (a *aside) namespace() string {
	if a.use == nil {
		return ""
	}
	return a.use.Namespace
}

// maxNamespaceBytes is also the limit of a consumer's name.
const maxNamespaceBytes = 128

func checkNamespace(name string) error {
	if len(name) > maxNamespaceBytes || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return fmt.Errorf("Namespace: %d bytes, want up to %d of UTF-8 without NUL", len(name), maxNamespaceBytes)
	}
	return nil
}
