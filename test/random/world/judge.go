package world

import (
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/jobs"
)

// verdict is the rule that a fault breaks.
type verdict string

const (
	doubled   verdict = "doubled"   // no effect happens twice
	vanished  verdict = "vanished"  // nothing that is owed is missing, once the operator has done all that is advised
	revived   verdict = "revived"   // nothing takes effect that was given up, skipped or paused
	reordered verdict = "reordered" // order holds as far as it is promised
	causeless verdict = "causeless" // a saga turns back only for a cause in the story
	stalled   verdict = "stalled"   // nothing waits for a restart
	needless  verdict = "needless"  // the operator has work only for a cause in the story
)

var verdicts = []verdict{doubled, vanished, revived, reordered, causeless, stalled, needless}

// fault is a broken rule. Faults with the same text are of one kind.
type fault struct {
	verdict verdict
	text    string
	about   string
}

func (f fault) String() string { return string(f.verdict) + ": " + f.text + ": " + f.about }

// mayPass reports whether time or the operator may still mend a fault.
func (f fault) mayPass() bool { return f.verdict == vanished }

// audit is one comparison of the ledger with what has happened.
type audit struct {
	*world
	lines    map[string]int // of all books
	moved    map[string]int // at the bank, by line
	invoices map[string]int // for each order, as their receiver tells them apart
	found    []fault
	used     usage
	// Until the last deployments, credits may lack their handler, and a consumer that was replaced its retirement.
	noHandler, unretired bool
}

// judge returns all faults, the gravest first. It takes all that is owed for due, except what needs a deployment that may still come.
func (w *world) judge(isDeployed bool) []fault {
	w.excused = usage{}
	a := &audit{
		world: w, lines: make(map[string]int), moved: make(map[string]int), invoices: w.invoices(), used: w.excused,
		noHandler: !isDeployed && !w.program.credits && mentions(w.story, "credit"), unretired: !isDeployed && w.program.replaced && !w.program.retired,
	}
	a.checkCopies()
	a.checkRuns()
	for _, db := range w.databases {
		for _, line := range w.books(db) {
			a.lines[line]++
			effect, _, _ := strings.Cut(line, " ")
			a.expect(a.lines[line] != 2, doubled, "a line of "+effect+" is booked twice", line)
		}
	}
	for _, one := range w.bank.statement() {
		a.moved[one.String()]++
		a.expect(a.moved[one.String()] != 2 || a.used.lets(untilItIsKnown, a.ledger.is(unwarned, one.String())), doubled, "the bank makes a "+one.kind+" twice", one.id)
	}
	for _, one := range w.ledger.intents {
		if one.Has("split") {
			a.checkFees(one)
		}
		switch one.Verb {
		case "send":
			a.checkInvoice(one)
		case "checkout":
			a.checkPurchase(one)
		case "request", "buy", "hook":
			a.checkCall(one)
		}
	}
	for _, r := range w.readers(w.program) {
		if r.topic == topicOrders {
			a.checkReader(r.name)
		}
		a.expect(!w.ledger.unreported[r.name], vanished, "a loss is not reported", r.name)
	}
	a.checkPrices()
	a.checkJobs()
	a.checkStuck()
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	a.found = append(a.found, w.ledger.trespasses...)
	slices.SortStableFunc(a.found, func(a, b fault) int { return slices.Index(verdicts, a.verdict) - slices.Index(verdicts, b.verdict) })
	return a.found
}

// books returns the lines of a database, and then those that the operator has added.
func (w *world) books(db *database) []string {
	lines := w.site.Books(db.number)
	for i := range lines {
		lines[i], _, _ = strings.Cut(lines[i], beforeRun)
	}
	return append(lines, w.ledger.work[db.number].lines...)
}

func (a *audit) expect(holds bool, broken verdict, text, about string) {
	if !holds {
		a.found = append(a.found, fault{broken, text, about})
	}
}

func (a *audit) has(effect string, of *intent) bool { return a.lines[lineOf(effect, of.Name)] > 0 }

func (a *audit) isGivenUp(effect string, of *intent) bool {
	return slices.ContainsFunc(a.ledger.work[:], func(h handwork) bool { return h.givenUp[lineOf(effect, of.Name)] })
}

// owe reports a missing effect.
func (a *audit) owe(exists bool, text, effect string, of *intent) {
	line := lineOf(effect, of.Name)
	a.expect(exists || a.used.lets(lossIsSaid, a.ledger.lost[line]), vanished, text, line)
}

func (a *audit) oweLine(effect string, of *intent) {
	a.owe(a.has(effect, of), "a line of "+effect+" is missing", effect, of)
}

// goneBy returns the exemption by which a consumer need not handle a message, or nil.
func (a *audit) goneBy(consumer string, one sentCopy) *exemption {
	switch {
	case a.ledger.lost[lineOf(consumer, one.id)]:
		return lossIsSaid
	case a.ledger.work[a.homes["shop"].number].erased[lineOf(consumer, one.of.Name)]:
		return erasureDrops
	}
	return nil
}

