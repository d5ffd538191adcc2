package world

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/store"
)

// program is what deployments change. Each process has a copy.
type program struct {
	// options are the words of each database's last deployment.
	options [3]words

	// retention is zero unless the mall has that word.
	retention                time.Duration
	mailer, credits, rekeyed bool
	// mailerSince is when the mailer was added. After a restore, that is its StartAt.
	mailerSince time.Time
	restored    bool
	// The steps of a rebuild: billing-2 is added, billing is removed, and billing is retired.
	rebuilt, replaced, retired bool
	// keysMayChange means that the team accepts what a start is refused for. That lasts until the deployments with the former
	// keys count as ended. Nobody removes the names from accepted.
	keysMayChange bool
	accepted      []string
	// renamed has the former names of the performers, endpoints and webhooks that have a new one.
	renamed words
}

// nameOf returns today's name of a performer, an endpoint or a webhook.
func (p program) nameOf(first string) string {
	if p.renamed.Has(first) {
		return first + "-2"
	}
	return first
}

func (p program) configure(c *oncebox.Settings, r reader, database int) {
	c.Retention = p.retention
	options := p.options[database]
	if options.Has("lanes") {
		c.Concurrency = 4
	}
	if options.Has("hold") {
		c.Defer.OnDead = consumer.HoldKey
	} else if options.Has("continue") {
		c.Defer.OnDead = consumer.ContinueKey
	}
	if r.topic == topicOrders || r.topic == topicInvoices {
		c.NoDefer = options.Has("no-defer")
	}
	if r.topic != topicOrders {
		return
	}
	if options.Has("batch") {
		c.Batch = 10
	}
	c.StartNow, c.Accept, c.Beside = r.name == "mailer", p.accepted, []string{"auditing"} // that one is no part of the service
	if c.StartNow && p.restored {
		c.StartNow, c.StartAt = false, p.mailerSince
	}
	if r.name == "billing-2" && !p.retired {
		c.Rebuilds, c.StartAt = "billing", time.Unix(0, 0) // all that is left
	}
}

// deploy restarts a service with the options that the step names.
func (w *world) deploy(s step) {
	db := w.homes[s.Name]
	if !w.isUp(db) {
		return
	}
	w.program.options[db.number] = s.Words
	if db == w.homes["shop"] {
		w.ledger.endHolding(s.Words)
	}
	for _, r := range w.readers(w.program) {
		if s.HasAny("lanes", "hold") && w.homes[r.service] == db && !w.readsItself(r) {
			w.site.PrepareLanes(r.name, r.topic)
		}
	}
	w.restart(db, s.Has("roll"))
}

// holdsKey reports whether a dead letter holds the key of an order or a price, under the words of a deployment. By default, a later version
// of a price goes on, and makes the letter stale.
func holdsKey(options words, of *intent) bool {
	return options.Has("hold") || !options.Has("continue") && of.Verb != "price"
}

// holdsKey reports whether that is so in every process of the shop.
func (w *world) holdsKey(of *intent) bool {
	shop := w.homes["shop"]
	continues := func(p *process) bool { return !holdsKey(p.program.options[shop.number], of) }
	return holdsKey(w.program.options[shop.number], of) && !slices.ContainsFunc(shop.processes, continues)
}

// change deploys a change to the shop, if that is up and the flag is not set yet.
func (w *world) change(flag *bool) (changed bool) {
	if *flag || !w.isUp(w.homes["shop"]) {
		return false
	}
	*flag = true
	w.restart(w.homes["shop"], false)
	return true
}

// addMailer adds a consumer that starts now. A service that loops feed refuses that, as it does a rebuild.
func (w *world) addMailer(step) {
	if w.setup.Has("fed") {
		return
	}
	if !w.program.mailer {
		w.pass(time.Millisecond) // so that the time tells earlier messages from later ones
		w.program.mailerSince = time.Now()
	}
	if w.change(&w.program.mailer) {
		w.ledger.from["mailer"] = len(w.ledger.copies)
	}
}

