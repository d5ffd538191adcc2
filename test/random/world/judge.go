package world

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
)

// verdict is the rule that a fault breaks.
type verdict string

const (
	doubled   verdict = "doubled"   // no effect happens twice
	vanished  verdict = "vanished"  // nothing that is owed is missing, once the operator has done all that is advised
	revived   verdict = "revived"   // nothing takes effect that was given up, skipped or paused
	reordered verdict = "reordered" // order holds as far as it is promised
	causeless verdict = "causeless" // a saga turns back only for a cause in the story
)

var verdicts = []verdict{doubled, vanished, revived, reordered, causeless}

// fault is a broken rule. Faults with the same text are of one kind.
type fault struct {
	verdict verdict
	text    string
	about   string
}

func (f fault) String() string { return string(f.verdict) + ": " + f.text + ": " + f.about }

// mayPass reports whether time or the operator may still mend a fault.
func (f fault) mayPass() bool { return f.verdict == vanished }

// The exemptions are all that the ledger lets go, or that stories leave out. Each is a sentence of docs/guarantees.md.
const (
	// A producer resends for six days at most.
	withinRetention = "This covers only writes in the handler's transaction, under a stable [key](consumers.md#keys), within the"
	// After a change of keys, no producer resends what it has sent before.
	stableKey = withinRetention
	// Nor is a backup from before it restored, if a receiver goes by IDs that derive from those keys.
	backupAfterRekey = "A restore to before a change of keys gives events other IDs, and the service warns of that."
	// An event may take effect twice if its relay is killed, and the next one comes after the broker has deleted it.
	copyOutlasts = "A relay's copy that comes later than that runs again, and the relay warns."
	// An order that the operator has seen as a dead letter may have been passed.
	lettersArePassed = "Without `HoldKey`, later messages overtake a dead letter"
	// So may a credit.
	unhandledIsPassed = "They always overtake a message whose type has never had a handler."
	// A saga may time out once a fault has met a payment whose outcome only an operator can find out.
	unknownWaits = "Otherwise it may need an operator."
	// With Abandon, nothing is owed for an invoice once a fault has met the payments.
	abandons = "An unknown outcome is repeated only if the [recovery path](payments.md#recovery-paths) allows it."
	// Nothing more is owed for an order whose messages an erasure has dropped.
	erasureDrops = "and messages that `erase --drop` removes, are never handled."
	// Nor for one that was old enough to be among a loss, once `oncebox stuck` has named that.
	lossIsSaid = "If the broker deletes messages that a consumer has not read, the service reports that until an operator answers."
	// A saga may time out once its answer or its payment is among such a loss, or one of them or its command has waited past its consumer's retention.
	goneHoldsNothing = "One that has become a dead letter, or whose loss an operator has acknowledged, holds no timeout."
	// No event is owed if the retirement of a rebuilt consumer has named its letter.
	unpublishedIsListed = "Retiring the earlier consumer lists its dead letters for which neither has published."
)

var exemptions = []string{
	withinRetention, stableKey, backupAfterRekey, copyOutlasts, lettersArePassed, unhandledIsPassed, unknownWaits, abandons, erasureDrops,
	lossIsSaid, goneHoldsNothing, unpublishedIsListed,
}

// audit is one comparison of the ledger with what has happened.
type audit struct {
	*world
	lines    map[string]int // of all books
	moved    map[string]int // at the bank, by line
	invoices map[string]int // for each order, as their receiver tells them apart
	found    []fault
}

// judge returns all faults, the gravest first. It takes all that is owed for due.
func (w *world) judge() []fault {
	a := &audit{world: w, lines: make(map[string]int), moved: make(map[string]int), invoices: w.invoices()}
	late := w.lateCopies()
	for _, db := range w.databases {
		for _, line := range w.books(db) {
			a.lines[line]++
			effect, id, _ := strings.Cut(line, " ")
			a.expect(a.lines[line] != 2 || late[id], doubled, "a line of "+effect+" is booked twice", line)
		}
	}
	for _, one := range w.bank.statement() {
		a.moved[one.String()]++
		a.expect(a.moved[one.String()] != 2 || late[one.id], doubled, "the bank makes a "+one.kind+" twice", one.id)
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
		case "price":
			a.checkPrice(one)
		default:
			a.checkCall(one)
		}
	}
	for _, r := range w.readers(w.program) {
		if r.topic == topicOrders {
			a.checkReader(r.name)
		}
		a.expect(!w.ledger.losses[r.name], vanished, "a loss is not reported", r.name)
	}
	a.checkJob()
	a.checkStuck()
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	a.found = append(a.found, w.ledger.trespasses...)
	slices.SortStableFunc(a.found, func(a, b fault) int { return slices.Index(verdicts, a.verdict) - slices.Index(verdicts, b.verdict) })
	return a.found
}

// lateCopies returns the intents whose event a killed relay has left unsaved, for longer than the broker keeps it; see [copyOutlasts].
func (w *world) lateCopies() map[string]bool {
	late, first := make(map[string]bool), make(map[string]time.Time)
	if !mentions(w.story, "kill") || w.program.rebuilt || w.keeps() == 0 {
		return late
	}
	for _, one := range slices.Concat(w.site.Stored(topicInvoices), w.site.Stored(topicNotes)) {
		if at, has := first[one.ID]; !has {
			first[one.ID] = one.At
		} else if one.At.Sub(at) > w.keeps() && one.Metadata[headers.Redrive] == "" {
			late[idIn(one.Payload)] = true
		}
	}
	return late
}

// books returns the lines of a database, and then those that the operator has added.
func (w *world) books(db *database) []string {
	return slices.Concat(w.site.Books(db.number), w.ledger.work[db.number].lines)
}

