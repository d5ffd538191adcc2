package erasure

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"
)

// Verdict is what a search has found. A greater one overrules a lesser.
type Verdict int

const (
	// Absent means that no identifier is there.
	Absent Verdict = iota
	// Near means that an identifier is there only as part of a longer one, as customer-4711 in customer-47112.
	Near
	// Unsearched means that a part could not be decoded, and no identifier is in the rest.
	Unsearched
	// Found means that an identifier is there.
	Found
)

// Limits of identifiers. A shorter one would be found in any binary data by chance.
const (
	leastRunes     = 4
	MaxBytes       = 1024
	MaxIdentifiers = 100
)

// Person finds the identifiers of one person. It is safe for concurrent use.
type Person struct {
	spellings [][]byte // folded
	shortest  int      // in characters
	ascii     bool     // all spellings are
	wide      bool     // some spelling has no character of ASCII
}

// NewPerson takes 1 to 100 identifiers of 4 characters to 1,024 bytes, in UTF-8. Its errors repeat none of them.
func NewPerson(identifiers []string) (*Person, error) {
	if len(identifiers) < 1 || len(identifiers) > MaxIdentifiers {
		return nil, fmt.Errorf("takes 1 to %d identifiers, not %d", MaxIdentifiers, len(identifiers))
	}
	p := &Person{shortest: MaxBytes, ascii: true}
	for i, one := range identifiers {
		one = norm.NFC.String(strings.TrimSpace(one))
		runes := utf8.RuneCountInString(one)
		switch {
		case !utf8.ValidString(one):
			return nil, fmt.Errorf("identifier %d is not in UTF-8", i+1)
		case strings.ContainsFunc(one, isHidden):
			return nil, fmt.Errorf("identifier %d has a control or invisible character, as if pasted or saved in UTF-16: type it, or save it as UTF-8", i+1)
		case len(one) > MaxBytes:
			return nil, fmt.Errorf("identifier %d has more than %d bytes", i+1, MaxBytes)
		case runes < leastRunes && len(one) < 2*3, !strings.ContainsFunc(one, isAlphanumeric): // two ideographs are a name
			return nil, fmt.Errorf("identifier %d would be found in other people's data: it needs %d characters, with a letter or a digit", i+1, leastRunes)
		}
		p.shortest = min(p.shortest, runes)
		p.ascii = p.ascii && runes == len(one)
		p.wide = p.wide || !strings.ContainsFunc(one, func(r rune) bool { return r < utf8.RuneSelf })
		p.add(one)
	}
	return p, nil
}

// add also knows ß as SS, both normal forms, and a space as a form or the header of a mail writes it.
func (p *Person) add(identifier string) {
	for _, cased := range []string{identifier, cases.Upper(language.Und).String(identifier)} {
		for _, normal := range []string{norm.NFC.String(cased), norm.NFD.String(cased)} {
			for _, spelling := range []string{normal, strings.ReplaceAll(normal, " ", "+"), strings.ReplaceAll(normal, " ", "_")} {
				folded := fold([]byte(spelling))
				if !slices.ContainsFunc(p.spellings, func(known []byte) bool { return bytes.Equal(known, folded) }) {
					p.spellings = append(p.spellings, folded)
				}
			}
		}
	}
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// fold returns text in lower case. Bytes that are not UTF-8 stay.
func fold(text []byte) []byte {
	folded := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if size == 1 {
			folded = append(folded, lower(text[0]))
		} else {
			folded = utf8.AppendRune(folded, unicode.ToLower(unicode.ToUpper(r)))
		}
		text = text[size:]
	}
	return folded
}

// foldASCII moves no byte, so that lengths in binary formats still fit.
func foldASCII(text []byte) []byte {
	folded := make([]byte, len(text))
	for i, b := range text {
		folded[i] = lower(b)
	}
	return folded
}

func lower(b byte) byte {
	if 'A' <= b && b <= 'Z' {
		return b + 'a' - 'A'
	}
	return b
}

// literally searches text without decoding it.
func (p *Person) literally(text []byte) Verdict {
	verdict := p.inFolded(text, foldASCII(text))
	if verdict == Found || p.ascii {
		return verdict
	}
	folded := fold(text)
	return max(verdict, p.inFolded(folded, folded))
}

// inFolded takes the same text twice, at the same offsets.
func (p *Person) inFolded(text, folded []byte) (verdict Verdict) {
	binary := false
	for _, spelling := range p.spellings {
		for from := 0; ; from++ {
			at := bytes.Index(folded[from:], spelling)
			if at < 0 {
				break
			}
			if from += at; verdict == Absent {
				verdict, binary = Near, isBinary(text)
			}
			if standsAlone(text, from, from+len(spelling), binary) {
				return Found
			}
		}
	}
	return verdict
}

// Redacted stands for what was erased from a text.
const Redacted = "[erased]"

// Redact replaces the parts of text between separators that have an identifier, even as a near match.
func (p *Person) Redact(text, separator string) string {
	parts := strings.Split(text, separator)
	for i, part := range parts {
		if p.Search([]byte(part)) != Absent {
			parts[i] = Redacted
		}
	}
	if rest := strings.Join(parts, separator); p.Search([]byte(rest)) == Absent {
		return rest
	}
	return Redacted
}

// isHidden excepts the joiners, which Persian names and emoji have.
func isHidden(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Cf) && r != '\u200c' && r != '\u200d'
}

// without returns an operator's words as the trail may keep them.
func (p *Person) without(words string) string {
	if words = p.Redact(words, " "); len(words) > 255 { // the replacement is longer than some identifiers
		return Redacted
	}
	return words
}
