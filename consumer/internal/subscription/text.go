package subscription

import (
	"encoding/json"

	"github.com/oncebox/oncebox/internal/headers"
)

// UUIDHeader is where Watermill's publishers put a message's UUID, on every broker.
const UUIDHeader = headers.UUID

// Text converts a broker's header to metadata. A binary value is base64-encoded, and its name gets the
// suffix "_base64".
func Text(name, value string) (as, content string) { return headers.AsMetadata(name, value) }

// IsText reports whether a value is UTF-8 without NUL, which Postgres can't store.
func IsText(value string) bool { return headers.IsText(value) }

// Joined returns a header's only value, or a JSON array if it is repeated.
func Joined(values []string) string {
	if len(values) == 1 {
		return values[0]
	}
	array, _ := json.Marshal(values) // strings always marshal
	return string(array)
}
