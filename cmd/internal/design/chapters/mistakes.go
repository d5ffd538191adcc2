package chapters

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// mistake is one that others have made, and that this system might.
type mistake struct {
	// here says what keeps it from happening in this system, or what to do.
	name, then, here document.Text
	from             []document.Source
	// rule is the name of the source check that finds this mistake.
	rule string
}

// mistakesSection lists the mistakes found in the program, then those specific to its stack, then the general ones.
func mistakesSection(plan design.Plan) (document.Section, bool) {
	if len(plan.Actions) == 0 {
		return document.Section{}, false
	}
	section := document.Section{
		ID: "mistakes", Title: "Mistakes to avoid", Page: securityPage,
		Summary: "Common mistakes with this stack, and how this system avoids them",
	}
	if made := noted(plan); len(made) > 0 {
		section.Blocks = append(section.Blocks,
			document.Paragraph{Text: document.Textf("**Found in this program:**")}, document.List{Items: made})
	}
	invited := slices.DeleteFunc(invitedMistakes(plan), func(one mistake) bool {
		return one.rule != "" && slices.ContainsFunc(plan.Noted, func(f design.Finding) bool { return f.Rule == one.rule })
	})
	table := document.Table{Columns: []string{"Mistake", "Consequence", "In this system"}}
	if elsewhere(plan) {
		table.Columns[2] = "Instead"
	} else if len(those(plan, protectedHere)) == 0 {
		table.Columns[2] = "With oncebox"
	}
	for _, one := range append(invited, commonMistakes(plan)...) {
		table.Rows = append(table.Rows, document.Row{
			Cells: []document.Text{one.name, one.then, one.here}, From: one.from,
		})
	}
	switch len(invited) {
	case 0:
	case 1:
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf("The first is specific to this system’s stack.")})
	default:
		section.Blocks = append(section.Blocks, document.Paragraph{
			Text: document.Textf("The first %s are specific to this system’s stack.", number(len(invited)))})
	}
	section.Blocks = append(section.Blocks, table)
	return section, true
}

// noted are the mistakes that the program makes, each kind once with all its places.
func noted(plan design.Plan) (made []document.Paragraph) {
	var rules []string
	for _, one := range plan.Noted {
		kind := one.Rule + "\n" + one.Text.String()
		at := slices.Index(rules, kind)
		if at < 0 {
			at, rules, made = len(rules), append(rules, kind), append(made, document.Paragraph{Text: one.Text})
		}
		made[at].From = once(made[at].From, one.From)
	}
	return made
}

// number is a small number in words.
func number(count int) string {
	words := strings.Fields("none one two three four five six seven eight nine ten eleven twelve")
	if count < len(words) {
		return words[count]
	}
	return document.Textf("%d", count).String()
}

// imported says where the program uses a module, whatever its version.
func imported(plan design.Plan, module string) (from []document.Source) {
	for _, one := range plan.Imports {
		if one.Is == module || strings.HasPrefix(one.Is, module+"/") {
			from = once(from, one.From)
		}
	}
	return from
}
