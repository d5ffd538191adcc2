package jsontree

import (
	"bytes"
	"encoding/json"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Text returns a string as encoding/json reads it, with U+FFFD for what is not valid Unicode. It is empty for anything
// else.
func (n Node) Text() string {
	if !n.IsString() {
		return ""
	}
	if exact := n.ExactText(); utf8.Valid(exact) && (len(exact)+2 == len(n.Raw()) || utf8.Valid(n.Raw())) {
		return string(exact)
	}
	var replaced string
	_ = json.Unmarshal(n.Raw(), &replaced) // it is a valid string
	return replaced
}

// ExactText unescapes a node that is a string. Unpaired surrogates are encoded as if UTF-8 allowed them. The result
// may be a part of the document.
func (n Node) ExactText() []byte {
	written := n.Raw()
	if written = written[1 : len(written)-1]; bytes.IndexByte(written, '\\') < 0 {
		return written
	}
	text := make([]byte, 0, len(written))
	for {
		escape := bytes.IndexByte(written, '\\')
		if escape < 0 {
			return append(text, written...)
		}
		text, written = unescape(append(text, written[:escape]...), written[escape:])
	}
}

var unescaped = [...]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// unescape moves the character of a leading escape from written to text.
func unescape(text, written []byte) (longer, rest []byte) {
	if written[1] != 'u' {
		return append(text, unescaped[written[1]]), written[2:]
	}
	unit := codeUnit(written)
	if written = written[6:]; !utf16.IsSurrogate(unit) {
		return utf8.AppendRune(text, unit), written
	}
	if pair := utf16.DecodeRune(unit, codeUnit(written)); pair != utf8.RuneError {
		return utf8.AppendRune(text, pair), written[6:]
	}
	return append(text, 0xe0|byte(unit>>12&0x0f), 0x80|byte(unit>>6&0x3f), 0x80|byte(unit&0x3f)), written
}

// codeUnit returns the value of a leading \uXXXX escape, or 0.
func codeUnit(written []byte) rune {
	if len(written) < 6 || written[0] != '\\' || written[1] != 'u' {
		return 0
	}
	unit, _ := strconv.ParseUint(string(written[2:6]), 16, 16)
	return rune(unit)
}

// AppendString appends text as json.Marshal writes it.
func AppendString(into []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			written, _ := json.Marshal(text) // a string always encodes
			return append(into, written...)
		}
	}
	return append(append(append(into, '"'), text...), '"')
}