// mayBePassed reports whether a message has lost its turn at a consumer.
func (a *audit) mayBePassed(consumer string, one sentCopy) bool {
	return a.used.lets(a.ledger.passable[lineOf(consumer, one.id)], true) || a.used.lets(unhandledIsPassed, one.unhandled && !one.of.holds) ||
		a.used.lets(a.goneBy(consumer, one), true)
}

// awaitsHandler reports whether a message may be held behind a credit whose handler is still to be deployed.
func (a *audit) awaitsHandler(consumer string, one sentCopy) bool {
	ahead := a.ledger.copies[a.ledger.from[consumer]:]
	if at := slices.Index(ahead, one); at >= 0 && a.ledger.passable[lineOf(consumer, one.id)] == nil { // a redrive puts it behind the later ones
		ahead = ahead[:at]
	}
	return a.noHandler &&
		slices.ContainsFunc(ahead, func(first sentCopy) bool { return first.unhandled && first.of.account() == one.of.account() })
}

// checkReader checks one consumer of orders, message by message.
func (a *audit) checkReader(name string) {
	shop, owed := a.homes["shop"], a.ledger.copies[a.ledger.from[name]:]
	first := func(of *intent) int { return slices.IndexFunc(owed, func(one sentCopy) bool { return one.of == of }) }
	for _, one := range a.ledger.intents {
		a.expect(!a.has(name, one) || !a.isGivenUp(name, one), revived, "a dropped letter takes effect", lineOf(name, one.Name))
		a.expect(!a.has(name, one) || name != "mailer" || first(one) >= 0, revived, "a message from before the start point is handled", lineOf(name, one.Name))
	}
	books := a.books(shop)
	place := func(one sentCopy) int { return slices.Index(books, lineOf(name, one.of.Name)) }
	isGone := func(one sentCopy) bool { return a.used.lets(a.goneBy(name, one), true) }
	for i, one := range owed {
		line := lineOf(name, one.of.Name)
		if a.isGivenUp(name, one.of) || a.noHandler && one.unhandled || a.awaitsHandler(name, one) && !a.has(name, one.of) {
			continue
		}
		a.expect(a.has(name, one.of) || isGone(one), vanished, "a line of "+name+" is missing", line)
		for _, later := range owed[i+1:] {
			if later.of == one.of && later.cents != one.cents && !a.awaitsHandler(name, later) {
				a.expect(a.ledger.work[shop.number].reused[line] || isGone(one) || isGone(later), vanished, "in "+name+", a reused key makes no letter", line)
			}
			passes := first(later.of) > i && later.of.account() == one.of.account() && place(later) >= 0 && place(later) < place(one)
			passing := lineOf(name, later.of.Name)
			passes = passes && !a.mayBePassed(name, one) && !a.used.lets(untilItIsKnown, a.ledger.is(unwarned, passing))
			a.expect(!passes, reordered, "in "+name+", a message passes an earlier one of its key", passing)
		}
	}
}

// checkInvoice checks the event of an order, and all that follows from it.
func (a *audit) checkInvoice(one *intent) {
	published := a.invoices[one.Name]
	isGone := func(sent sentCopy) bool { // for the consumer that was to publish
		return sent.of == one && !a.has("billing", one) && a.used.lets(a.goneBy("billing", sent), true)
	}
	a.expect(published <= 1, doubled, "an event is published under two keys", one.Name)
	switch {
	case a.isGivenUp("invoice", one):
		a.expect(published == 0, revived, "the event of a dropped letter is published", one.Name)
	case a.isGivenUp("billing", one), a.isGivenUp("billing-2", one): // the other of the two may have published
	case published > 0, a.unretired && !a.has("billing", one):
	case a.has("billing", one), a.has("billing-2", one):
		a.owe(a.used.lets(unpublishedIsListed, one.unpublished) || slices.ContainsFunc(a.ledger.copies, isGone), "the event of a handled message is not published", "invoice", one)
	}
	// A restore keeps the invoice, and loses the reminder that waited. Only another run makes that again.
	runsNoMore := func(sent sentCopy) bool {
		return isGone(sent) || sent.of == one && !a.has("billing", one) && a.awaitsHandler("billing", sent)
	}
	if published > 0 && a.setup.Has("reminders") && (len(a.homes["shop"].restores) == 0 || !slices.ContainsFunc(a.ledger.copies, runsNoMore)) {
		a.oweLine("reminding", one)
	}
	charged := a.moved[lineOf("charge", one.Name)] > 0
	switch {
	case published == 0 || !a.setup.Has("paying"):
	case a.isGivenUp("paying", one):
		a.expect(!charged, revived, "a dropped payment is made", one.Name)
	case charged && a.has("paying", one):
	case a.used.lets(abandons, a.setup.Has("abandon") && a.ledger.is(doubted, lineOf("paying", one.Name))):
	case charged:
		a.owe(false, "a payment is not booked", "paying", one)
	default:
		a.owe(false, "an invoice is not paid", "paying", one)
	}
}

