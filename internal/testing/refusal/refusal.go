// Package refusal reads the refusals of a service as its programmer does.
package refusal

import "regexp"

var printedName = regexp.MustCompile(`Accept: \\?"([a-z]+-[0-9a-f]{8})`)

// Names returns the names that err offers for oncebox.Settings.Accept. err may be nil.
func Names(err error) []string {
	if err == nil {
		return nil
	}
	return NamesIn(err.Error())
}

// NamesIn is [Names] for a log.
func NamesIn(text string) (names []string) {
	for _, match := range printedName.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	return names
}
