package design

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// UsualRetention and UsualLease are the library's defaults. They are assumed for unprotected actions.
const (
	UsualRetention = 7 * day
	UsualLease     = 30 * time.Second
)

// assumed lists the assumptions made for missing answers, and the consequences if they are wrong.
func (f Facts) assumed() (all []document.Paragraph) {
	assume := func(format string, args ...any) {
		all = append(all, document.Paragraph{Text: document.Textf(format, args...)})
	}
	switch {
	case !f.Language.Known():
		assume("The stack is not specified, so the tables are for PostgreSQL, and the code must be adapted.")
	case !f.Database.Known():
		assume("The system’s data is in PostgreSQL. For another database the tables must be adapted.")
	}
	if some := f.which(Action.clicked); len(some) > 0 {
		assume("Users double-click, and clients retry when they get no answer. So %s must recognise a repeated request by its key.", these(called(some)...))
	}
	if some := f.which(func(one Action) bool { return one.MakerAssumed }); len(some) > 0 {
		assume("The producers for %s make one key for each intent. A resend with a new key takes effect again.", these(called(some)...))
	}
	if !f.Runs.Known() {
		regional := document.Textf("a database in each would know only its own keys")
		for _, one := range f.Actions {
			for _, call := range one.Calls {
				if profile, known := Profile(call.Is); known && profile.Regional {
					regional = document.Textf("%s would not recognise a call that comes from another one", Company(call.Is))
				}
			}
		}
		assume("The system runs in one region. In several, %s.", regional)
	}
	if some := f.which(func(one Action) bool {
		return one.Retention.Is == 0 && !one.ours() && !one.SelfGuarded() && !one.Wiring.Known() && one.Damage.Is.Kind != None
	}); len(some) > 0 {
		assume("A retention of %s is enough. A later duplicate takes effect again in %s.", Lasting(UsualRetention), these(called(some)...))
	}
	if some := f.which(func(one Action) bool {
		return one.Kind == Message && one.enforced() && one.Retention.Is > 0 && one.Horizon.Is == 0 && !one.Served && !isDefault(one.Retention.From)
	}); len(some) > 0 {
		assume("Messages are not redelivered after the retention. If the broker keeps them longer, old messages can take effect again in %s.", these(called(some)...))
	}
	if !f.SecondTry.Known() {
		assume("A duplicate may be rejected immediately while the first attempt is running. Its sender will retry.")
	}
	return all
}

// clicked reports whether users may trigger the action, and no source settles whether they double-click.
func (a Action) clicked() bool {
	if a.Kind == Saga && len(a.Again) > 0 && !slices.ContainsFunc(a.Again, func(one Fact[Sender]) bool { return one.Is == DoubleClick || one.Is == ClientRetry }) {
		return false // no request starts it
	}
	return (a.Kind == Request || a.Kind == Saga) && !slices.ContainsFunc(a.Again, func(one Fact[Sender]) bool {
		return one.Is == DoubleClick || slices.ContainsFunc(one.From, func(place document.Source) bool { return place.By == document.Person })
	})
}

// kind returns the action's kind, inferring it if it is not specified.
func (a Action) kind() Kind {
	switch {
	case a.Kind != "":
		return a.Kind
	case len(a.Steps) > 0:
		return Saga
	case a.Topic.Known() || a.Broker.Known():
		return Message
	}
	return Request
}

// Senders returns who may repeat the action, also those that are only assumed.
func (a Action) Senders() (all []Sender) {
	for _, one := range a.again() {
		all = append(all, one.Is)
	}
	return all
}

// again returns the sources of duplicates, with those typical of the action's kind if they are not specified.
func (a Action) again() []Fact[Sender] {
	if len(a.Again) > 0 && !a.clicked() {
		return a.Again
	}
	var all []Fact[Sender]
	for _, one := range map[Kind][]Sender{
		Message: {Redelivery}, Request: {DoubleClick, ClientRetry}, Saga: {DoubleClick, ClientRetry}, Webhook: {WebhookResend}, Job: {CronOverlap},
	}[a.Kind] {
		all = append(all, Fact[Sender]{Is: one, From: []document.Source{{By: document.Known}}})
	}
	return union(a.Again, all)
}