func (w *world) invoices() map[string]int {
	counts, keys := make(map[string]int), make(map[string]bool)
	for _, one := range w.site.Stored(topicInvoices) {
		var event invoice
		check(json.Unmarshal(one.Payload, &event))
		key := event.Number
		if w.setup.Has("message-ids") {
			key = one.ID
		}
		if !keys[key] {
			keys[key] = true
			counts[event.ID]++
		}
	}
	return counts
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
	a.expect(exists || of.lost, vanished, cmp.Or(of.risk, text), lineOf(effect, of.Name))
}

func (a *audit) oweLine(effect string, of *intent) {
	a.owe(a.has(effect, of), "a line of "+effect+" is missing", effect, of)
}

// checkReader checks the lines of one consumer of orders.
func (a *audit) checkReader(name string) {
	var owed []*intent
	for _, one := range a.ledger.copies[a.ledger.from[name]:] {
		if !slices.Contains(owed, one.of) {
			owed = append(owed, one.of)
		}
	}
	for _, one := range a.ledger.intents {
		switch {
		case a.isGivenUp(name, one):
			a.expect(!a.has(name, one), revived, "a dropped letter takes effect", lineOf(name, one.Name))
		case one.erased:
		case slices.Contains(owed, one):
			a.oweLine(name, one)
		case name == "mailer":
			a.expect(!a.has(name, one), revived, "a message from before the start point is handled", lineOf(name, one.Name))
		}
	}
	books := a.site.Books(a.homes["shop"].number)
	place := func(one *intent) int { return slices.Index(books, lineOf(name, one.Name)) }
	for i, earlier := range owed {
		if earlier.passable[name] || earlier.Has("credit") || earlier.erased || earlier.lost {
			continue
		}
		for _, later := range owed[i+1:] {
			passes := later.account() == earlier.account() && place(later) >= 0 && place(later) < place(earlier)
			a.expect(!passes, reordered, cmp.Or(earlier.risk, "in "+name+", a message passes an earlier one of its key"), lineOf(name, later.Name))
		}
	}
}

// checkInvoice checks the event of an order, and all that follows from it.
func (a *audit) checkInvoice(one *intent) {
	published := a.invoices[one.Name]
	a.expect(published <= 1, doubled, "an event is published under two keys", one.Name)
	switch {
	case a.isGivenUp("invoice", one):
		a.expect(published == 0, revived, "the event of a dropped letter is published", one.Name)
	case a.isGivenUp("billing", one), a.isGivenUp("billing-2", one), one.erased && a.program.rebuilt: // the other of the two may have published
	case a.has("billing", one), a.has("billing-2", one):
		a.owe(published > 0 || one.unpublished, "the event of a handled message is not published", "invoice", one)
	}
	if published > 0 && a.setup.Has("reminders") && !one.erased {
		a.oweLine("reminding", one)
	}
	charged := a.moved[lineOf("charge", one.Name)] > 0
	switch {
	case published == 0 || !a.setup.Has("paying"):
	case a.isGivenUp("paying", one):
		a.expect(!charged, revived, "a dropped payment is made", one.Name)
	case a.setup.Has("abandon") && (a.ledger.doubts || one.HasAny("flaky", "unbooked")):
	case charged:
		a.owe(a.has("paying", one), "a payment is not booked", "paying", one)
	default:
		a.owe(false, "an invoice is not paid", "charge", one)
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
	case a.has("reject", one):
		a.owe(reserved <= 0, "a step of a rejected purchase is not undone", "release", one)
		a.owe(charged <= 0, "a step of a rejected purchase is not undone", "refund", one)
		a.expect(reserved >= 0 && charged >= 0, doubled, "a step is undone more often than done", one.Name)
		a.expect(a.ledger.hasCauseToTurnBack(one), causeless, "a saga turns back after "+cmp.Or(one.hindrance, "nothing"), one.Name)
	default:
		a.owe(false, "a saga does not end", "confirm", one)
	}
}

// checkPrice expects the latest version, and none after a later one.
func (a *audit) checkPrice(one *intent) {
	books := a.site.Books(a.homes["shop"].number)
	place := func(of *intent) int { return slices.Index(books, lineOf("pricing", of.Name)) }
	isLatest := true
	for _, other := range a.ledger.intents {
		if other.version > one.version {
			isLatest = false
			a.expect(place(other) < 0 || place(one) < place(other), reordered, "an older version follows a later one", one.Name)
		}
	}
	if isLatest {
		a.oweLine("pricing", one)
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
	a.owe(!one.unanswered || !one.mayBeResent(), "a client that is "+one.OneOf("patient", "eager")+" gets no answer", "answer", one)
}

func (a *audit) checkJob() {
	last := time.Now().Add(-time.Minute).Truncate(time.Hour)
	if a.setup.Has("job") && last.After(a.began) {
		ran := a.lines[closingOf(last)]+a.lines[closingOf(last.Add(time.Hour))] > 0
		a.expect(ran, vanished, "a job misses its last run", closingOf(last))
	}
	if a.shopPays("dues") && last.After(a.began) {
		paid := a.bank.has("charge", duesOf(last)) || a.bank.has("charge", duesOf(last.Add(time.Hour)))
		a.expect(paid, vanished, "a job misses its last payment", duesOf(last))
	}
}

// checkStuck finds advice that leads nowhere. It is the one place where the judge reads what oncebox says, and that excuses nothing.
func (a *audit) checkStuck() {
	for _, db := range a.databases {
		for _, need := range a.operatorAt(db, nil).needs() {
			a.expect(false, vanished, "advice does not end "+string(need.Kind), need.String())
		}
	}
}
