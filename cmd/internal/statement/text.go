package statement

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"
)

const byteOrderMark = "\ufeff"

var errLongRow = fmt.Errorf("a row has more than %d MiB, or a quote is never closed: take the file as it was downloaded", MaxRowBytes>>20)

// text is a file in UTF-8 or a code page, whose lines end in a newline alone.
type text struct {
	in     *bufio.Reader
	source *source
	number int // of the line that was read last
	// recoded means that a line was not in UTF-8.
	recoded bool
}

// newText detects UTF-16 by its byte order mark, or by zero bytes in the first characters.
func newText(from io.Reader) *text {
	raw := bufio.NewReaderSize(from, 64<<10)
	src := &source{in: raw}
	begin, err := raw.Peek(4)
	if !errors.Is(err, io.EOF) {
		src.err = err
	}
	switch {
	case bytes.HasPrefix(begin, []byte(byteOrderMark)):
		_, _ = raw.Discard(len(byteOrderMark))
	case len(begin) < 4:
	case begin[0] == 0xff && begin[1] == 0xfe, begin[1] == 0 && begin[3] == 0:
		src.in = utf.UTF16(utf.LittleEndian, utf.UseBOM).NewDecoder().Reader(raw)
	case begin[0] == 0xfe && begin[1] == 0xff, begin[0] == 0 && begin[2] == 0:
		src.in = utf.UTF16(utf.BigEndian, utf.UseBOM).NewDecoder().Reader(raw)
	}
	return &text{in: bufio.NewReader(src), source: src}
}

// beginRow resets the [MaxRowBytes] budget.
func (t *text) beginRow() { t.source.spent = 0 }

// line returns the next line in UTF-8, without its end, or io.EOF. What is not UTF-8 is Windows-1252.
func (t *text) line() (string, error) {
	line, err := t.in.ReadString('\n')
	if err != nil && (line == "" || !errors.Is(err, io.EOF)) {
		return "", err
	}
	t.number++
	line = strings.TrimPrefix(strings.TrimRight(line, "\n\x1a"), byteOrderMark) // also where files were joined
	if !utf8.ValidString(line) {
		t.recoded = true
		return charmap.Windows1252.NewDecoder().String(line)
	}
	return line, nil
}

// source converts carriage returns to newlines and limits row size. It keeps its error, which parsers may hide.
type source struct {
	in       io.Reader
	spent    int
	returned bool // the last byte was a carriage return
	err      error
}

func (s *source) Read(into []byte) (n int, err error) {
	if s.spent > MaxRowBytes {
		s.err = errLongRow
	}
	for err = s.err; n == 0 && err == nil; {
		var read int
		read, err = s.in.Read(into[:min(len(into), 4096)])
		for _, one := range into[:read] {
			follows := one == '\n' && s.returned
			if s.returned = one == '\r'; s.returned {
				one = '\n'
			}
			if !follows {
				into[n] = one
				n++
			}
		}
	}
	if s.spent += n; !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// tidy is a value without the spaces around it, invisible characters, and wide forms of letters.
func tidy(value string) string {
	if strings.ContainsFunc(value, func(r rune) bool { return r >= utf8.RuneSelf }) {
		value = strings.Map(func(r rune) rune {
			if unicode.Is(unicode.Cf, r) {
				return -1
			}
			return r
		}, norm.NFKC.String(value))
	}
	return strings.TrimSpace(value)
}

// fold normalises a name or status: "Sent for settle" becomes sentforsettle.
func fold(word string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, tidy(word))
}
