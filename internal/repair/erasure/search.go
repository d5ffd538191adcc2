package erasure

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/base64"
	"encoding/hex"
	"io"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Limits of the search in one value. Beyond them it is [Unsearched].
const (
	// mostLayers is how many encodings may lie within each other, and mostEscapes how many escapings in each.
	mostLayers  = 8
	mostEscapes = 8
	// mostInflated is how many bytes may come out of compressed parts.
	mostInflated = 32 << 20
	// effortPerByte keeps the time linear. Base64 of binary data takes about 30.
	effortPerByte = 200
)

// Search looks for the person in a value and in all that it decodes to. Its time is linear in the size of both.
func (p *Person) Search(value []byte) Verdict {
	s := search{Person: p, effort: effortPerByte * (len(value) + 1024), inflatable: mostInflated}
	s.in(value, 0)
	return s.verdict
}

// search is the state of one [Person.Search].
type search struct {
	*Person
	verdict            Verdict
	effort, inflatable int // bytes that are left
}

func (s *search) note(verdict Verdict) { s.verdict = max(s.verdict, verdict) }

// spend reports whether to go on with so many bytes.
func (s *search) spend(size, layer int) bool {
	if size < s.shortest || s.verdict == Found {
		return false
	}
	if s.effort -= size; s.effort < 0 || layer > mostLayers {
		s.note(Unsearched)
		return false
	}
	return true
}

// in tries every decoding, since nothing says which was used. A wrong one yields noise.
func (s *search) in(value []byte, layer int) {
	if !s.spend(len(value), layer) {
		return
	}
	s.inCompressed(value, layer)
	s.inUTF16(value, layer)
	s.inHex(value, layer)
	text := s.inEscaped(value, layer)
	if text != nil {
		s.inBase64(text, layer)
	}
	if text != nil && isQuotedPrintable(text) {
		s.inText(unquote(text))
	}
}

// inText searches UTF-8, and Latin-1 as Windows extends it.
func (s *search) inText(text []byte) {
	s.note(s.literally(text))
	if s.verdict == Found || s.ascii || utf8.Valid(text) {
		return
	}
	decoded := make([]byte, 0, len(text))
	for _, b := range text {
		decoded = utf8.AppendRune(decoded, charmap.Windows1252.DecodeByte(b))
	}
	s.note(s.literally(decoded))
}

// inEscaped searches text before and after each unescaping. It returns the last form, or nil if the search is over.
func (s *search) inEscaped(text []byte, layer int) []byte {
	for range mostEscapes {
		s.inText(text)
		plain, changed := unescape(text)
		if !changed {
			return text
		}
		if text = plain; !s.spend(len(text), layer) {
			return nil
		}
	}
	s.inText(text)
	if _, more := unescape(text); more {
		s.note(Unsearched)
	}
	return text
}

// inUTF16 tries both byte orders at both alignments.
func (s *search) inUTF16(value []byte, layer int) {
	if !s.mayBeUTF16(value) {
		return
	}
	padded := slices.Concat([]byte{0}, value, []byte{0}) // a wrong guess must not cut a neighbour off
	for guess := range 4 {
		low, text := guess&1, make([]byte, 0, len(value))
		var last rune
		for pair := padded[guess>>1:]; len(pair) >= 2; pair = pair[2:] {
			r := rune(pair[low]) | rune(pair[1-low])<<8
			switch {
			case r == 0:
				text = append(text, ' ')
			case !utf16.IsSurrogate(r):
				text = utf8.AppendRune(text, r)
			case utf16.IsSurrogate(last) && r >= 0xdc00:
				text = utf8.AppendRune(text, utf16.DecodeRune(last, r))
			}
			last = r
		}
		if !s.spend(len(text), layer) {
			continue
		}
		if plain := s.inEscaped(text, layer); plain != nil {
			s.inBase64(plain, layer)
		}
	}
}