func (w *world) rebuild(step) {
	if !w.setup.Has("fed") && w.change(&w.program.rebuilt) {
		w.ledger.beginRebuild(w.isDeleted)
	}
}

// replace removes the consumer that has been rebuilt.
func (w *world) replace(step) {
	if w.program.rebuilt {
		w.change(&w.program.replaced)
	}
}

// retire retires the consumer that has been replaced, with all that it has left, and ends the rebuild.
func (w *world) retire(step) {
	shop := w.homes["shop"]
	if !w.program.replaced || w.program.retired || !w.isUp(shop) || !shop.restoredFrom.IsZero() {
		return
	}
	w.skip(census.QuietAfter + time.Minute)
	o := w.operatorAt(shop, nil)
	retirement := repair.RetireConsumer{Name: "billing", Drop: true}
	if !o.heed(retirement) {
		return
	}
	o.do(retirement)
	w.ledger.notePause("billing", false)
	w.change(&w.program.retired)
}

// heed reads the dry run of a retirement, and reports whether nothing speaks against it.
func (o operator) heed(retirement repair.RetireConsumer) bool {
	ctx := context.Background()
	plan, _ := retirement.Plan(ctx, o.store) // the command itself shows a refusal
	var said string
	for _, one := range plan.Remarks {
		said += one.Text(repair.Line) + "\n"
	}
	if o.tell("the dry run says: %q", said); strings.Contains(said, "let it finish first") {
		return false
	}
	letters, err := o.store.Repairs.ListLetters(ctx, store.LetterQuery{Consumer: retirement.Name}, most)
	check(err)
	for _, one := range letters {
		whole, err := o.store.Repairs.FindLetter(ctx, one.ID)
		check(err)
		if strings.Contains(said, "anything for letter "+dedup.ClaimID(one.ID).String()) {
			o.ledger.intent(idIn(whole.Payload)).unpublished = true
		}
	}
	for _, one := range o.ledger.intents { // they wait behind the first message of their type
		one.unpublished = one.unpublished || one.Has("credit") && !o.isBooked("billing", one) && strings.Contains(said, "behind letter")
	}
	return true
}

// rekey changes the keys of orders. The operator first makes sure that no earlier message waits. A careless team just deploys the
// change, and rolls back if it is refused.
func (w *world) rekey(s step) {
	shop := w.homes["shop"]
	if s.Has("careless") && !w.program.rekeyed && w.isUp(shop) {
		w.halt(shop)
		w.program.rekeyed = true
		w.program.rekeyed = w.tryLaunch(shop) == nil
		w.supervise()
		return
	}
	if w.program.rekeyed || !w.isAllUp() || w.ledger.hasPause() || w.ledger.hasCause() {
		return
	}
	w.pass(rest)
	if len(w.judge(true)) > 0 {
		return
	}
	w.ledger.endResending()
	w.program.keysMayChange = true
	w.program.rekeyed = true
	w.restart(shop, false)
}

// rename gives a performer, an endpoint or a webhook a new name. The team just deploys the change, and rolls back if it is refused.
func (w *world) rename(s step) {
	shop, former := w.homes["shop"], w.program.renamed
	if former.Has(s.Name) || !w.isUp(shop) {
		return
	}
	w.halt(shop)
	w.program.renamed = slices.Concat(former, words{s.Name})
	if err := w.launchOnce(shop); err != nil {
		w.tell("it is refused: %v", err)
		w.program.renamed = former
	}
	w.supervise()
}

// fix ends the causes for which messages have failed so far, and those of the pauses. Credits get their handler.
func (w *world) fix(step) {
	if slices.ContainsFunc(w.ledger.intents, func(one *intent) bool { return one.Has("credit") }) {
		w.change(&w.program.credits)
	}
	w.ledger.fix()
}
