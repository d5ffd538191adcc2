package db

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/store"
)

// Postgres holds no NUL and no invalid UTF-8 in text or jsonb. Such values, and those that
// look like an encoded one, are kept in base64, so that every byte comes back.
const encodedMark = "base64:"

func clean(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

// EncodeText returns s in a form that a text column holds.
func EncodeText(s string) string {
	if clean(s) && !strings.HasPrefix(s, encodedMark) {
		return s
	}
	return encodedMark + base64.StdEncoding.EncodeToString([]byte(s))
}

// DecodeText is the inverse of [EncodeText].
func DecodeText(s string) (string, error) {
	encoded, ok := strings.CutPrefix(s, encodedMark)
	if !ok {
		return s, nil
	}
	decoded, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return "", fmt.Errorf("read text: %w", err)
	}
	return string(decoded), nil
}

// EncodeASCII is EncodeText for a database that may refuse any other character.
func EncodeASCII(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return encodedMark + base64.StdEncoding.EncodeToString([]byte(s))
	}
	return EncodeText(s)
}

// unescape writes out the characters beyond ASCII that package json escapes. jsonb refuses an escape that the
// database's encoding has no character for: https://www.postgresql.org/docs/current/datatype-json.html
var unescape = strings.NewReplacer(`\\`, `\\`, `\u2028`, "\u2028", `\u2029`, "\u2029", `\ufffd`, "\ufffd")

// EncodeObject writes texts, or lists of them, for a jsonb.
func EncodeObject[T string | []string](members map[string]T) string {
	encoded, _ := json.Marshal(members) // texts only: can't fail
	if !bytes.Contains(encoded, []byte(`\u`)) {
		return string(encoded)
	}
	return unescape.Replace(string(encoded))
}

// EncodeMetadata writes a JSON object whose names and values are encoded like any text.
func EncodeMetadata(metadata map[string]string, encode func(string) string) string {
	safe := make(map[string]string, len(metadata))
	for name, value := range metadata {
		safe[encode(name)] = encode(value)
	}
	return EncodeObject(safe)
}

// DecodeMetadata is the inverse of [EncodeMetadata].
func DecodeMetadata(encoded []byte) (map[string]string, error) {
	var safe map[string]string
	if err := json.Unmarshal(encoded, &safe); err != nil {
		return nil, fmt.Errorf("read metadata: %w", err)
	}
	metadata := make(map[string]string, len(safe))
	for name, value := range safe {
		name, err := DecodeText(name)
		if err != nil {
			return nil, err
		}
		if metadata[name], err = DecodeText(value); err != nil {
			return nil, err
		}
	}
	return metadata, nil
}

// Cut shortens s to at most limit bytes, at the beginning of a character.
func Cut(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit]
}

// EncodeHeaders writes the headers of an outbox message for a jsonb.
func EncodeHeaders(headers map[string]string) string {
	if len(headers) == 0 {
		return "{}"
	}
	if _, is := headers[""]; is { // see Sealed
		return sealedMark
	}
	return EncodeObject(headers)
}

// PayloadOf returns a message's payload, which is never NULL.
func PayloadOf(m store.Message) []byte {
	if m.Payload == nil {
		return []byte{}
	}
	return m.Payload
}
