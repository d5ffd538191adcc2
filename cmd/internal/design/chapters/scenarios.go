package chapters

import (
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// scenario is a test: its input, expected result and invariant.
type scenario struct {
	name, comes, gets, always document.Text
	from                      []document.Source
}

// testsSection has the situations in which something could be done twice, in the words of this system.
func testsSection(plan design.Plan) (document.Section, bool) {
	actions, intro := protected(plan)
	if len(actions) == 0 {
		return document.Section{}, false
	}
	first := foremost(actions)
	found := append(scenariosOf(plan, first), repeats(actions, first)...)
	found = append(found, deaths(plan, actions, first)...)
	if sagas := some(actions, func(a design.Action) bool { return len(a.Steps) > 1 }); len(sagas) > 0 {
		found = append(found, sagaScenarios(sagas[0])...)
	}
	table := document.Table{Columns: []string{"Test", "Input", "Expected result", "Invariant"}}
	for _, one := range found {
		table.Rows = append(table.Rows, document.Row{
			Cells: []document.Text{one.name, one.comes, one.gets, one.always}, From: one.from,
		})
	}
	if first.Observes.Is {
		intro = append(intro, document.Paragraph{
			Text: document.Textf("Duplicates are not blocked yet in `%s`. These results apply once they are.", first.Name), From: first.Observes.From,
		})
	}
	text := document.Textf("These tests run against a real PostgreSQL: a fake cannot reproduce races. `oncebox design --code DIR` writes such tests for each action.")
	if elsewhere(plan) || plan.Store.Known() {
		text = document.Textf("Run these tests against the real database: a fake cannot reproduce races.")
	}
	return document.Section{
		ID: "tests", Title: "Tests", Page: testsPage, Blocks: append(intro, document.Paragraph{Text: text}, table),
		Summary: "Test scenarios, their expected results, and the invariants that they check",
	}, true
}

// foremost picks the action for most scenarios. Among the costliest it prefers a request, then a message, then a
// webhook. Sagas have their own scenarios.
func foremost(actions []design.Action) design.Action {
	singles := some(actions, func(a design.Action) bool { return a.Kind != design.Saga })
	if len(singles) == 0 {
		return actions[0]
	}
	costliest := some(singles, func(a design.Action) bool { return a.Damage.Is.Kind == singles[0].Damage.Is.Kind })
	for _, kind := range []design.Kind{design.Request, design.Message, design.Webhook} {
		if found := some(costliest, of(kind)); len(found) > 0 {
			return found[0]
		}
	}
	return costliest[0]
}

// effect describes the effect that must happen only once.
func effect(a design.Action) document.Text {
	tables := tablesOf(a, func(design.Write) bool { return true })
	var row string
	if len(tables) > 0 {
		row = "one " + a.Writes[0].Is.Noun() + verb(len(tables), "", " each")
	}
	switch {
	case len(tables) > 0 && len(a.Calls) > 0:
		return document.Textf("one effect at the provider, and %s in %s", row, all(tables))
	case len(tables) > 0:
		return document.Textf("%s in %s", row, all(tables))
	case len(a.Calls) > 0:
		return document.Textf("one effect at the provider")
	}
	return document.Textf("one effect")
}

// tablesOf are those into which an action writes such rows, each once.
func tablesOf(a design.Action, such func(design.Write) bool) (tables []document.Text) {
	for _, one := range a.Writes {
		name := mono(one.Is.Table)
		if such(one.Is) && !slices.ContainsFunc(tables, func(t document.Text) bool { return slices.Equal(t, name) }) {
			tables = append(tables, name)
		}
	}
	return tables
}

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
		found = innerScenarios(plan, a)
	}
	return append(found, death(plan, a))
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
	late := later(a)
	if plan.Expires() && plan.Store.Is.Grace.Is <= day {
		late = "a duplicate, after its retention and within `Grace`"
	}
	return []scenario{
		first,
		test("Duplicate", "a duplicate", "the same answer, marked `Idempotent-Replayed`", one, a.Answers.From),
		test("Different content", "different content with the same key", strconv.Itoa(reusedStatus(a))+", revealing nothing of the first request", one, a.Fingerprint.From),
		test("Concurrent", crowd(), meanwhile, one, plan.SecondTry.From),
		stranger,
		test("Late", late, "410", document.Textf("nothing runs"), a.Retention.From),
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

// manner is the wording of scenarios for actions that are not triggered over HTTP.
type manner struct {
	comes                       string // has the action's name
	first, again, refused, many string
	late                        string
	afterwards                  string // what always holds then
}

// mannerOf is that of a message, of a saga, or of a call by the program or a clock.
func mannerOf(plan design.Plan, a design.Action) manner {
	switch a.Kind {
	case design.Message:
		told := manner{
			"a message for `%s` with a new key", "it is handled, then acknowledged", "it is acknowledged, and the handler does not run",
			"it is dead-lettered", "one is handled; the others wait, and are then acknowledged",
			"it is acknowledged, or dead-lettered", "nothing runs, if its send time is known",
		}
		if undated(plan, a) {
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
func innerScenarios(plan design.Plan, a design.Action) []scenario {
	one, told := effect(a), mannerOf(plan, a)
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

// death returns the scenario in which an action's process is killed mid-run.
func death(plan design.Plan, a design.Action) scenario {
	a = buffered(plan, a)
	lease := "its lease has expired"
	if a.Lease.Known() {
		lease = span(a.Lease.Is) + " have passed"
	}
	one := scenario{
		name: document.Textf("Crash of `%s`", a.Name), comes: document.Textf("its process is killed mid-run; the intent is retried"),
		always: effect(a), from: once(a.Recovery.From, a.Lease.From),
	}
	meanwhile := "it waits"
	if a.Kind == design.Request {
		meanwhile = "it waits or gets 409"
	}
	switch a.Recovery.Is.Path {
	case design.Repeat:
		one.gets = document.Textf("%s until %s; then it runs", meanwhile, lease)
		switch {
		case len(a.Calls) > 0 && recognised(a):
			one.gets = document.Textf("%s until %s; then the provider gets the same key and recognises the retry", meanwhile, lease)
		case len(a.Calls) > 0:
			one.gets = document.Textf("%s until %s; then it is parked for an operator, if a call may have arrived", meanwhile, lease)
		}
	case design.Ask:
		one.gets = document.Textf("%s until %s; then the outcome is looked up at the remote service", meanwhile, lease)
	case design.Decide:
		one.gets = document.Textf("nothing is repeated; it is parked for an operator")
		one.always = document.Textf("%s at most", one.always)
	case design.Abandon:
		one.gets = document.Textf("it is abandoned, and never runs again")
		one.always = document.Textf("%s at most", one.always)
	case design.Resume:
		one.gets = document.Textf("another process resumes at the same step")
	default: // it is in a transaction, or will be
		one.gets = document.Textf("nothing was committed, so it runs")
	}
	return one
}

// recognised reports whether every provider of an action recognises a retry, even after a lost answer.
func recognised(a design.Action) bool {
	for _, one := range a.Calls {
		if profile, _ := design.Profile(one.Is); tries(profile) <= 0 {
			return false
		}
	}
	return true
}

// repeats returns a duplicate scenario for each kind of action other than first's.
func repeats(actions []design.Action, first design.Action) (found []scenario) {
	for _, kind := range []design.Kind{design.Message, design.Webhook, design.Job, design.Call} {
		others := some(actions, func(a design.Action) bool { return a.Kind == kind && kind != first.Kind && !a.Observes.Is })
		if len(others) == 0 {
			continue
		}
		a := others[0]
		one := scenario{
			name: document.Textf("Duplicate for `%s`", a.Name), comes: document.Textf("`%s` is called again with the same key", a.Name), gets: document.Textf("it does not run"),
			always: effect(a), from: a.Key.From,
		}
		switch kind {
		case design.Message:
			one.comes = document.Textf("a message for `%s` is redelivered", a.Name)
			one.gets = document.Textf("it is acknowledged, and the handler does not run")
		case design.Webhook:
			one.comes, one.gets, one.always = document.Textf("an event for `%s` is redelivered", a.Name), document.Textf("200"), document.Textf("stored once")
		}
		found = append(found, one)
	}
	return found
}

// deaths returns the crash scenarios of the other actions, one for each distinct result.
func deaths(plan design.Plan, actions []design.Action, first design.Action) (all []scenario) {
	others := some(actions, func(a design.Action) bool {
		return a.Name != first.Name && a.Kind != design.Saga && a.Recovery.Known()
	})
	known := death(plan, first)
	for _, one := range alike(others, func(a design.Action) []document.Text {
		if way := death(plan, a); way.gets.String() != known.gets.String() {
			return []document.Text{way.gets}
		}
		return nil
	}) {
		all = append(all, death(plan, one.actions[0]))
	}
	return all
}

// sagaScenarios are a step that fails for a while, and one that fails permanently.
func sagaScenarios(a design.Action) []scenario {
	first, second, last := a.Steps[0], a.Steps[1], a.Steps[len(a.Steps)-1]
	found := []scenario{{
		document.Textf("Failure of `%s`", second.Name), document.Textf("`%s`, the second step of `%s`, fails; the saga is started again", second.Name, a.Name),
		document.Textf("it resumes at `%s`, and ends COMPLETED", second.Name), document.Textf("`%s` is done once", first.Name), placed(a),
	}}
	var undone []document.Text
	for i := len(a.Steps) - 2; i >= 0; i-- {
		if a.Steps[i].Pivot {
			return append(found, scenario{
				document.Textf("Refusal of `%s`", last.Name), document.Textf("`%s` fails permanently", last.Name), document.Textf("it is parked for an operator, as STUCK"),
				document.Textf("nothing is compensated after `%s`", a.Steps[i].Name), placed(a),
			})
		}
		if a.Steps[i].Undo != "" {
			undone = append(undone, mono(a.Steps[i].Name))
		}
	}
	if len(undone) == 0 {
		return found
	}
	return append(found, scenario{
		document.Textf("Refusal of `%s`", last.Name), document.Textf("`%s` fails permanently", last.Name), document.Textf("it ends ROLLED_BACK"),
		document.Textf("%s %s compensated once, in this order", all(undone), verb(len(undone), "is", "are")), placed(a),
	})
}
