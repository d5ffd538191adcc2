package chapters

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// manner is the wording of scenarios for actions that are not triggered over HTTP.
type manner struct {
	comes                       string // has the action's name
	first, again, refused, many string
	late                        string
	afterwards                  string // what always holds then
}

// mannerOf is that of a message, of a saga, or of a call by the program or a clock.
func mannerOf(a design.Action) manner {
	switch a.Kind {
	case design.Message:
		told := manner{
			"a message for `%s` with a new key", "it is handled, then acknowledged", "it is acknowledged, and the handler does not run",
			"it is dead-lettered", "one is handled; the others wait, and are then acknowledged",
			"it is acknowledged, or dead-lettered", "nothing runs, if its send time is known",
		}
		if undated(a) {
			told.late, told.afterwards = "once its key is deleted, it runs again", "duplicates must not arrive this late"
		}
		return told
	case design.Saga:
		return manner{
			"`%s` with a new key", "it begins", "it joins the first, and gets its result", "it is refused", "one begins; the others join it",
			"once its key is deleted, it begins again", "callers must not retry this late",
		}
	case design.Request, design.Webhook, design.Job, design.Call:
	}
	return manner{
		"`%s` with a new key", "it runs", "it does not run", "it is refused", "one runs; the others wait, or are refused",
		"once its key is deleted, it runs again", "callers must not retry this late",
	}
}

// innerScenarios returns the scenarios of a message, saga, job or call.
func innerScenarios(a design.Action) []scenario {
	one, told := effect(a), mannerOf(a)
	first := test("New", "", told.first, one, once(placed(a), a.Key.From))
	first.comes = document.Textf(told.comes, a.Name)
	stranger := test("Another action", "the same key, for another action", "it is treated as new", document.Textf("one effect for each action"), nil)
	switch a.Scope.Is {
	case design.User, design.Account, design.Tenant:
		stranger = test("Another scope", "the same key, from another "+string(a.Scope.Is), "it is treated as new", document.Textf("one effect for each"), a.Scope.From)
	case design.Everyone:
	}
	return []scenario{
		first,
		test("Duplicate", "a duplicate", told.again, one, nil),
		otherContent(a, told.refused),
		test("Concurrent", crowd(), told.many, one, nil),
		stranger,
		test("Late", later(a), told.late, document.Textf(told.afterwards), a.Retention.From),
	}
}

// otherContent returns the scenario of a reused key. Without a fingerprint, it gives the reason or warns.
func otherContent(a design.Action, refused string) scenario {
	one := test("Different content", "different content with the same key", refused, document.Textf("it never replaces the first"), a.Fingerprint.From)
	switch {
	case a.Fingerprint.Is:
	case a.Fingerprint.Why == "" && strings.HasPrefix(a.Key.Is.How, "the saga"):
		one.gets, one.always = document.Textf("it is treated as a duplicate"), document.Textf("that does not happen: the saga generates a key for each step")
	case a.Fingerprint.Why != "":
		one.gets = document.Textf("it is treated as a duplicate")
		one.always = document.Textf("that does not happen: %s", a.Fingerprint.Why)
	default:
		one.gets = document.Textf("it is treated as a duplicate, and dropped").Toned(document.Risky)
		one.always = document.Textf("`%s` needs a fingerprint to tell them apart", a.Name)
	}
	return one
}
