package mask

import (
	"encoding/json"
	"regexp"
	"strings"
	"unicode"
)

var (
	// inPattern is a quotation, which a pattern keeps only if it is a name, or a word. A dotted name is one word.
	inPattern = regexp.MustCompile(`"[^"]*"|\pL+(?:[._]\pL+)*`)
	// escapes are those of JSON. A surrogate pair is decoded only as a whole.
	escapes = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4}|\\[^u])+`)
	// memberName is that of a member in JSON.
	memberName = regexp.MustCompile(`"(?:[^"\\]|\\.)*"\s*:`)
	// ownPattern begins the patterns in which all words outside quotations are oncebox's own.
	ownPattern = regexp.MustCompile(`^(payload of # bytes |type ("[^"]*"|#)( or type "[^"]*")* has no handler|only an operator can decide: )`)
	// smallWords say nothing about a person, and an error makes no sense without them.
	smallWords = setOf(strings.Fields("a an and are as at be been but by for from has have if in is it its no nor not of on or so than that the this to was with without")...)
)

// Without masks each further word of a [Pattern] that is also in one of the texts of its message, such as a person's name that an
// error does not quote. The names of JSON members don't count. The cost grows linearly with the texts.
func Without(pattern string, texts ...string) string {
	inMessage, isOwn := make(map[string]bool), ownPattern.MatchString(pattern)
	for _, word := range inPattern.FindAllString(pattern, -1) {
		inMessage[word] = false
	}
	note := func(word string) {
		if _, has := inMessage[word]; has {
			inMessage[word] = true
		}
	}
	for _, text := range texts {
		if text = memberName.ReplaceAllLiteralString(text, " "); strings.Contains(text, `\`) {
			text += " " + escapes.ReplaceAllStringFunc(text, unescaped)
		}
		for dotted := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '.' && r != '_' }) {
			note(strings.Trim(dotted, "._"))
			for word := range strings.FieldsFuncSeq(dotted, func(r rune) bool { return r == '.' || r == '_' }) {
				note(word)
			}
		}
	}
	return inPattern.ReplaceAllStringFunc(pattern, func(word string) string {
		if inMessage[word] && !smallWords[word] && (!isOwn || word[0] == '"') {
			return "#"
		}
		return word
	})
}

func unescaped(escaped string) (text string) {
	if json.Unmarshal([]byte(`"`+escaped+`"`), &text) != nil {
		return escaped
	}
	return text
}
