package chapters

import (
	"slices"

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
	for _, one := range actions {
		cells := say(one)
		if cells == nil {
			continue
		}
		same := func(g group) bool { return slices.EqualFunc(g.cells, cells, slices.Equal[document.Text]) }
		if i := slices.IndexFunc(groups, same); i >= 0 {
			groups[i].actions = append(groups[i].actions, one)
			continue
		}
		groups = append(groups, group{[]design.Action{one}, cells})
	}
	return groups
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
	for _, some := range all {
		for _, one := range some {
			if !slices.Contains(found, one) {
				found = append(found, one)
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
