package saga

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// errData says that data can't be read or written. No retry can help, but another version of the
// program can.
var errData = errors.New("data of the saga")

// edit lets f change data, which may grow to maxBytes. Untouched values keep their stored form, even if T has no field
// for them or would round them, like a 64-bit number in a field of type any.
func edit[T any](data []byte, maxBytes int, f func(typed *T) error) ([]byte, error) {
	var typed T
	if err := decode(data, &typed); err != nil {
		return nil, err
	}
	before, incomplete := json.Marshal(typed) // a field may have to be set by this step
	if err := f(&typed); err != nil {
		return nil, err
	}
	after, err := encode(typed, maxBytes)
	if err != nil || incomplete != nil {
		return after, err
	}
	return fit(merge(data, before, after), maxBytes)
}

// Errors from package json may contain values, so only their types are reported.

func decode(data []byte, into any) error {
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%w: can't be decoded into %T: %T", errData, into, err)
	}
	return nil
}

// encode refuses data that would not come back as it is.
func encode[T any](typed T, maxBytes int) ([]byte, error) {
	data, err := json.Marshal(typed)
	if err != nil {
		return nil, fmt.Errorf("%w: %T can't be encoded: %T", errData, typed, err)
	}
	if err := jsontree.CheckRoundTrip(typed, data); err != nil {
		return nil, fmt.Errorf("%w: %w", errData, err)
	}
	return fit(data, maxBytes)
}

// fit returns an error if data can't be stored.
func fit(data []byte, maxBytes int) ([]byte, error) {
	switch {
	case !utf8.Valid(data):
		return nil, fmt.Errorf("%w: they are no UTF-8 in JSON", errData)
	case len(data) > maxBytes:
		return nil, fmt.Errorf("%w: %d bytes in JSON, more than %d: raise Definition.MaxDataBytes", errData, len(data), maxBytes)
	}
	return data, nil
}

// digestOf returns the default fingerprint of a start. It leaves out the members that are zero, so that a new field changes nothing.
//
// Invariant: instances store the result, so its form never changes.
func digestOf(data []byte) (dedup.Fingerprint, error) {
	var document any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&document); err != nil {
		return dedup.Fingerprint{}, fmt.Errorf("%w: %T", errData, err)
	}
	pruneZeros(document)
	sorted, _ := json.Marshal(document) // it was decoded
	sum := sha256.Sum256(sorted)
	return dedup.Schema{Action: "oncebox saga data", Fields: []dedup.Field{{Name: "sha256"}}}.Fingerprint(map[string]dedup.Value{"sha256": dedup.Bytes(sum[:])})
}

// pruneZeros deletes the members of objects that are zero, and reports whether the value is zero itself.
func pruneZeros(value any) (isZero bool) {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, member any) bool { return pruneZeros(member) })
		return len(value) == 0
	case []any:
		for _, element := range value {
			pruneZeros(element)
		}
		return len(value) == 0
	}
	return slices.Contains([]any{nil, false, "", json.Number("0"), "0001-01-01T00:00:00Z"}, value)
}
