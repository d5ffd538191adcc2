package chapters

import (
	"fmt"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// late describes how a replay of an old key is handled.
func late(actions []design.Action) []document.Paragraph {
	from := func(a design.Action) []document.Source { return a.Retention.From }
	said := told(actions, func(a design.Action) string {
		switch {
		case a.Kind == design.Request && a.Retention.Known():
			return fmt.Sprintf("A key of %%s expires after %s, and is refused for another %s (410).", span(a.Retention.Is), span(refusedFor))
		case a.Kind == design.Request:
			return fmt.Sprintf("A key of %%s that has expired is refused for another %s (410).", span(refusedFor))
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
