package design

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// questions returns what neither the program nor the database can answer, the most important first. Callers ask the
// first few.
func (f Facts) questions() (all []Question) {
	if len(f.Actions) == 0 {
		all = append(all, Question{ID: "actions", Required: true, Example: "charge-card, write-invoice",
			Text: "Which operations can be requested twice, but must take effect once? Give each action a short name."})
	}
	all = append(all, f.stack()...)
	for _, one := range f.Actions {
		if !one.Damage.Known() {
			all = append(all, one.damage())
		}
		if one.Damage.Is.Kind != None {
			all = append(all, f.required(one)...)
		}
	}
	all = append(all, f.once()...)
	for _, one := range f.Actions {
		if one.Damage.Is.Kind != None {
			all = append(all, one.optional()...)
		}
	}
	return append(all, f.surroundings()...)
}

func (a Action) ask(about, example, format string, args ...any) Question {
	return Question{ID: "actions." + a.Name + "." + about, Text: a.Name + ": " + fmt.Sprintf(format, args...), Example: example}
}

// choose sets the answers there are, each with what it means.
func (q *Question) choose(meant ...string) {
	for i := 0; i < len(meant); i += 2 {
		q.Choices, q.Meanings = append(q.Choices, meant[i]), append(q.Meanings, meant[i+1])
	}
}

// required are questions without whose answers a requirement is not met.
func (f Facts) required(a Action) (all []Question) {
	described := !a.isFrom(document.Program) && !a.isFrom(document.Running) // only people know it
	if described && !a.Does.Known() {
		all = append(all, a.ask("does", "writes an invoice for each order", "what does it do?"))
	}
	if described && a.Kind == "" {
		one := a.ask("kind", string(a.kind()), "how is it triggered?")
		one.choose(string(Request), "by a client, over HTTP", string(Message), "by a broker", string(Webhook), "by another company",
			string(Job), "by a schedule", string(Saga), "by the program, in several steps", string(Call), "by the program itself")
		all = append(all, one)
	}
	if described && !a.Key.Known() {
		all = append(all, a.ask("key", "the order's id", "which key identifies the intent, and is the same on every attempt?"))
	}
	if a.Recovery.Is.Path == "" && !(a.bare() && !described) {
		one := a.ask("recovery", string(Ask), "how does it recover if its process dies mid-run?")
		one.choose(string(RollBack), "all its work is one transaction, which rolls back", string(Repeat)+" within 24h", "it is retried; the remote service remembers the key that long",
			string(Ask), "the outcome is looked up at the remote service", string(Decide), "an operator determines the outcome", string(Abandon), "it never runs again")
		all = append(all, one)
	}
	if f.fieldless(a) && !a.bare() {
		all = append(all, a.ask("compare", "cents: another amount is another payment",
			"which fields must be equal under one key, and why? If none, answer `nothing` with a reason."))
	}
	if unreasoned(a.Lease, UsualLease) {
		all = append(all, a.ask("lease", "the slowest run takes a second", "why is its lease %s?", Lasting(a.Lease.Is)))
	}
	if a.Horizon.Is == 0 && unreasoned(a.Retention, UsualRetention) {
		all = append(all, a.ask("retention", "no client retries later than that", "why are its keys kept for %s?", Lasting(a.Retention.Is)))
	}
	for i := range all {
		all[i].Required = true
	}
	return all
}

func (a Action) damage() Question {
	one := a.ask("damage", "money: the customer is charged twice", "what goes wrong if it runs twice? `nothing` is a valid answer.")
	one.choose(string(Money), "a payment is made twice", string(Records), "data is duplicated or wrong",
		string(Patience), "a user is annoyed, for example by a second mail", string(None), "")
	switch {
	case a.pays(), a.dear() && len(a.Writes) == 0:
		one.Assumed = "money: a payment is made twice"
	case len(a.Changes) > 0:
		one.Assumed = "data: " + a.Changes[0].Is + " is changed twice"
	case len(a.Writes) > 0:
		one.Assumed = "data: there is a second " + a.Writes[0].Is.Noun() + " in " + a.Writes[0].Is.Table
	}
	return one
}

