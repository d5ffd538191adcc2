package files

import (
	"strconv"
	"strings"
	"unicode"
)

// names gives each thing an identifier of its own.
type names map[string]bool

// exported turns any text into an exported Go identifier, such as "OrdersV2" for "orders/v2". The result clashes with
// no keyword, package or variable of the generated files.
func (n names) exported(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	var made strings.Builder
	for _, word := range words {
		letters := []rune(word)
		if word == strings.ToUpper(word) && len(words) > 1 { // POST /gifts
			letters = []rune(strings.ToLower(word))
		}
		made.WriteRune(unicode.ToUpper(letters[0]))
		made.WriteString(string(letters[1:]))
	}
	name := made.String()
	if name == "" || !unicode.IsUpper([]rune(name)[0]) { // a digit, or a letter of a script without capitals
		name = "Action" + name
	}
	return n.own(name)
}

// own is the name, or the first after it that is free.
func (n names) own(name string) string {
	free := name
	for i := 2; n[free]; i++ {
		free = name + strconv.Itoa(i)
	}
	n[free] = true
	return free
}

// packageName makes one of what a system is called.
func packageName(text string) string {
	name := strings.Map(func(r rune) rune {
		if r = unicode.ToLower(r); r < 'a' || r > 'z' {
			return -1
		}
		return r
	}, text)
	if name == "" || reserved[name] {
		return "once" + name
	}
	return name
}