// mayBeUTF16 looks for the zero of a character of ASCII, unless an identifier has none.
func (s *search) mayBeUTF16(value []byte) bool {
	switch {
	case s.wide:
		return true
	case !s.ascii:
		return bytes.IndexByte(value, 0) >= 0
	}
	for at := 2; at < len(value); at++ {
		if value[at] == 0 && value[at-2] == 0 && value[at-1] != 0 {
			return true
		}
	}
	return false
}

// inBase64 decodes each run of either alphabet from each of its first four characters.
func (s *search) inBase64(text []byte, layer int) {
	const shortestLine = 60 // MIME, PEM and Ruby break lines at 76, 64 and 60 characters
	var run []byte
	line := 0
	for at := 0; at <= len(text); at++ {
		b := byte(0)
		if at < len(text) {
			b = text[at]
		}
		switch {
		case isDigit(b) || 'a' <= lower(b) && lower(b) <= 'z' || b == '+' || b == '/':
			run, line = append(run, b), line+1
		case b == '-':
			run, line = append(run, '+'), line+1
		case b == '_':
			run, line = append(run, '/'), line+1
		case b == '\r' && line >= shortestLine:
		case b == '\n' && line >= shortestLine:
			line = 0
		default:
			s.inRun(run, layer)
			run, line = run[:0], 0
		}
	}
}

func (s *search) inRun(run []byte, layer int) {
	var decoded []byte
	for skip := 0; skip < 4 && (len(run)-skip)*3/4 >= s.shortest; skip++ {
		part := run[skip:]
		if len(part)%4 == 1 {
			part = part[:len(part)-1]
		}
		decoded, _ = base64.RawStdEncoding.AppendDecode(decoded[:0], part) // all of it is in the alphabet
		s.in(decoded, layer+1)
	}
}

// inHex decodes each run of hexadecimal digits from each of its first two.
func (s *search) inHex(text []byte, layer int) {
	for from, to := 0, 0; from < len(text); from = to + 1 {
		for to = from; to < len(text) && isHex(text[to]); {
			to++
		}
		for skip := from; skip < from+2 && (to-skip)/2 >= s.shortest; skip++ {
			decoded, _ := hex.AppendDecode(nil, text[skip:to]) // an odd digit is left out
			s.in(decoded, layer+1)
		}
	}
}

// closedFormats begin compressed data that is not searched: zstd, framed Snappy (two kinds), LZ4, xz, bzip2, zip.
var closedFormats = []string{"\x28\xb5\x2f\xfd", "\xff\x06\x00\x00sNaPpY", "\x82SNAPPY\x00", "\x04\x22\x4d\x18", "\xfd7zXZ\x00", "BZh91AY&SY", "PK\x03\x04"}

// inCompressed finds gzip anywhere in value, and zlib at its beginning.
func (s *search) inCompressed(value []byte, layer int) {
	if slices.ContainsFunc(closedFormats, func(magic string) bool { return bytes.HasPrefix(value, []byte(magic)) }) {
		s.note(Unsearched)
	}
	if len(value) > 2 && value[0] == 0x78 && (0x7800|int(value[1]))%31 == 0 {
		if inflating, err := zlib.NewReader(bytes.NewReader(value)); err == nil {
			s.inInflated(inflating, layer)
		}
	}
	for rest := value; ; rest = rest[1:] {
		at := bytes.Index(rest, []byte("\x1f\x8b\x08"))
		if at < 0 {
			return
		}
		rest = rest[at:]
		source := bytes.NewReader(rest)
		if inflating, err := gzip.NewReader(source); err == nil {
			inflating.Multistream(false)
			s.inInflated(inflating, layer)
		}
		const setUp = 1024 // of a decompressor
		if !s.spend(len(rest)-source.Len()+setUp, layer) {
			return
		}
	}
}

// inInflated also searches what comes out of a stream that is cut or damaged.
func (s *search) inInflated(from io.Reader, layer int) {
	var inflated bytes.Buffer
	_, err := io.CopyN(&inflated, from, int64(s.inflatable)+1)
	if err == nil {
		s.note(Unsearched)
	}
	s.inflatable = max(0, s.inflatable-inflated.Len())
	s.effort += effortPerByte * inflated.Len()
	s.in(inflated.Bytes(), layer+1)
}
