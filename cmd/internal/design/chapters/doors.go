package chapters

import (
	"strconv"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// atOnce is the number of concurrent duplicates in a test.
const atOnce = 50

// scenariosOf returns the test scenarios of an action, worded for its kind.
func scenariosOf(plan design.Plan, a design.Action) []scenario {
	var found []scenario
	switch a.Kind {
	case design.Request:
		found = requestScenarios(plan, a)
	case design.Webhook:
		found = eventScenarios(a)
	case design.Message, design.Saga, design.Job, design.Call:
		found = innerScenarios(a)
	}
	return append(found, death(a))
}

// test is a scenario whose texts are formats without arguments.
func test(name, comes, gets string, always document.Text, from []document.Source) scenario {
	return scenario{document.Textf(name), document.Textf(comes), document.Textf(gets), always, from}
}

// crowd describes the input of the concurrency scenario.
func crowd() string {
	return document.Textf("%d concurrent copies, sent to several processes", atOnce).String()
}

// later describes a duplicate that arrives after the retention.
func later(a design.Action) string {
	if a.Retention.Known() {
		return "a duplicate, " + span(a.Retention.Is+day) + " later"
	}
	return "a duplicate, after the retention"
}

func requestScenarios(plan design.Plan, a design.Action) []scenario {
	one, meanwhile := effect(a), "one gets the answer; the others get the same answer or 409"
	if plan.SecondTry.Is == design.Waits {
		meanwhile = "all get the answer of the first, or 409 if that takes too long"
	}
	first := test("New", "", "the handler’s answer", one, once(placed(a), a.Key.From))
	first.comes = document.Textf("`%s` with a new key", a.Route.Or(a.Name))
	stranger := test("Another scope", "", "404, then an answer of their own", document.Textf("no client gets another client’s answer"), a.Scope.From)
	stranger.comes = document.Textf("another user looks up that key, then uses it")
	switch a.Scope.Is {
	case design.Account, design.Tenant:
		stranger.comes = document.Textf("another %s looks up that key, then uses it", string(a.Scope.Is))
	case design.Everyone:
		stranger.comes = document.Textf("another client uses that key")
		stranger.gets, stranger.always = document.Textf("the stored answer: all clients share one scope"), document.Textf("the answer holds no private data")
	case design.User:
	}
	return []scenario{
		first,
		test("Duplicate", "a duplicate", "the same answer, marked `Idempotent-Replayed`", one, a.Answers.From),
		test("Different content", "different content with the same key", strconv.Itoa(reusedStatus(a))+", revealing nothing of the first request", one, a.Fingerprint.From),
		test("Concurrent", crowd(), meanwhile, one, plan.SecondTry.From),
		stranger,
		test("Late", later(a), "410", document.Textf("nothing runs"), a.Retention.From),
	}
}

func eventScenarios(a design.Action) []scenario {
	one := document.Textf("it is stored once")
	first := test("New", "", "200, when it is stored", one, once(placed(a), a.Key.From))
	first.comes = document.Textf("an event to `%s`", a.Route.Or(a.Name))
	latest := "a duplicate, at the end of the sender’s retry period"
	if a.Horizon.Known() {
		latest += ": " + span(a.Horizon.Is)
	}
	found := []scenario{
		first,
		test("Duplicate", "a duplicate", "200", one, nil),
		test("Forged", "an event without the sender’s signature or secret", "401", document.Textf("nothing is stored"), nil),
		test("Concurrent", crowd(), "200, or 503 and later 200", one, nil),
		test("Late", latest, "200", one, a.Horizon.From),
	}
	if a.Scope.Is == design.Account {
		found = append(found, test("Another account", "the same id, from another account at the sender", "200", document.Textf("each is stored once"), a.Scope.From))
	}
	return found
}
