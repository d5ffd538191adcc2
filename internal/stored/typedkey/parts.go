package typedkey

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/oncebox/oncebox/dedup"
)

// varying are words in a field's name that suggest something that differs between two
// tries of one intent, with the reason.
var varying = map[string]string{
	"time": "is a time", "timestamp": "is a time", "ts": "is a time", "now": "is a time", "date": "is a time",
	"datetime": "is a time", "clock": "is a time",
	"nonce": "changes with each try", "random": "changes with each try", "salt": "changes with each try",
	"attempt": "counts tries", "attempts": "counts tries", "retry": "counts tries", "retries": "counts tries",
	"redelivered": "describes the delivery, not the intent", "delivered": "describes the delivery, not the intent",
	"delivery": "describes the delivery, not the intent", "death": "describes the delivery, not the intent",
	"trace": "differs for each request", "traceparent": "differs for each request", "span": "differs for each request",
}

// harmless are names that hold such a word and still name an intent.
var harmless = map[string]bool{
	"delivery_id": true, "delivery_note_id": true, "delivery_order_id": true, "value_date": true, "booking_date": true,
	"due_date": true, "business_date": true, "accounting_date": true,
}

// VetName refuses the name of a key part that varies between retries: times, retry counters, nonces and delivery
// metadata. It accepts known business dates, such as value_date, and names that could be one, such as sent_at. The
// error names the offending word.
func VetName(name string) error {
	words := nameWords(name)
	if harmless[strings.Join(words, "_")] {
		return nil
	}
	for _, word := range words {
		if reason, found := varying[word]; found {
			return fmt.Errorf("%q in a key part's name: it %s, and a key must be the same on every try", word, reason)
		}
	}
	return nil
}

// nameWords splits at dots, dashes, underscores, spaces and changes to upper case.
func nameWords(name string) []string {
	var split strings.Builder
	before := ' '
	for _, r := range name {
		if unicode.IsUpper(r) && unicode.IsLower(before) {
			split.WriteRune(' ')
		}
		if strings.ContainsRune(".-_/[]:", r) {
			r = ' '
		}
		split.WriteRune(unicode.ToLower(r))
		before = r
	}
	return strings.Fields(split.String())
}

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
)

// VetType refuses Go types that can't be a business key: times, durations, fractions,
// pointers, anything without a fixed text, and structs with such fields or with fields
// whose names [VetName] refuses. Integers, strings, booleans, arrays of bytes (such as a
// UUID) and structs of them pass.
func VetType(t reflect.Type) error {
	switch t {
	case nil:
		return fmt.Errorf("no type")
	case timeType, durationType:
		return fmt.Errorf("type %v: a key must not vary with time", t)
	}
	switch t.Kind() {
	case reflect.String, reflect.Bool, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return nil
	case reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return nil
		}
	case reflect.Struct:
		return vetFields(t)
	}
	return fmt.Errorf("type %v: has no exact text that is the same everywhere", t)
}

func vetFields(t reflect.Type) error {
	if t.NumField() == 0 {
		return fmt.Errorf("type %v: has no fields", t)
	}
	for i := range t.NumField() {
		field := t.Field(i)
		if !field.IsExported() {
			return fmt.Errorf("field %s of %v: is not exported", field.Name, t)
		}
		if err := VetName(field.Name); err != nil {
			return fmt.Errorf("field %s of %v: %w", field.Name, t, err)
		}
		if err := VetType(field.Type); err != nil {
			return fmt.Errorf("field %s of %v: %w", field.Name, t, err)
		}
	}
	return nil
}

// Texts returns value as text, or its fields in order if it is a struct. Its type must pass [VetType].
func Texts(value any) []string { return texts(reflect.ValueOf(value)) }

func texts(v reflect.Value) []string {
	switch v.Kind() {
	case reflect.Struct:
		var parts []string
		for i := range v.NumField() {
			parts = append(parts, dedup.JoinParts(texts(v.Field(i))...))
		}
		return parts
	case reflect.Array:
		bytes := make([]byte, v.Len())
		for i := range bytes {
			bytes[i] = byte(v.Index(i).Uint())
		}
		return []string{hex.EncodeToString(bytes)}
	case reflect.String:
		return []string{v.String()}
	case reflect.Bool:
		return []string{strconv.FormatBool(v.Bool())}
	}
	if v.CanInt() {
		return []string{strconv.FormatInt(v.Int(), 10)}
	}
	return []string{strconv.FormatUint(v.Uint(), 10)}
}
