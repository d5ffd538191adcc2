package dedup

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Schema lists the fields that define an intent: if one differs, it is another intent. Leave out fields that vary
// between retries, such as times, request ids and headers.
//
// The first version of the digest, fp1, is SHA-256 over the version, the action, and each
// field in the order of names: name, kind, and the value after its length.
type Schema struct {
	// Action separates the digests of different operations. Required.
	Action string
	// Fields are the fields. Required, at least one, with different names.
	Fields []Field
	// Pepper, if set, makes the digest an HMAC, so that a reader of the table cannot test guesses. Use at least 16
	// bytes from a secret store. After a change, no stored fingerprint matches.
	Pepper []byte
}

// Field is one field of a [Schema].
type Field struct {
	// Name is the field's name, and its dotted path when values come from JSON. Required.
	Name string
	// Default is the value of a field that is absent. Unset: absent stays absent.
	Default Value
	// NullAsAbsent treats null as absent.
	NullAsAbsent bool
	// Trim removes white space around a string.
	Trim bool
	// NFC brings a string into Unicode's composed form, so that ü is ü however it is typed.
	NFC bool
	// UpperCase upper-cases a string of ASCII letters, such as a currency's code.
	UpperCase bool
	// Decimal reads a number or numeric string as an amount with exactly Scale decimal places. Further digits are an
	// error, unless they are zeros.
	Decimal bool
	// Scale is used with Decimal, from 0 to 18.
	Scale int
	// Set treats a list as a set, ignoring order and repetition.
	Set bool
}

// Validate reports every fault of the schema by the field's name.
func (s Schema) Validate() error {
	var wrong []error
	if s.Action == "" {
		wrong = append(wrong, errors.New(`schema: Action: is empty; it says what the fields are of, as "place order"`))
	} else if fault, ok := errors.AsType[*KeyError](checkName("Action", s.Action, MaxScopeBytes)); ok {
		wrong = append(wrong, fmt.Errorf("schema: Action: %s", fault.Fault))
	}
	if len(s.Fields) == 0 {
		wrong = append(wrong, errors.New("schema: Fields: missing"))
	}
	if len(s.Pepper) > 0 && len(s.Pepper) < 16 {
		wrong = append(wrong, fmt.Errorf("schema: Pepper: %d bytes, fewer than 16", len(s.Pepper)))
	}
	seen := make(map[string]bool)
	for i, field := range s.Fields {
		switch {
		case field.Name == "":
			wrong = append(wrong, fmt.Errorf("schema: Fields[%d].Name: missing", i))
		case seen[field.Name]:
			wrong = append(wrong, fmt.Errorf("schema: Fields[%d].Name: named before", i))
		case field.Scale < 0 || field.Scale > 18:
			wrong = append(wrong, fmt.Errorf("schema: Fields[%d].Scale: %d is not from 0 to 18", i, field.Scale))
		}
		seen[field.Name] = true
	}
	return errors.Join(wrong...)
}

// FromJSON digests the fields of a JSON document of any size; see [ParseJSONFields] for what it refuses.
func (s Schema) FromJSON(document []byte) (Fingerprint, error) {
	paths := make([]string, len(s.Fields))
	for i, field := range s.Fields {
		paths[i] = field.Name
	}
	value, err := ParseJSONFields(document, paths...)
	if err != nil {
		return Fingerprint{}, err
	}
	values := make(map[string]Value, len(s.Fields))
	for _, field := range s.Fields {
		values[field.Name] = value.Lookup(field.Name)
	}
	return s.Fingerprint(values)
}

// Fingerprint digests the named values. A field missing from values is absent; a name that is not in the schema is an
// error.
func (s Schema) Fingerprint(values map[string]Value) (Fingerprint, error) {
	if err := s.Validate(); err != nil {
		return Fingerprint{}, err
	}
	into, _ := encoders.Get().(*encoder)
	defer encoders.Put(into)
	if into.sum.Reset(); len(s.Pepper) > 0 {
		into = &encoder{sum: hmac.New(sha256.New, s.Pepper), buffer: into.buffer}
	}
	into.buffer = into.buffer[:0]
	into.part("oncebox fp1")
	into.part(s.Action)
	var room [8]int
	order, found := room[:0], 0
	for i := range s.Fields {
		order = append(order, i)
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(s.Fields[a].Name, s.Fields[b].Name) })
	for _, i := range order {
		field := &s.Fields[i]
		given, has := values[field.Name]
		if has {
			found++
		}
		value, err := field.normalize(given)
		if err != nil {
			return Fingerprint{}, fmt.Errorf("fingerprint: field %q: %w", field.Name, err)
		}
		if value.invalid() {
			return Fingerprint{}, fmt.Errorf("fingerprint: field %q: string is not valid UTF-8", field.Name)
		}
		into.part(field.Name)
		into.sized(value)
	}
	if found < len(values) {
		return Fingerprint{}, fmt.Errorf("fingerprint: value %q is no field of the schema", s.stranger(values))
	}
	into.flush()
	return Fingerprint{version: fp1, sum: [sha256.Size]byte(into.sum.Sum(into.buffer))}, nil
}

// stranger returns a name of values that no field has.
func (s Schema) stranger(values map[string]Value) string {
	for name := range values {
		if !slices.ContainsFunc(s.Fields, func(field Field) bool { return field.Name == name }) {
			return name
		}
	}
	return ""
}

// normalize applies the field's options.
func (f Field) normalize(v Value) (Value, error) {
	if f.NullAsAbsent && v.kind == nullKind {
		v = Value{}
	}
	if v.kind == absentKind {
		v = f.Default
	}
	if v.kind == stringKind {
		if f.Trim {
			v.text = strings.TrimSpace(v.text)
		}
		if f.NFC {
			v.text = norm.NFC.String(v.text)
		}
		if f.UpperCase && utf8.ValidString(v.text) { // ToUpper would make different invalid bytes equal
			v.text = strings.ToUpper(v.text)
		}
	}
	if f.Set && v.kind == listKind {
		v = Set(v.within().items...)
	}
	if f.Decimal && v.kind != absentKind && v.kind != nullKind {
		return v.toScale(f.Scale)
	}
	return v, nil
}

// toScale reads v as an amount with exactly scale digits behind the point.
func (v Value) toScale(scale int) (Value, error) {
	switch v.kind {
	case stringKind, intKind, decimalKind:
	default:
		return Value{}, fmt.Errorf("is of kind %s, not an amount", v.kind)
	}
	digits, has, err := parseNumber(v.written())
	if err != nil {
		return Value{}, err
	}
	if has > scale {
		return Value{}, fmt.Errorf("has %d digits behind the point, more than %d", has, scale)
	}
	if digits != "0" {
		digits += strings.Repeat("0", scale-has)
	}
	return Value{kind: decimalKind, text: placePoint(digits, scale)}, nil
}
