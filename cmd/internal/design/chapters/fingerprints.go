package chapters

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// keyReused is what the HTTP guard answers to a key that came with another request before.
const keyReused = `HTTP/1.1 %[1]d %[2]s
Content-Type: application/problem+json

{"title": %[2]q, "status": %[1]d, "code": "key_reused",
 "detail": "This key was used for another request. Use a new key for a new request."}`

func reusedStatus(a design.Action) int { return a.ReusedStatus.Or(http.StatusUnprocessableEntity) }

func fingerprintsSection(plan design.Plan) (document.Section, bool) {
	compares := those(plan, func(a design.Action) bool { return a.Fingerprint.Is || len(a.Compared) > 0 })
	ignores := those(plan, func(a design.Action) bool {
		return !bare(a) && !a.SelfGuarded() && !a.Fingerprint.Is && len(a.Compared) == 0 && (a.Key.Known() || a.Fingerprint.Known())
	})
	open := those(plan, func(a design.Action) bool { return bare(a) && len(a.Compared) == 0 })
	if len(compares)+len(ignores)+len(open) == 0 {
		return document.Section{}, false
	}
	section := document.Section{
		ID: "fingerprints", Title: "Fingerprints", Page: keysPage,
		Summary: "The fields that reveal a reused key, and how a reused key is handled",
		Blocks: []document.Block{document.Paragraph{Text: document.Textf(
			"A key that is reused with different content, by mistake or by fraud, stands for a different intent. A fingerprint detects this: it is a digest of the fields that must not change.")}},
	}
	if len(compares) == 0 {
		section.Blocks[0] = document.Paragraph{Text: document.Textf(
			"A key that is reused with different content, by mistake or by fraud, stands for a different intent. A fingerprint, a digest of the fields that must not change, would detect this.")}
	}
	section.Blocks = general(plan, section.Blocks...)
	if len(compares) > 0 {
		table := document.Table{Columns: []string{"Action", "Compared", "Left out"}}
		for _, one := range alike(compares, func(a design.Action) []document.Text {
			return []document.Text{compared(a), fields(a.Ignored)}
		}) {
			table.Rows = append(table.Rows, one.row(fingerprintFrom))
		}
		section.Blocks = append(section.Blocks, withoutEmpty(table))
		section.Blocks = append(section.Blocks, general(plan, reused(plan, compares)...)...)
	}
	section.Blocks = append(section.Blocks, uncompared(ignores)...)
	if len(open) > 0 {
		about := called(open)
		if len(open) == len(plan.Actions) && len(open) > 1 {
			about = plain("each action")
		}
		section.Blocks = append(section.Blocks, document.Paragraph{From: sources(open, placed), Text: document.Textf(
			"**To be chosen** for %s: the fields that distinguish one intent from another, such as an amount. "+
				"Leave out fields that change between legitimate retries: timestamps, request ids, most headers.", about)})
	}
	return section, true
}

// uncompared describes the actions without a fingerprint, with the given reason or the consequence.
func uncompared(actions []design.Action) (said []document.Block) {
	var unknown []design.Action
	for _, one := range alike(actions, func(a design.Action) []document.Text {
		switch {
		case !a.Fingerprint.Known() && unread(a) && a.Key.Is.By != design.Other:
			unknown = append(unknown, a)
			return nil
		case a.Fingerprint.Why != "":
			return []document.Text{document.Textf("%s.", a.Fingerprint.Why)}
		case a.Commands:
			return []document.Text{plain("a known key is treated as a duplicate, unless it comes with another type of command.")}
		case a.Key.Is.By == design.Other:
			return []document.Text{plain("the sender generates a key for each event.")}
		case strings.HasPrefix(a.Key.Is.How, "the saga"):
			return []document.Text{plain("the saga generates a key for each step.")}
		case a.Key.Is.How == "message id":
			return []document.Text{plain("each message has an id of its own.")}
		}
		return []document.Text{plain("any content with a known key is treated as a duplicate.")}
	}) {
		said = append(said, document.Paragraph{
			Text: document.Textf("%s %s nothing: %s", called(one.actions), verb(len(one.actions), "compares", "compare"), one.cells[0]),
			From: sources(one.actions, func(a design.Action) []document.Source { return once(a.Fingerprint.From, a.Key.From) }),
		})
	}
	if len(unknown) > 0 {
		said = append(said, document.Paragraph{From: sources(unknown, placed), Text: document.Textf("Whether content is compared in %s is not verified.", called(unknown))})
	}
	return said
}

func fingerprintFrom(a design.Action) []document.Source {
	from := a.Fingerprint.From
	for _, some := range [][]design.Fact[string]{a.Compared, a.Ignored} {
		for _, one := range some {
			from = append(from, one.From...)
		}
	}
	return from
}

func compared(a design.Action) document.Text {
	if len(a.Compared) == 0 {
		return plain("fields not specified yet").Toned(document.Soft)
	}
	return fields(a.Compared)
}

// fields has a line for each field, with why it counts.
func fields(some []design.Fact[string]) document.Text {
	var told []document.Text
	for _, one := range some {
		text := mono(one.Is)
		if strings.Contains(one.Is, " ") {
			text = plain(one.Is)
		}
		if one.Why != "" {
			text = append(text, document.Textf(": %s", one.Why)...)
		}
		told = append(told, text)
	}
	return lines(told...)
}

// reused describes how a reused key is handled.
func reused(plan design.Plan, compares []design.Action) []document.Block {
	text := document.Textf("The stored fingerprint is a SHA-256 (`fp1`) over each field’s name, type and value, so `12` and `\"12\"` differ.")
	here := design.Plan{Facts: design.Facts{Actions: compares}}
	var statuses []int
	for _, a := range those(here, of(design.Request)) {
		if !slices.Contains(statuses, reusedStatus(a)) {
			statuses = append(statuses, reusedStatus(a))
		}
	}
	if len(those(here, of(design.Message, design.Webhook))) > 0 {
		text = append(text, document.Textf(" A message whose fingerprint differs is not handled. It becomes a dead letter of the class `key_reused`.")...)
	}
	if len(statuses) == 0 {
		return []document.Block{document.Paragraph{Text: text}}
	}
	if elsewhere(plan) || slices.Contains(statuses, http.StatusConflict) {
		text = append(text, document.Textf(" A client gets this answer, which shows nothing of the first request:")...)
	} else {
		text = append(text, document.Textf(" A client gets this answer, which shows nothing of the first request. Set `KeyReusedStatus` for clients that expect 409.")...)
	}
	blocks := []document.Block{document.Paragraph{Text: text}}
	for _, status := range statuses {
		blocks = append(blocks, document.Code{Language: "http", Text: fmt.Sprintf(keyReused, status, http.StatusText(status))})
	}
	return blocks
}
