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
		add("An old key is sent again", late(plan, actions))
		add("An attacker hijacks a session", stolen(actions))
		add("A rejection leaks information", revealed(actions))
		add(storedPrivately, stored(actions))
		add("Keys get into logs", logged(actions))
	}
	if plan.Store.Known() {
		add("The database user has too many rights", []document.Paragraph{{From: plan.Store.From, Text: document.Textf(plan.ByStore("",
			"The store needs only the role `readWrite` on its database; `Shard` also needs `clusterManager`. The user’s roles are not verified.",
			"The store uses only [keys with its prefix](#store). It needs scripts and `INFO`. The user’s ACL is not verified.",
			"The store needs only [its own table](#store) with its indexes, and the tables that handlers add to. "+
				"`Prepare` also creates the table and sets its TTL. The role’s policy is not verified."))}})
		add("An attacker reads the database", []document.Paragraph{{Text: document.Textf(
			"Stored messages are encrypted only if `%s.Config` has keys, which is not verified. %s keeps its scope in clear.",
			strings.ToLower(plan.Store.Is.Name), plan.ByStore("", "A claim", "A leased intent"))}})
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
		"No oncebox consumer was found. This section applies once the %s is complete.", link(plan, buildOrderSection, "build order"))}}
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
	said := told(some(actions, of(design.Request)), func(a design.Action) string {
		if a.Key.Is.By == design.Client && a.Key.Is.Bits == 0 && a.Key.Known() && a.Key.From[0].By == document.Program {
			return "The guard of %s has `PredictableKeys`, which accepts guessable keys, and is meant for trusted callers."
		}
		return "The guard of %s refuses guessable keys: order numbers, dates, counters. A random UUID has 122 random bits. " +
			"`PredictableKeys` accepts guessable keys, and is meant for trusted callers."
	}, keyFrom)
	ours := func(a design.Action) bool {
		return a.Kind != design.Request && (a.Key.Is.By == design.Server || a.Key.Is.By == design.Derived) && a.Key.Is.How != "message id"
	}
	return append(said, told(some(actions, ours), func(design.Action) string {
		return "Keys of %s can be guessed, since they are business identifiers. Only trusted programs should be able to send them."
	}, keyFrom)...)
}

