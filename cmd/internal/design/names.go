package design

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/text/spelling"
)

// gather groups the entries that are about the same action.
func gather(entries []Action, d *differences) (groups [][]Action) {
	slices.SortStableFunc(entries, func(a, b Action) int { return cmp.Compare(weight(a.sources()), weight(b.sources())) })
	index := groupIndex{map[string][]int{}, map[string][]int{}, map[string][]int{}}
	for _, one := range entries {
		at, alike := index.groupsOf(one)
		if len(at) == 0 {
			index.add(one, len(groups))
			groups = append(groups, []Action{one})
		}
		for _, i := range at {
			if first := groups[i][0]; alike {
				d.found = append(d.found, Finding{
					Rule: "spelling", About: first.Name, From: sourcesOf(one.sources()),
					Text: document.Textf("**The program spells it %s, but the answers spell it %s.** Use the program’s spelling.", these(first.Name), these(one.Name)),
				})
			} else if len(at) > 1 && one.isFrom(document.Running) { // it runs, but it is unknown whose settings these are
				one = Action{Name: one.Name, Guard: Fact[Guard]{Is: first.Guard.Is, From: one.Guard.From}}
			}
			groups[i] = append(groups[i], one)
		}
	}
	return groups
}

// groupIndex has the positions of groups, by the names of their first entries.
type groupIndex struct{ named, registered, plain map[string][]int }

func (x groupIndex) add(first Action, at int) {
	x.named[first.Name] = append(x.named[first.Name], at)
	x.registered[first.Registered] = append(x.registered[first.Registered], at)
	x.plain[plain(first.Name)] = append(x.plain[plain(first.Name)], at)
}

// groupsOf finds the actions that an entry is about, by their names or by those that only look alike. One
// name can be that of several programs' actions.
func (x groupIndex) groupsOf(one Action) (at []int, alike bool) {
	if at = x.named[one.Name]; len(at) > 0 {
		return at, false
	}
	if at = x.registered[one.Name]; len(at) > 0 || !one.onlyAnswered() {
		return at, false
	}
	at = x.plain[plain(one.Name)]
	return at, len(at) > 0
}

// onlyAnswered reports whether only the answers mention the action.
func (a Action) onlyAnswered() bool {
	return weight(a.sources()) >= slices.Index(origins, document.Person)
}

// strangers notes actions that are missing from a source that should have them, and returns those that exist.
func (d *differences) strangers(all []Action) (real []Action) {
	written := slices.ContainsFunc(all, func(one Action) bool { return one.isFrom(document.Program) })
	seen := slices.ContainsFunc(all, func(one Action) bool { return one.isFrom(document.Running) })
	var names []string
	for _, one := range all {
		if one.isFrom(document.Program) {
			names = append(names, one.Name)
		}
	}
	var fresh []Action
	for _, one := range all {
		inProgram, runs, answered := one.isFrom(document.Program), one.isFrom(document.Running), one.isFrom(document.Person)
		switch {
		case inProgram && !runs && seen && one.ours():
			fresh = append(fresh, one)
		case written && !inProgram && runs && !answered: // an answer would mark it as another program's
			d.forgotten(one, Nearest(one.Name, names))
		case (written || seen) && !inProgram && !runs && one.Kind == "" && !one.Guard.Known():
			d.unfounded(one, Nearest(one.Name, names))
			continue
		}
		real = append(real, one)
	}
	if len(fresh) > 0 {
		d.found = append(d.found, Finding{
			Rule: "never-ran", About: only(fresh), From: where(fresh, guard),
			Text: document.Textf("**No process runs %s.** None has reported to the database recently. Deploy the program, or read the database that it uses.", these(called(fresh)...)),
		})
	}
	return real
}

func (a Action) isFrom(origin document.Origin) bool {
	return slices.ContainsFunc(a.sources(), func(place document.Source) bool { return place.By == origin })
}

// ours reports whether oncebox protects it, or only observes.
func (a Action) ours() bool {
	return a.Guard.Is == Transaction || a.Guard.Is == Lease || a.Guard.Is == Steps
}

// forgotten notes an action that only the database has.
func (d *differences) forgotten(one Action, near string) {
	remedy := document.Textf("If it belongs to another program, say in the answers what it `does`. If it was removed, stop the processes that still have it.")
	if near != "" {
		remedy = document.Textf("If it was renamed to `%s`, restore the old name: under a new name, every message counts as new.", near)
	}
	d.found = append(d.found, Finding{
		Rule: "unknown-consumer", Differs: true, About: one.Name, From: sourcesOf(one.sources()),
		Text: document.Textf("**%s is running, but is not in the program.** %s", these(one.Name), remedy),
	})
}

// unfounded notes an answer about an action that does not exist.
func (d *differences) unfounded(one Action, near string) {
	remedy := document.Textf("Remove the answer, or set the action’s `kind` if it belongs to another program.")
	if near != "" {
		remedy = document.Textf("Did you mean `%s`?", near)
	}
	d.found = append(d.found, Finding{
		Rule: "unknown-answer", Differs: true, About: one.Name, From: sourcesOf(one.sources()),
		Text: document.Textf("**The action %s, described %s, was not found.** %s", these(one.Name), placed(one.sources()), remedy),
	})
}

// only returns the action's name if there is exactly one.
func only(actions []Action) string {
	if len(actions) == 1 {
		return actions[0].Name
	}
	return ""
}

// Nearest returns the name that written is probably a misspelling of, or "".
func Nearest(written string, names []string) string {
	best, least := "", 3 // at most two typos
	for _, name := range names {
		if slips := spelling.Distance(plain(written), plain(name)); slips < min(least, (len(name)+1)/2) {
			best, least = name, slips
		}
	}
	return best
}

// plain returns name in lower case, without separators.
func plain(name string) string {
	return separators.Replace(strings.ToLower(name))
}

var separators = strings.NewReplacer("-", "", "_", "", " ", "")