// checkFees expects a fee with each charge, and its refund in a rejected purchase.
func (a *audit) checkFees(one *intent) {
	net := func(prefix string) int {
		return a.moved[lineOf(prefix+"charge", one.Name)] - a.moved[lineOf(prefix+"refund", one.Name)]
	}
	a.owe(net(feeOf) > 0 || net("") <= 0, "a payment lacks its fee", "charge", one)
	a.owe(net(feeOf) <= 0 || !a.has("reject", one), "a rejected purchase keeps its fee", "refund", one)
	a.expect(net(feeOf) >= 0, doubled, "a step is undone more often than done", one.Name)
}

func (a *audit) checkPurchase(one *intent) {
	a.oweLine("selling", one)
	a.expect(!a.has("confirm", one) || !a.has("reject", one), doubled, "a purchase is confirmed and rejected", one.Name)
	reserved := a.lines[lineOf("reserve", one.Name)] - a.lines[lineOf("release", one.Name)]
	charged := a.moved[lineOf("charge", one.Name)] - a.moved[lineOf("refund", one.Name)]
	for _, kind := range []string{"charge", "refund"} {
		a.owe(a.has(kind, one) || a.moved[lineOf(kind, one.Name)] == 0 || one.saga() == "direct", "a payment is not booked", kind, one)
	}
	switch {
	case a.has("confirm", one):
		a.owe(reserved > 0, "a confirmed purchase lacks a step", "reserve", one)
		a.owe(charged > 0 || one.saga() == "layaway", "a confirmed purchase lacks its payment", "charge", one)
		a.expect(len(one.paid) == one.payments(), doubled, "a purchase is confirmed with too few payments", one.Name)
		for number := range one.paid {
			a.expect(a.lines[lineOf("payment", one.paymentNumber(number+1))] > 0 || one.passedByHand, vanished, "a confirmed purchase lacks an event", one.Name)
		}
	case a.has("reject", one):
		a.owe(reserved <= 0, "a step of a rejected purchase is not undone", "release", one)
		a.owe(charged <= 0, "a step of a rejected purchase is not undone", "refund", one)
		a.expect(reserved >= 0 && charged >= 0, doubled, "a step is undone more often than done", one.Name)
		a.expect(a.mayTurnBack(one, a.used), causeless, "a saga turns back", one.Name)
	default:
		a.owe(false, "a saga does not end", "selling", one)
	}
}

// checkPrices expects each version unless a later one has had its turn first, and none after a later one.
func (a *audit) checkPrices() {
	books := a.books(a.homes["shop"])
	place := func(one sentCopy) int { return slices.Index(books, lineOf("pricing", one.of.Name)) }
	for i, one := range a.ledger.prices {
		isStale := false
		for j, other := range a.ledger.prices {
			if other.of.version > one.of.version && place(other) >= 0 {
				a.expect(place(one) < place(other), reordered, "an older version follows a later one", one.of.Name)
				isStale = isStale || j < i || place(one) < 0 &&
					(a.mayBePassed("pricing", one) || a.used.lets(untilItIsKnown, a.ledger.is(unwarned, lineOf("pricing", other.of.Name))))
			}
		}
		if !isStale {
			a.oweLine("pricing", one.of)
		}
	}
}

func (a *audit) checkCall(one *intent) {
	if one.Verb == "request" && !one.answered.IsZero() {
		a.oweLine("request", one)
	}
	if one.Verb == "buy" {
		a.owe(one.answered.IsZero() || a.moved[lineOf("charge", one.Name)] > 0, "a request succeeds without its payment", "charge", one)
	} else if !one.answered.IsZero() || a.has("request", one) {
		a.oweLine("noting", one)
	}
	a.owe(!one.unanswered || a.used.lets(withinRetention, !one.mayBeResent()), "a client that is "+one.OneOf("patient", "eager")+" gets no answer", "answer", one)
}

// checkJobs expects a run for the last time, for each at which the job could run, and for all if it catches up.
func (a *audit) checkJobs() {
	due := a.ledger.work[a.homes["shop"].number].due
	for _, job := range a.jobs() {
		for at := a.began.Truncate(job.every).Add(job.every); !at.After(time.Now()); at = at.Add(job.every) {
			line := job.lineAt(at)
			isOwed := due[line] || job.catchUp == jobs.All || time.Since(at) < job.every
			a.expect(a.lines[line]+a.moved[line] > 0 || a.used.lets(missedTimes, !isOwed), vanished, "a job misses a run of "+job.effect, line)
		}
	}
}

// checkStuck finds advice that leads nowhere. It is the one place where the judge reads what oncebox says, and that excuses nothing.
func (a *audit) checkStuck() {
	for _, db := range a.databases {
		for _, need := range a.operatorAt(db, nil).needs() {
			waits := a.unretired && need.Whose == "billing" || a.noHandler && (need.Kind == triage.DeadLetters || need.Kind == triage.HeldKeys)
			a.expect(waits, vanished, "advice does not end "+string(need.Kind), need.String())
		}
	}
}