// optional are questions that have a sensible assumption.
func (a Action) optional() (all []Question) {
	var silent []string
	for _, one := range a.Compared {
		if one.Why == "" && weight(one.From) != slices.Index(origins, document.Known) {
			silent = append(silent, one.Is)
		}
	}
	if len(silent) > 0 {
		all = append(all, a.ask("compare", silent[0]+": a different value means a different order", "why must this stay the same under one key: %s?", strings.Join(silent, ", ")))
	}
	if a.clicked() {
		one := a.ask("repeated-by", string(DoubleClick), "where do duplicates come from?")
		one.Choices = []string{string(DoubleClick), string(ClientRetry), string(Redelivery), string(WebhookResend), string(CronOverlap), string(LoadBalancer)}
		one.Assumed = string(DoubleClick) + ", " + string(ClientRetry)
		all = append(all, one)
	}
	if a.Key.Is.By == Client && a.Scope.Is == "" {
		one := a.ask("scope", string(User), "in which scope is a client's key unique?")
		one.Choices = []string{string(User), string(Account), string(Tenant), string(Everyone)}
		one.Assumed = string(User)
		all = append(all, one)
	}
	if a.Kind == Request && a.Answers.Is == "full" && !a.Sealed.Is && a.Answers.Why == "" {
		one := a.ask("answers", "an order number, nothing personal", "what do its answers contain? They are stored in clear text.")
		one.Assumed = "nothing personal"
		all = append(all, one)
	}
	return all
}

// once asks for rows that two handlers write.
func (f Facts) once() []Question {
	if f.answeredOnce() {
		return nil
	}
	shared := f.sharedNames()
	if len(shared) == 0 {
		return nil
	}
	return []Question{{ID: "once", Example: shared[0] + ": order_id",
		Text:    fmt.Sprintf("Several handlers write to %s. Which %s must be unique?", strings.Join(shared[:min(len(shared), few)], ", "), f.ByData("columns", "fields")),
		Assumed: "any number of " + f.ByData("rows", "documents")}}
}

// stack asks what a system is built of that has no program here.
func (f Facts) stack() (all []Question) {
	if !f.System.Known() {
		all = append(all, Question{ID: "system", Text: "What is the system called?", Example: "Shop", Assumed: "the system"})
	}
	for _, one := range []struct {
		id, text, example, assumed string
		known                      bool
	}{
		{"stack.language", "Which language is it written in?", "Java", "any language", f.Language.Known()},
		{"stack.framework", "Which framework do its handlers use?", "Spring", "none", f.Framework.Known() || f.Language.Known() && f.inGo()},
		{"stack.database", "Which database holds its data?", "MySQL", "PostgreSQL", f.Database.Known()},
		{"stack.broker", "Which broker delivers its messages?", "RabbitMQ", "any broker", f.Broker.Known() || !slices.ContainsFunc(f.Actions, func(one Action) bool { return one.Kind == Message && !one.Broker.Known() })},
	} {
		if !one.known {
			all = append(all, Question{ID: one.id, Text: one.text, Example: one.example, Assumed: one.assumed})
		}
	}
	return all
}

// surroundings asks where it runs, and what a second try gets.
func (f Facts) surroundings() (all []Question) {
	if !f.Runs.Known() {
		all = append(all, Question{ID: "runs", Text: "Where does it run?", Choices: []string{string(OneServer), string(SeveralServers), string(SeveralRegions)}, Assumed: string(SeveralServers)})
	}
	if !f.SecondTry.Known() {
		all = append(all, Question{ID: "second-try", Text: "A duplicate arrives while the first attempt is running. Refuse it at once, or let it wait?",
			Choices: []string{string(Refused), string(Waits)}, Assumed: string(Refused)})
	}
	return all
}
