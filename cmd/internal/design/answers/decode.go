package answers

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"unicode/utf16"
	"unicode/utf8"
)

// largest is how many bytes a file may have: a thousand actions have a third of it.
const largest = 1 << 20

// hidden are spaces that look like others at the beginning of a line. Web pages have them.
var hidden = regexp.MustCompile("(?m)^[ \u00a0\u2007\u2009\u202f\u3000]*[\u00a0\u2007\u2009\u202f\u3000]")

// joined is a colon with a space after it that is none for YAML.
var joined = regexp.MustCompile("(?m)^([^:#]+:)[\u00a0\u2007\u2009\u202f\u3000]")

// blank matches lines of only spaces and tabs.
var blank = regexp.MustCompile(`(?m)^[ \t]+$`)

// ends are line ends of Windows and of old Macs.
var ends = regexp.MustCompile(`\r\n?`)

// decode gives a file as UTF-8 without a byte order mark and with plain line ends, however an editor has saved it.
func decode(name string, content []byte) ([]byte, error) {
	if len(content) > largest {
		return nil, Mistake{name, 1, 1, fmt.Sprintf("the file has %d KB, and %d KB are read at most", len(content)>>10, largest>>10)}
	}
	content = ends.ReplaceAll(bytes.TrimPrefix(utf8Of(content), []byte("\ufeff")), []byte("\n"))
	for i, line := range bytes.Split(content, []byte("\n")) {
		column := 1
		for rest := line; len(rest) > 0; column++ {
			letter, size := utf8.DecodeRune(rest)
			if letter == utf8.RuneError && size == 1 {
				return nil, Mistake{name, i + 1, column, "this letter is not in UTF-8: save the file with that encoding"}
			}
			if letter < ' ' && letter != '\t' || letter == 0x7f {
				return nil, Mistake{name, i + 1, column, "there is a control character: is this a text file?"}
			}
			rest = rest[size:]
		}
	}
	content = joined.ReplaceAll(content, []byte("$1 "))
	content = blank.ReplaceAll(content, nil)
	return hidden.ReplaceAllFunc(content, func(indent []byte) []byte {
		return bytes.Repeat([]byte(" "), utf8.RuneCount(indent))
	}), nil
}

// utf8Of converts UTF-16, which Windows calls Unicode, to UTF-8. Without a byte order mark, it detects UTF-16 by the
// zero byte of the first character.
func utf8Of(content []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(content) < 2 || len(content)%2 != 0:
		return content
	case content[0] == 0xff && content[1] == 0xfe, content[0] != 0 && content[1] == 0:
		order = binary.LittleEndian
	case content[0] == 0xfe && content[1] == 0xff, content[0] == 0 && content[1] != 0:
		order = binary.BigEndian
	default:
		return content
	}
	letters := make([]uint16, len(content)/2)
	for i := range letters {
		letters[i] = order.Uint16(content[2*i:])
	}
	return []byte(string(utf16.Decode(letters)))
}
