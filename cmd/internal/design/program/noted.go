package program

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/doctor"
)

// note adds a finding about the source. One about the transaction of a claim counts only where there is one.
func (r *reader) note(one doctor.Finding) {
	at := document.Source{By: document.Program, File: one.Subject}
	if colon := strings.LastIndexByte(one.Subject, ':'); colon >= 0 {
		at.File = one.Subject[:colon]
		at.Line, _ = strconv.Atoi(one.Subject[colon+1:])
	}
	for in := range r.idle {
		if r.idle[in] && in.Dir == path.Dir(at.File) {
			return
		}
	}
	if one.Rule == "pool-in-handler" && r.facts.Store.Known() { // its remedy is for PostgreSQL
		return
	}
	found := design.Finding{
		Rule: one.Rule, From: []document.Source{at},
		Text: document.Textf("**%s.** %s. %s.", typeset(one.Means), worded(strings.TrimSuffix(one.Hurts, ".")), worded(strings.TrimSuffix(one.Remedy, "."))),
	}
	about := r.about(at)
	if len(about) == 1 {
		found.About = about[0].Name
	}
	claims := func(one *guard) bool { return one.Guard.Is == design.Transaction }
	if one.Rule != "pool-in-handler" || len(about) == 0 || slices.ContainsFunc(about, claims) {
		r.facts.Noted = append(r.facts.Noted, found)
	}
}

// about are the actions that are set up in a place, or run what is there.
func (r *reader) about(place document.Source) (all []*guard) {
	for _, one := range r.order {
		in := one.made != nil && r.holds(one.made, place)
		for function := range one.runs {
			in = in || r.holds(function, place)
		}
		if in {
			all = append(all, one)
		}
	}
	return all
}

func (r *reader) holds(node ast.Node, place document.Source) bool {
	first, last := r.Positions.Position(node.Pos()), r.Positions.Position(node.End())
	return r.at(node).File == place.File && first.Line <= place.Line && place.Line <= last.Line
}

// notable are names of code, and pages of oncebox's manual with a heading, in a text without marks.
var notable = regexp.MustCompile(`docs/([\w/]+\.md), ([\w -]+)|[\w/]+\.[A-Z][\w.]*(\(\))?|consumer/\w+|outbox/sink/\w+`)

const manual = "https://github.com/oncebox/oncebox/blob/main/docs/"

// worded is a plain text with names of code as such, and with links.
func worded(text string) (all document.Text) {
	from := 0
	for _, at := range notable.FindAllStringSubmatchIndex(text, -1) {
		all = append(all, document.Textf("%s", typeset(text[from:at[0]]))...)
		if from = at[1]; at[2] < 0 {
			all = append(all, document.Textf("`%s`", text[at[0]:at[1]])...)
			continue
		}
		heading := text[at[4]:at[5]]
		page := manual + text[at[2]:at[3]] + "#" + strings.ReplaceAll(strings.ToLower(heading), " ", "-")
		all = append(all, document.Span{Text: heading, To: page})
	}
	return append(all, document.Textf("%s", typeset(text[from:]))...)
}

func typeset(text string) string { return strings.ReplaceAll(text, "'", "’") }
