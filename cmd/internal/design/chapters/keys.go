package chapters

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup"
)

const keysPage = "01-keys-and-fingerprints"

func keysSection(plan design.Plan) (document.Section, bool) {
	keyed := those(plan, func(a design.Action) bool { return a.Key.Known() || a.Scope.Known() })
	if len(keyed) == 0 {
		return document.Section{}, false
	}
	table := document.Table{Columns: []string{"Action", "Key", "Example", "Created by", "Scope", "Reason"}}
	for _, one := range alike(keyed, func(a design.Action) []document.Text {
		return []document.Text{keyOf(a), example(a), maker(a), scope(a), plain(a.Scope.Why)}
	}) {
		table.Rows = append(table.Rows, one.row(func(a design.Action) []document.Source { return once(a.Key.From, a.Scope.From) }))
	}
	primary := "A digest of key, action and scope is the " + plan.ByStore("primary key of its row.", "`_id` of its document.", "name of its entry in Redis.", "partition key of its item.")
	if elsewhere(plan) {
		primary = "Key, action and scope are the primary key of its row."
	}
	blocks := general(plan, document.Paragraph{Text: document.Textf("A key identifies an intent: an operation that must happen once. It is the same on every attempt, " +
		"and is unique within one action and one scope, such as a user. " + primary)})
	blocks = append(append(blocks, withoutEmpty(table)), general(plan, document.Paragraph{Text: limits(plan)})...)
	for _, chance := range byChance(keyed) {
		blocks = append(blocks, chance)
	}
	return document.Section{
		ID: "keys", Title: "Keys", Page: keysPage, Blocks: blocks,
		Summary: "The key that identifies each intent, who creates it, and its scope",
	}, true
}

// keyOf says what a key is made of.
func keyOf(a design.Action) document.Text {
	how := a.Key.Is.How
	if carried := !protectedHere(a) && strings.HasPrefix(how, "JSON ") && a.Key.Known() && a.Guard.Known() && a.Key.From[0].By == document.Program; carried {
		return document.Textf("`%s` is in its messages; whether it is used is not verified", strings.TrimPrefix(how, "JSON "))
	}
	if bare(a) && how != "" {
		a.Guard = design.Fact[design.Guard]{}
		return append(plain("planned: ").Toned(document.Soft), keyOf(a)...)
	}
	if how == "" && unread(a) {
		return notVerified
	}
	if how == "" {
		return plain("not specified").Toned(document.Soft)
	}
	for _, known := range []struct{ begins, told string }{
		{"metadata ", "`%s` in the message’s metadata"},
		{"header ", "the header `%s`"},
		{"JSON ", "`%s` in the JSON"},
	} {
		if name, is := strings.CutPrefix(how, known.begins); is {
			return document.Textf(known.told, name)
		}
	}
	if how == "message id" {
		return plain("the message’s id")
	}
	return plain(how)
}

// unread reports whether the program sets up a consumer for an action, so that a setting that is unknown could not be
// read.
func unread(a design.Action) bool {
	return a.Kind == design.Message && protectedHere(a) && len(a.Places) > 0 && a.Places[0].By == document.Program
}

func example(a design.Action) document.Text {
	if a.Key.Is.Example == "" {
		return nil
	}
	return mono(a.Key.Is.Example)
}

func maker(a design.Action) document.Text {
	if a.MakerAssumed {
		return plain("the message’s producer")
	}
	switch a.Key.Is.By {
	case design.Client:
		return plain("the client, once for each intent")
	case design.Server:
		return plain("this system, when it creates the intent")
	case design.Derived:
		return plain("computed on each attempt, from the same fields")
	case design.Other:
		return plain("the sender")
	}
	return nil
}

func scope(a design.Action) document.Text {
	switch {
	case !a.Scope.Known() && a.Kind == design.Call:
		return plain("set by the caller")
	case !a.Scope.Known():
		return plain("not specified").Toned(document.Soft)
	case a.ByType && a.Scope.Is == design.Everyone:
		return plain("each message type")
	case a.ByType:
		return plain("each " + string(a.Scope.Is) + " and message type")
	case a.Scope.Is == design.Everyone:
		return plain("global")
	}
	return plain("each " + string(a.Scope.Is))
}

func limits(plan design.Plan) document.Text {
	text := document.Textf("**Limits.** A key has 1 to %d bytes, its scope up to %d. Others are refused.", dedup.MaxIDBytes, dedup.MaxScopeBytes)
	if !elsewhere(plan) && len(those(plan, of(design.Message))) > 0 {
		text = document.Textf("**Limits.** A key has up to %d bytes, its scope up to %d. A longer key, up to %d KiB, is stored as a digest. "+
			"Control characters and leading or trailing spaces are rejected.", dedup.MaxIDBytes, dedup.MaxScopeBytes, dedup.MaxLongIDBytes>>10)
	}
	if len(those(plan, of(design.Message))) > 0 {
		text = append(text, document.Textf(" A message without a key is dead-lettered without being handled.")...)
	}
	if len(those(plan, of(design.Request))) > 0 {
		text = append(text, document.Textf(" A request without a key is refused with status 400, unless keys are optional.")...)
	}
	return text
}

// enough is the least acceptable number of keys for an even chance of a collision.
const enough = 1e9

// byChance describes the risk that random keys collide.
func byChance(keyed []design.Action) (said []document.Paragraph) {
	for _, one := range alike(keyed, func(a design.Action) []document.Text {
		if a.Key.Is.Bits == 0 {
			return nil
		}
		keys := design.EvenChance(a.Key.Is.Bits)
		text := document.Textf("never collide in practice: with %d random bits or more, it takes %s keys for an even chance of a collision.", a.Key.Is.Bits, design.Rough(keys))
		if keys < enough {
			text = document.Textf("can collide: with %d random bits, %s keys give an even chance of a collision, "+
				"and the second intent is then treated as a duplicate. Use longer keys.", a.Key.Is.Bits, design.Rough(keys)).Toned(document.Bad)
		}
		return []document.Text{text}
	}) {
		said = append(said, document.Paragraph{
			Text: document.Textf("Two keys of %s %s", called(one.actions), one.cells[0]),
			From: sources(one.actions, func(a design.Action) []document.Source { return a.Key.From }),
		})
	}
	return said
}

// withoutEmpty leaves out columns in which nothing stands.
func withoutEmpty(table document.Table) document.Table {
	var kept document.Table
	kept.Rows = make([]document.Row, len(table.Rows))
	for i := range table.Rows {
		kept.Rows[i].From = table.Rows[i].From
	}
	for column, title := range table.Columns {
		empty := true
		for _, row := range table.Rows {
			empty = empty && row.Cells[column].String() == ""
		}
		if empty {
			continue
		}
		kept.Columns = append(kept.Columns, title)
		for i, row := range table.Rows {
			kept.Rows[i].Cells = append(kept.Rows[i].Cells, row.Cells[column])
		}
	}
	return kept
}
