package dedup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Limits of JSON input.
const (
	// MaxJSONBytes is the longest document that is read.
	MaxJSONBytes = 1 << 20
	// MaxJSONDepth is how deep objects and lists may be nested.
	MaxJSONDepth = 64
)

// ParseJSON parses one document with exact numbers. Unlike encoding/json and the canonical JSON of RFC 8785, whose
// numbers are doubles, it distinguishes integers beyond 2^53. It refuses duplicate members, invalid UTF-8 and
// trailing data. Unpaired surrogates, such as "\ud83d" in truncated text, are preserved: they are valid in a
// fingerprint, but not in a key. Errors never quote the document.
func ParseJSON(document []byte) (Value, error) { return ParseJSONUpTo(document, MaxJSONBytes) }

// ParseJSONUpTo is [ParseJSON] for a document of up to maxBytes instead of [MaxJSONBytes]. The value can take 70 times
// as much memory as the document.
func ParseJSONUpTo(document []byte, maxBytes int) (Value, error) {
	if len(document) > maxBytes {
		return Value{}, fmt.Errorf("parse JSON: %d bytes, more than %d", len(document), maxBytes)
	}
	if !utf8.Valid(document) {
		return Value{}, errors.New("parse JSON: not valid UTF-8")
	}
	parser := jsonParser{json.NewDecoder(bytes.NewReader(document)), document}
	parser.UseNumber()
	value, err := parser.value(0)
	if err != nil {
		return Value{}, fmt.Errorf("parse JSON: %w", err)
	}
	if _, err := parser.Token(); !errors.Is(err, io.EOF) {
		return Value{}, errors.New("parse JSON: something follows the document")
	}
	return value, nil
}

type jsonParser struct {
	*json.Decoder
	document []byte
}

// next is the next token. Its text is exact.
func (p jsonParser) next() (json.Token, error) {
	before := p.InputOffset()
	token, err := p.Token()
	if text, is := token.(string); is && strings.ContainsRune(text, utf8.RuneError) {
		written := p.document[before:p.InputOffset()]
		return exactText(written[bytes.IndexByte(written, '"')+1 : len(written)-1]), err
	}
	return token, err
}

// exactText unescapes the contents of a valid JSON string. Unpaired surrogates, which encoding/json replaces with
// U+FFFD, are encoded as if UTF-8 allowed them.
func exactText(written []byte) string {
	var text []byte
	for len(written) > 0 {
		escape := bytes.IndexByte(written, '\\')
		if escape < 0 {
			escape = len(written)
		}
		text, written = append(text, written[:escape]...), written[escape:]
		if len(written) == 0 {
			break
		}
		if written[1] != 'u' {
			text, written = append(text, unescaped[written[1]]), written[2:]
			continue
		}
		unit := codeUnit(written)
		written = written[6:]
		switch pair := utf16.DecodeRune(unit, codeUnit(written)); {
		case pair != utf8.RuneError:
			text, written = utf8.AppendRune(text, pair), written[6:]
		case utf16.IsSurrogate(unit):
			text = append(text, 0xe0|byte(unit>>12), 0x80|byte(unit>>6)&0x3f, 0x80|byte(unit)&0x3f)
		default:
			text = utf8.AppendRune(text, unit)
		}
	}
	return string(text)
}

var unescaped = map[byte]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// codeUnit returns the value of a leading \uXXXX escape, or 0.
func codeUnit(written []byte) rune {
	if len(written) < 6 || written[0] != '\\' || written[1] != 'u' {
		return 0
	}
	unit, _ := strconv.ParseUint(string(written[2:6]), 16, 16)
	return rune(unit)
}

func (p jsonParser) value(depth int) (Value, error) {
	if depth > MaxJSONDepth {
		return Value{}, fmt.Errorf("nested deeper than %d", MaxJSONDepth)
	}
	token, err := p.next()
	if err != nil {
		// The decoder's own error quotes the input.
		return Value{}, fmt.Errorf("malformed at byte %d", p.InputOffset())
	}
	switch token := token.(type) {
	case nil:
		return NullValue(), nil
	case bool:
		return Bool(token), nil
	case string:
		return Value{kind: StringKind, text: token, halves: !utf8.ValidString(token)}, nil
	case json.Number:
		number, err := Number(token.String())
		if err != nil {
			return Value{}, fmt.Errorf("number at byte %d: %w", p.InputOffset(), err)
		}
		return number, nil
	case json.Delim:
		if token == '{' {
			return p.object(depth)
		}
		if token == '[' {
			return p.list(depth)
		}
	}
	return Value{}, fmt.Errorf("malformed at byte %d", p.InputOffset())
}

func (p jsonParser) object(depth int) (Value, error) {
	var members []member
	names := make(map[string]bool)
	for p.More() {
		token, err := p.next()
		name, isName := token.(string)
		if err != nil || !isName {
			return Value{}, fmt.Errorf("malformed at byte %d", p.InputOffset())
		}
		if names[name] {
			return Value{}, fmt.Errorf("duplicate member at byte %d", p.InputOffset())
		}
		value, err := p.value(depth + 1)
		if err != nil {
			return Value{}, err
		}
		members, names[name] = append(members, member{name, value}), true
	}
	return objectOf(members), p.closing()
}

func (p jsonParser) list(depth int) (Value, error) {
	var items []Value
	for p.More() {
		item, err := p.value(depth + 1)
		if err != nil {
			return Value{}, err
		}
		items = append(items, item)
	}
	return sequenceOf(ListKind, items), p.closing()
}

func (p jsonParser) closing() error {
	if _, err := p.next(); err != nil {
		return fmt.Errorf("malformed at byte %d", p.InputOffset())
	}
	return nil
}
