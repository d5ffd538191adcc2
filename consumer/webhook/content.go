package webhook

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
)

// contentID returns a digest of event, without the fields at the given dotted paths. For JSON it ignores
// whitespace, escapes and member order; other content is hashed byte for byte.
//
// Invariant: claims store the result. If it changes, stored events count as new again.
func contentID(event []byte, without ...string) string {
	var document any
	decoder := json.NewDecoder(bytes.NewReader(event))
	decoder.UseNumber()
	if json.Valid(event) && decoder.Decode(&document) == nil {
		for _, path := range without {
			remove(document, path)
		}
		event, _ = json.Marshal(document) // it was JSON
	}
	sum := sha256.Sum256(event)
	return hex.EncodeToString(sum[:])
}

func remove(document any, path string) {
	object, _ := document.(map[string]any)
	if name, rest, nested := strings.Cut(path, "."); nested {
		remove(object[name], rest)
	} else {
		delete(object, name)
	}
}
