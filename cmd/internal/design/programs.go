package design

import (
	"path"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// perProgram looks at each program by itself: two that were read together may have a database each. Actions
// that one database has seen are in one place.
func (f Facts) perProgram(look func(Facts) []Finding) (found []Finding) {
	told := make(map[string]bool)
	for _, one := range f.programs() {
		for _, finding := range look(one) {
			if text := finding.Text.String(); !told[text] {
				told[text] = true
				found = append(found, finding)
			}
		}
	}
	return found
}

// programs are the facts as each program has them, with the actions that several may have.
func (f Facts) programs() (all []Facts) {
	var folders []string
	home := func(one Action) string {
		if one.isFrom(document.Running) {
			return ""
		}
		return one.Program
	}
	for _, one := range f.Actions {
		if at := home(one); at != "" && !slices.Contains(folders, at) {
			folders = append(folders, at)
		}
	}
	if len(folders) < 2 {
		return []Facts{f}
	}
	for _, folder := range folders {
		one := f
		one.Actions = f.which(func(one Action) bool { return home(one) == "" || home(one) == folder })
		all = append(all, one)
	}
	return all
}

// folder is the name of the folder that has all actions of a program, as people would call the system: "Shop"
// for "services/shop". It is unknown where the program is in the folder that the command ran in.
func folder(actions []Action) (name Fact[string]) {
	var common []string
	for i, place := range slices.Concat(each(actions, func(one Action) []document.Source { return one.Places })...) {
		parts := strings.Split(path.Dir(place.File), "/")
		if i == 0 {
			common = parts
		}
		same := 0
		for same < min(len(common), len(parts)) && common[same] == parts[same] {
			same++
		}
		common = common[:same]
	}
	if len(common) == 0 || strings.Trim(common[len(common)-1], ".") == "" {
		return Fact[string]{}
	}
	return Fact[string]{Is: Titled(common[len(common)-1]), Why: "it is the name of its folder", From: []document.Source{{By: document.Known}}}
}

// Titled is the name of a folder or a module as people write it: "Book shop" for "book-shop", "HTTP" for "http".
func Titled(name string) string {
	words := strings.FieldsFunc(name, func(letter rune) bool { return strings.ContainsRune("-_. ", letter) })
	for i, one := range words {
		if slices.Contains([]string{"http", "api", "sql", "sms", "erp", "crm", "pos"}, one) {
			words[i] = strings.ToUpper(one)
		}
	}
	if len(words) == 0 {
		return name
	}
	return capital(strings.Join(words, " "))
}
