package answers

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// value is a word or a measure that may stand in the file. Editors check its pattern, too, so that it uses
// only what Go and JavaScript both understand.
type value struct {
	// words are the values there are, or examples of them where measured says that there are more.
	words    []string
	pattern  string
	measured bool
	// none says what is wrong with a text that isn't one, beyond that it is unknown.
	none func(text string) string
	// also maps synonyms to words. They are used for suggestions but not accepted.
	also map[string]string
	// number is the schema of those that YAML takes for numbers.
	number object

	compiled *regexp.Regexp
}

// marks are the quotation marks that word processors make.
const marks = "“”„‟‘’‚‛«»\"'"

// gap is what may be between the parts of a value: people write "double-click" and "Double click", and
// word processors make dashes and spaces of their own.
const gap = "[-_ \u00a0\u2009\u202f‐‑–—]*"

// anyCase is a pattern for a word in small or capital letters.
func anyCase(word string) string {
	var b strings.Builder
	for _, one := range word {
		switch {
		case one == '-' || one == ' ':
			b.WriteString(gap)
		case unicode.IsLetter(one):
			b.WriteString("[" + string(unicode.ToUpper(one)) + string(one) + "]")
		default:
			b.WriteString(regexp.QuoteMeta(string(one)))
		}
	}
	return b.String()
}

// oneOf is a value that is one of some words.
func oneOf(words ...string) *value {
	patterns := make([]string, len(words))
	for i, word := range words {
		patterns[i] = anyCase(word)
	}
	one := measure(strings.Join(patterns, "|"), nil, words...)
	one.measured = false
	return one
}

// or says what others call one of the words.
func (v *value) or(also map[string]string) *value {
	v.also = also
	return v
}

// nearest is the word that was probably meant, or empty.
func (v *value) nearest(text string) string {
	if meant := design.Nearest(text, v.words); meant != "" {
		return meant
	}
	return v.also[design.Nearest(text, slices.Sorted(maps.Keys(v.also)))]
}

// measure is a value by its pattern, with examples.
func measure(pattern string, none func(string) string, examples ...string) *value {
	pattern = "[" + marks + "]?(" + pattern + ")[" + marks + ".]?"
	return &value{words: examples, pattern: pattern, none: none, measured: true, compiled: regexp.MustCompile("^" + pattern + "$")}
}

// anything accepts free text.
var anything = (*value)(nil)

// of is the value as the file's own words have it.
func (v *value) of(text string) (string, bool) {
	text = unquoted(text)
	if v == anything {
		return text, text != ""
	}
	if !v.compiled.MatchString(text) {
		return "", false
	}
	if v.measured {
		return text, true
	}
	for _, word := range v.words {
		if regexp.MustCompile("^" + anyCase(word) + "$").MatchString(strings.Trim(text, marks+".")) {
			return word, true
		}
	}
	return "", false
}

// unquoted is a text without the quotation marks that stand around the whole of it.
func unquoted(text string) string {
	text = strings.TrimSpace(text)
	letters := []rune(text)
	last := len(letters) - 1
	if last < 1 || !strings.ContainsRune(marks, letters[0]) || !strings.ContainsRune(marks, letters[last]) {
		return text
	}
	if inner := string(letters[1:last]); !strings.ContainsAny(inner, string([]rune{letters[0], letters[last]})) {
		return strings.TrimSpace(inner)
	}
	return text
}

// sentence is the pattern of a reason that stands alone, where the program says the rest: two words. Scripts
// that have no spaces need only a letter.
const sentence = "\\S\\s+\\S|[\u0370-\u1fff\u2e80-\ud7ff]"

var isSentence = regexp.MustCompile(sentence)

// units are the accepted units of time. Each limits its digits to keep durations below a lifetime.
var units = []struct {
	pattern string
	digits  int
	is      time.Duration
}{
	{"ms|" + anyCase("millisecond") + "[Ss]?", 7, time.Millisecond},
	{"[Ss]|" + anyCase("sec") + "[Ss]?|" + anyCase("second") + "[Ss]?", 7, time.Second},
	{"m|" + anyCase("min") + "[Ss]?|" + anyCase("minute") + "[Ss]?", 6, time.Minute},
	{"[Hh]|" + anyCase("hour") + "[Ss]?", 5, time.Hour},
	{"[Dd]|" + anyCase("day") + "[Ss]?", 4, 24 * time.Hour},
	{"[Ww]|" + anyCase("week") + "[Ss]?", 3, 7 * 24 * time.Hour},
}

const space = "[ \u00a0\u2009\u202f]*"

// long is the pattern of a duration: one measure, or two as in "5 h 30 min".
var long = func() string {
	var all []string
	for _, unit := range units {
		all = append(all, fmt.Sprintf("[1-9][0-9]{0,%d}%s(%s)", unit.digits-1, space, unit.pattern))
	}
	one := "(" + strings.Join(all, "|") + ")"
	return one + "(" + space + one + ")?"
}()

var (
	duration = measure(long, noDuration, "30s", "15m", "36h", "7d")
	measures = regexp.MustCompile("([0-9]+)" + space + `(\pL+)`)
	number   = regexp.MustCompile(`^[0-9.,]+$`)
)

func noDuration(text string) string {
	if number.MatchString(text) {
		return fmt.Sprintf("%s of what? Write `%[1]ss`, `%[1]sm`, `%[1]sh` or `%[1]sd`", text)
	}
	return fmt.Sprintf("`%s` is no duration: write whole numbers, as in `30s`, `15m`, `36h`, `7d` or `2 weeks`", short(text))
}

// lasting parses a text that matches long.
func lasting(text string) (whole time.Duration) {
	for _, measured := range measures.FindAllStringSubmatch(text, -1) {
		many, _ := strconv.Atoi(measured[1]) // long has no more digits than fit
		for _, unit := range units {
			if regexp.MustCompile("^(" + unit.pattern + ")$").MatchString(measured[2]) {
				whole += time.Duration(many) * unit.is
			}
		}
	}
	return whole
}
