package cli

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/text/jsontree"
	"github.com/oncebox/oncebox/internal/text/visible"
)

// JSON encodes a value in one line that is safe for a terminal. A text that is not UTF-8 has its faulty bytes written
// as in \xff. If it is the value of a member, another member with the suffix _base64 has it exactly.
func JSON(value any) ([]byte, error) {
	written, err := encode(value)
	// Package json replaces invalid UTF-8 with U+FFFD. A MarshalJSON may have escaped it.
	if err == nil && (bytes.Contains(written, []byte(`\ufffd`)) || bytes.ContainsRune(written, utf8.RuneError)) {
		written, err = encodeBytes(value)
	}
	if err != nil {
		return nil, err
	}
	safe := make([]byte, 0, len(written))
	for _, r := range string(written) {
		if !visible.Hides(r) {
			safe = utf8.AppendRune(safe, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			safe = fmt.Appendf(safe, `\u%04x`, unit)
		}
	}
	return safe, nil
}

func encode(value any) ([]byte, error) {
	var written bytes.Buffer
	encoder := json.NewEncoder(&written)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(written.Bytes(), []byte("\n")), err
}

// encodeBytes encodes a value that has texts which are not UTF-8. They pass package json in Base64, behind a mark.
func encodeBytes(value any) ([]byte, error) {
	m := mark(rand.Text())
	marked := reflect.New(reflect.TypeOf(value)).Elem()
	marked.Set(reflect.ValueOf(value))
	m.put(marked)
	written, err := encode(marked.Interface())
	if err != nil {
		return nil, err
	}
	root, err := jsontree.Parse(written)
	if err != nil {
		return nil, err
	}
	return m.appendValue(nil, root), nil
}

// mark is a random prefix that no other text has.
type mark string

// put replaces the invalid texts in v. What v refers to is copied, and not changed.
func (m mark) put(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct: // the fields of an embedded one can be set even if it can't
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() || field.Anonymous {
				m.put(v.Field(i))
			}
		}
	case !v.CanSet() || v.IsZero():
	case kind == reflect.String && !utf8.ValidString(v.String()):
		v.SetString(string(m) + base64.StdEncoding.EncodeToString([]byte(v.String())))
	case kind == reflect.Pointer:
		v.Set(m.copyOf(v.Elem()).Addr())
	case kind == reflect.Interface:
		v.Set(m.copyOf(v.Elem()))
	case kind == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			m.put(v.Index(i))
		}
	case kind == reflect.Map:
		made := reflect.MakeMapWithSize(v.Type(), v.Len())
		for name, value := range v.Seq2() {
			made.SetMapIndex(m.copyOf(name), m.copyOf(value))
		}
		v.Set(made)
	}
}

func (m mark) copyOf(v reflect.Value) reflect.Value {
	made := reflect.New(v.Type()).Elem()
	made.Set(v)
	m.put(made)
	return made
}

// appendValue writes a value with its marked texts resolved.
func (m mark) appendValue(into []byte, node jsontree.Node) []byte {
	switch {
	case node.IsList():
		into = append(into, '[')
		for item := range node.Items() {
			into = append(m.appendValue(into, item), ',')
		}
		return append(bytes.TrimSuffix(into, []byte(",")), ']')
	case node.IsObject():
		return m.appendObject(into, node)
	}
	if encoded, is := strings.CutPrefix(node.Text(), string(m)); is {
		exact, _ := base64.StdEncoding.DecodeString(encoded) // put has encoded it
		return jsontree.AppendString(into, visible.Text(string(exact)))
	}
	return append(into, node.Raw()...)
}

func (m mark) appendObject(into []byte, object jsontree.Node) []byte {
	into = append(into, '{')
	taken := object.ByName()
	for name, value := range object.Members() {
		written := m.appendValue(nil, name)
		into = append(m.appendValue(append(append(into, written...), ':'), value), ',')
		if encoded, is := strings.CutPrefix(value.Text(), string(m)); is {
			suffix := "_base64"
			for taken[name.Text()+suffix].Exists() {
				suffix += "_base64"
			}
			into = fmt.Appendf(into, `%s%s":"%s",`, written[:len(written)-1], suffix, encoded)
		}
	}
	return append(bytes.TrimSuffix(into, []byte(",")), '}')
}
