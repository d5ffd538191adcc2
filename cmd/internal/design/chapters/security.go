package chapters

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

const securityPage = "05-security-and-monitoring"

// storedPrivately is the one security topic that uses the system's own answers on other stacks, too.
const storedPrivately = "Stored answers hold personal data"

// securitySection covers attacks and the protection of private data.
func securitySection(plan design.Plan) (document.Section, bool) {
	actions, intro := protected(plan)
	if len(actions) == 0 {
		return document.Section{}, false
	}
	table := document.Table{Columns: []string{"What if", "Then"}}
	add := func(what string, answers []document.Paragraph) {
		if len(answers) == 0 {
			return
		}
		row := document.Row{Cells: []document.Text{plain(what), nil}}
		for _, one := range answers {
			row.Cells[1] = lines(row.Cells[1], one.Text)
			row.From = once(row.From, one.From)
		}
		table.Rows = append(table.Rows, row)
	}
	if elsewhere(plan) {
		for _, one := range securityElsewhere {
			answers := []document.Paragraph{{Text: document.Textf(one.do)}}
			if one.what == storedPrivately {
				answers = append(answers, stored(some(actions, func(a design.Action) bool { return a.Answers.Is != "full" || a.Sealed.Is }))...)
			}
			add(one.what, answers)
		}
	} else {
		add("A client uses another client’s key", foreignKey(actions))
		add("An attacker guesses keys", guessed(actions))
		add("A client floods the system with keys", endless(actions))
		add("An attacker forges messages", forged(actions))
		add("An old key is sent again", late(actions))
		add("An attacker hijacks a session", stolen(actions))
		add("A rejection leaks information", revealed(actions))
		add(storedPrivately, stored(actions))
		add("Keys get into logs", logged(actions))
	}
	return document.Section{
		ID: "security", Title: "Security", Page: securityPage, Blocks: append(intro, table),
		Summary: "The scope of keys, what an attacker can learn, and how answers are stored",
	}, true
}

// protected returns the actions that oncebox protects. If there are none, it returns the unprotected ones and a note.
func protected(plan design.Plan) ([]design.Action, []document.Block) {
	if elsewhere(plan) {
		return plan.Actions, nil
	}
	if held := those(plan, func(a design.Action) bool { return !bare(a) && a.Guard.Is != design.Own }); len(held) > 0 {
		return held, nil
	}
	open := those(plan, bare)
	if len(open) == 0 {
		return nil, nil
	}
	return open, []document.Block{document.Paragraph{Text: document.Textf(
		"Nothing is protected yet. This section applies once the %s is complete.", link(plan, buildOrderSection, "build order"))}}
}

// some are the actions for which something holds.
func some(actions []design.Action, holds func(design.Action) bool) []design.Action {
	return those(design.Plan{Facts: design.Facts{Actions: actions}}, holds)
}

// told returns a paragraph for each group of actions with the same format, whose %s takes their names.
func told(actions []design.Action, format func(design.Action) string, from func(design.Action) []document.Source) (said []document.Paragraph) {
	for _, one := range alike(actions, func(a design.Action) []document.Text {
		if text := format(a); text != "" {
			return []document.Text{plain(text)}
		}
		return nil
	}) {
		said = append(said, document.Paragraph{
			Text: upper(document.Textf(one.cells[0].String(), called(one.actions))),
			From: sources(one.actions, from),
		})
	}
	return said
}

func scopeFrom(a design.Action) []document.Source { return a.Scope.From }
func keyFrom(a design.Action) []document.Source   { return a.Key.From }

func foreignKey(actions []design.Action) []document.Paragraph {
	return told(some(actions, of(design.Request)), func(a design.Action) string {
		switch a.Scope.Is {
		case design.User, design.Account, design.Tenant:
			return "In %s each " + string(a.Scope.Is) + " has separate keys, so the key counts as new. " +
				"`Lookup` returns 404 for it, as for any unused key."
		case design.Everyone:
			return "Keys of %s are global: any client that sends a key gets its answer, so answers must hold no private data."
		}
		return "The scope of the keys of %s is not specified. `Scope` must return the authenticated user, never a value that a client can choose."
	}, scopeFrom)
}

func guessed(actions []design.Action) []document.Paragraph {
	said := told(some(actions, of(design.Request)), func(design.Action) string {
		return "The guard of %s refuses guessable keys: order numbers, dates, counters. A random UUID has 122 random bits. " +
			"`PredictableKeys` accepts guessable keys, and is meant for trusted callers."
	}, keyFrom)
	ours := func(a design.Action) bool {
		return a.Kind != design.Request && (a.Key.Is.By == design.Server || a.Key.Is.By == design.Derived) && a.Key.Is.How != "message id"
	}
	return append(said, told(some(actions, ours), func(design.Action) string {
		return "Keys of %s can be guessed, since they are business identifiers. Only our own programs send them."
	}, keyFrom)...)
}

func endless(actions []design.Action) []document.Paragraph {
	return told(some(actions, of(design.Request)), func(a design.Action) string {
		if a.Scope.Is == design.Everyone {
			return "New keys of %s are not limited, since their scope is global. Limit the request rate at the ingress."
		}
		return fmt.Sprintf("More than %d new keys in a minute get 429 (`NewKeys`). No person clicks that often, and other clients are not affected.", newKeys)
	}, scopeFrom)
}

func forged(actions []design.Action) []document.Paragraph {
	said := told(some(actions, of(design.Webhook)), func(design.Action) string {
		return "The endpoint of %s checks the sender’s signature, or its secret, before it reads anything. Without it a request gets 401."
	}, placed)
	queued := some(actions, func(a design.Action) bool { return a.Kind == design.Message && a.Topic.Known() })
	if len(queued) == 0 {
		return said
	}
	var topics []document.Text
	for _, a := range queued {
		for topic := range strings.SplitSeq(a.Topic.Is, ", ") { // one action may have several
			if name := mono(topic); !slices.ContainsFunc(topics, func(known document.Text) bool { return slices.Equal(known, name) }) {
				topics = append(topics, name)
			}
		}
	}
	if len(topics) > most {
		topics = append(topics[:most-1], document.Textf("%d others", len(topics)-most+1))
	}
	return append(said, document.Paragraph{
		Text: document.Textf("Any producer that may publish to %s can use any key there. Restrict publishing with the broker’s permissions.", all(topics)),
		From: sources(queued, func(a design.Action) []document.Source { return a.Topic.From }),
	})
}
