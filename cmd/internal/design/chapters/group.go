package chapters

import (
	"fmt"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// group is a table row shared by actions with equal cells.
type group struct {
	actions []design.Action
	cells   []document.Text
}

// alike groups the actions for which say returns equal cells. It omits those without cells.
func alike(actions []design.Action, say func(design.Action) []document.Text) (groups []group) {
	places := make(map[string]int)
	for _, one := range actions {
		cells := say(one)
		if cells == nil {
			continue
		}
		key := groupKey(cells...)
		if i, known := places[key]; known {
			groups[i].actions = append(groups[i].actions, one)
			continue
		}
		places[key] = len(groups)
		groups = append(groups, group{[]design.Action{one}, cells})
	}
	return groups
}

// groupKey is equal for equal texts.
func groupKey(texts ...document.Text) string {
	var key []byte
	for _, text := range texts {
		for _, span := range text {
			key = fmt.Appendf(key, "%q%q%v %v,", span.Text, span.To, span.Style, span.Tone)
		}
		key = append(key, ';')
	}
	return string(key)
}

// row names its actions, and says where it is from.
func (g group) row(from func(design.Action) []document.Source) document.Row {
	return document.Row{Cells: append([]document.Text{names(g.actions)}, g.cells...), From: sources(g.actions, from)}
}

// sources are those of all actions, each once.
func sources(actions []design.Action, from func(design.Action) []document.Source) (found []document.Source) {
	for _, one := range actions {
		found = append(found, from(one)...)
	}
	return once(found)
}

// once leaves out duplicates.
func once(all ...[]document.Source) (found []document.Source) {
	seen := make(map[document.Source]bool)
	for _, some := range all {
		for _, one := range some {
			if !seen[one] {
				found, seen[one] = append(found, one), true
			}
		}
	}
	return found
}

// placed are the sources of an action itself.
func placed(a design.Action) []document.Source { return a.Places }

// those are the actions for which something holds.
func those(plan design.Plan, holds func(design.Action) bool) (found []design.Action) {
	for _, one := range plan.Actions {
		if holds(one) {
			found = append(found, one)
		}
	}
	return found
}