func endless(actions []design.Action) []document.Paragraph {
	return told(some(actions, of(design.Request)), func(a design.Action) string {
		if a.Scope.Is == design.Everyone {
			return "New keys of %s are not limited, since their scope is global. Limit the request rate at the ingress."
		}
		return fmt.Sprintf("More than %d new keys in a minute get 429, unless `NewKeys` sets another limit. No person clicks that often, and other clients are not affected.", newKeys)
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

// late describes how a replay of an old key is handled.
func late(plan design.Plan, actions []design.Action) []document.Paragraph {
	from := func(a design.Action) []document.Source { return a.Retention.From }
	said := told(actions, func(a design.Action) string {
		switch {
		case a.Kind == design.Request && a.Renewed.Is:
			return "A key of %s that has expired counts as new, and its request runs again."
		case a.Kind == design.Request && a.Retention.Known():
			return fmt.Sprintf("A key of %%s expires after %s, and is refused for %s (410)%s.", span(a.Retention.Is), refusal(plan), unlessSet(plan))
		case a.Kind == design.Request:
			return fmt.Sprintf("A key of %%s that has expired is refused for %s (410)%s.", refusal(plan), unlessSet(plan))
		case a.Kind != design.Webhook:
			return ""
		}
		known := "for longer than its sender retries"
		if a.Retention.Known() {
			known = "for " + span(a.Retention.Is)
		}
		return fmt.Sprintf("An event of %%s is recognised as a duplicate %s. If the sender signs a timestamp, as Stripe does, "+
			"a request is refused when the timestamp is more than %s off.", known, span(signedWithin))
	}, from)
	if len(some(actions, of(design.Message))) > 0 {
		said = append(said, document.Paragraph{Text: document.Textf(
			"A message whose key may have been removed is dead-lettered, [if its subscriber reports](#concurrency) when it was sent.")})
	}
	return said
}

// stolen describes how keys relate to a hijacked session.
func stolen(actions []design.Action) []document.Paragraph {
	return told(some(actions, of(design.Request)), func(a design.Action) string {
		if a.Scope.Is == design.Everyone {
			return ""
		}
		return "Keys of %s outlive the session. To prevent that, let `Scope` return the session; a retry after the next sign-in is then a new request."
	}, scopeFrom)
}

func revealed(actions []design.Action) []document.Paragraph {
	compare := document.Textf("Fingerprints are compared in constant time.")
	if len(some(actions, of(design.Request))) > 0 {
		return []document.Paragraph{{Text: append(document.Textf(
			"It says “This key was used for another request”, and shows nothing of that request, its answer or its fingerprint. "), compare...)}}
	}
	if compares := some(actions, func(a design.Action) bool { return a.Fingerprint.Is }); len(compares) > 0 {
		return []document.Paragraph{{
			Text: append(document.Textf("The sender gets no rejection: a message that reuses a key is dead-lettered. "), compare...),
			From: sources(compares, func(a design.Action) []document.Source { return a.Fingerprint.From }),
		}}
	}
	return nil
}

// stored says what is kept of answers. A person's words about it stay as they are.
func stored(actions []design.Action) (said []document.Paragraph) {
	for _, one := range alike(actions, func(a design.Action) []document.Text {
		if !a.Answers.Known() {
			return nil
		}
		return []document.Text{plain(a.Answers.Is), plain(a.Answers.Why), document.Textf("%t", a.Sealed.Is)}
	}) {
		who, what, a := called(one.actions), one.cells[1], one.actions[0]
		text := document.Textf("Answers of %s are stored in full, in clear text. ", who)
		switch {
		case a.Answers.Is == "nothing":
			text = because(document.Textf("Answers of %s are not stored.", who), a.Answers.Why)
		case a.Answers.Is == "code":
			text = because(document.Textf("Only the status is stored for answers of %s.", who), a.Answers.Why)
		case a.Sealed.Is:
			text = document.Textf("Answers of %s are encrypted.", who)
		case a.Answers.Why != "":
			text = append(text, document.Textf("They contain: %s. Set `Answers.Encryption` before adding personal data.", what)...)
		default:
			text = append(text, document.Textf("Their content is not specified. If it includes personal data, set `Answers.Encryption`, or store only the status (`Answers.Policy`).")...)
		}
		said = append(said, document.Paragraph{
			Text: text,
			From: sources(one.actions, func(a design.Action) []document.Source { return once(a.Answers.From, a.Sealed.From) }),
		})
	}
	return said
}

func logged(actions []design.Action) []document.Paragraph {
	text := document.Textf("oncebox logs no key, message or answer. Where it has to name a key, it shows a short digest.")
	if len(some(actions, owned)) > 0 {
		text = append(text, document.Textf(" Records store keys in clear text, so that operators can find an order; `WithholdKeys` stores digests instead.")...)
	}
	return []document.Paragraph{{Text: text}}
}

// securityElsewhere is what to take care of where oncebox does not run.
var securityElsewhere = []struct{ what, do string }{
	{"A client uses another client’s key", "The authenticated user is part of the primary key, so each user has separate keys. " +
		"Answer a lookup of another user’s key with 404, as for an unused key. A 403 would reveal that it exists."},
	{"An attacker guesses keys", "Take random keys from clients: a UUID of version 4 has 122 random bits. " +
		"Accept order numbers only from trusted callers."},
	{"A client floods the system with keys", "Count the new keys of each user, and answer 429 to more than 100 in a minute."},
	{"An old key is sent again", "It runs again once its row is deleted, so set `expires_at` beyond the latest possible retry."},
	{"An attacker hijacks a session", "Keys outlive the session. To prevent that, make the session part of the scope."},
	{"A rejection leaks information", "Say “used for another request”, and nothing of that request, its answer or its fingerprint. Compare fingerprints in constant time."},
	{storedPrivately, "Encrypt `response_body`, or store only `response_code`. Full answers are worth storing where money moves."},
	{"Keys get into logs", "Write a short digest instead, and never a fingerprint or a body."},
}
