package world

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// ledger knows what is owed, from what producers have sent and what the operator has done. It never asks oncebox.
type ledger struct {
	// Only the story's goroutine uses these.
	intents []*intent
	copies  []sentCopy     // the topic of orders
	prices  []sentCopy     // and that of prices
	from    map[string]int // the first of the copies that is for a consumer
	work    [3]handwork    // by database
	// deleted has the messages that the broker has deleted before a consumer's ack, and unreported the consumers whose loss is not known yet.
	deleted    map[string][]site.Message
	unreported map[string]bool
	// lost has those messages once the operator has given them up, and their effects. passable has the messages that have lost their turn.
	// Both name a message by the line of its consumer and its ID.
	lost     map[string]bool
	passable map[string]*exemption
	// warned has the consumers whose last pause has said that sagas will turn back.
	warned map[string]bool

	mu         sync.Mutex // guards the rest
	byName     map[string]*intent
	numbers    int
	causes     map[string]bool // the intents and formats that fail, and the consumers whose pause still has its reason
	runs       map[string]int  // by line
	paused     map[string]time.Time
	marks      map[marked]bool
	began      map[string]time.Time // by the name of a run
	trespasses []fault
}

// mark is something that the story has done to one line or intent.
type mark int

const (
	failed   mark = iota // the line's handler has failed for a lasting cause
	upset                // a call for the line has met a fault of the bank
	spoiled              // that fault was an answer which the bank may give to each retry
	doubted              // the line's payment has met a fault of the bank, its process or its database
	rejected             // the intent was refused by the depot or the bank, or canceled
	refused              // the broker has refused an event of the intent for a lasting cause
	unwarned             // the message was read, or the movement made, on a database that had gone back, before anybody knew
)

type marked struct {
	mark mark
	name string
}

func (l *ledger) mark(as mark, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks[marked{as, name}] = true
}

func (l *ledger) is(as mark, name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.marks[marked{as, name}]
}

// intent is an order, a purchase or a call, as its step describes it. Only that step is used by handlers.
type intent struct {
	step
	sent time.Time
	// final means that its producer sends it no more.
	final bool
	// unpublished means that a retirement has named its letter as one for which nothing was published.
	unpublished bool
	// holds means that the shop has had HoldKey ever since an order or a price was sent.
	holds bool
	// version is that of a price.
	version int
	// paid has the times of a purchase's payments. passedByHand means that the operator has marked the wait for one as done.
	paid         []time.Time
	passedByHand bool
	// waited is for how long the commands of a purchase could not be answered. turnsBack is why it may turn back, or nil.
	waited    time.Duration
	turnsBack *exemption
	// A call is unanswered while its client tries, and held while it gets 409. answered is the time of its last success.
	unanswered, held bool
	answered         time.Time
	// refusals counts the answers to a call that were no success, and refused is the time of the last.
	refusals int
	refused  time.Time
}

// sentCopy is one message of an order or a price.
type sentCopy struct {
	of    *intent
	id    string
	at    time.Time
	cents int
	// unhandled means that its type had no handler yet.
	unhandled bool
}

// handwork is what the operator has done and seen in a database. A restore takes it back.
type handwork struct {
	lines []string
	// By line: the dropped letters, those of a reused key, what an erasure may have dropped, and the runs that jobs owe.
	givenUp, reused, erased, due map[string]bool
}

func (h handwork) clone() handwork {
	return handwork{slices.Clone(h.lines), maps.Clone(h.givenUp), maps.Clone(h.reused), maps.Clone(h.erased), maps.Clone(h.due)}
}

func lineOf(effect, id string) string { return effect + " " + id }

func newLedger() *ledger {
	l := &ledger{
		from: make(map[string]int), byName: make(map[string]*intent), causes: make(map[string]bool), runs: make(map[string]int),
		paused: make(map[string]time.Time), marks: make(map[marked]bool), began: make(map[string]time.Time), warned: make(map[string]bool),
		deleted: make(map[string][]site.Message), unreported: make(map[string]bool), lost: make(map[string]bool), passable: make(map[string]*exemption),
	}
	for i := range l.work {
		l.work[i] = handwork{nil, map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}}
	}
	return l
}

// begin returns nil if the step's name is taken.
func (l *ledger) begin(s step) *intent {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName[s.Name] != nil {
		return nil
	}
	one := &intent{step: s, sent: time.Now()}
	l.intents, l.byName[s.Name] = append(l.intents, one), one
	if s.HasAny("broken", "failing", "declined", "unbooked", "no-stock") {
		l.causes[s.Name] = true
	}
	if s.HasAny("bounced", "oversized") {
		l.causes[eventsOf(s.Name)] = true
	}
	return one
}

// intent returns one that was never sent for an unknown name.
func (l *ledger) intent(name string) *intent {
	l.mu.Lock()
	defer l.mu.Unlock()
	if one := l.byName[name]; one != nil {
		return one
	}
	return &intent{final: true}
}

// mayBeResent keeps producers within the retention; see [withinRetention].
func (i *intent) mayBeResent() bool { return !i.final && time.Since(i.sent) < 6*day }

// backsOff is for the client of "buy", which tries once an hour after three failures, unless it is eager.
func (i *intent) backsOff() bool {
	return i.Verb == "buy" && !i.Has("eager") && i.refusals >= 3 && time.Since(i.refused) < time.Hour
}

// lineOfCall returns the line in which a charge or a refund is booked.
func (i *intent) lineOfCall(kind string) string {
	if i.Verb == "send" {
		kind = "paying"
	}
	return lineOf(kind, i.Name)
}

func (i *intent) account() string { return i.OneOf("account", "other-account") }

func (i *intent) email() string { return i.Name + "@example.com" }

func (i *intent) saga() string { return i.OneOf("card", "transfer", "layaway", "direct") }

// payments returns how many a purchase awaits, and commands how many it sends on its way forward.
func (i *intent) payments() int { return map[string]int{"transfer": 1, "layaway": 2}[i.saga()] }
func (i *intent) commands() int {
	return map[string]int{"card": 2, "transfer": 2, "layaway": 1, "direct": 2}[i.saga()] // a call to the bank counts as one
}

func (i *intent) paymentNumber(n int) string { return fmt.Sprint(i.Name, "p", n) }

func (i *intent) isPaidInTime() bool {
	return len(i.paid) == i.payments() && !slices.ContainsFunc(i.paid, func(at time.Time) bool { return at.Sub(i.sent) >= paymentTimeout })
}

// endResending is for a change of keys; see [stableKey].
func (l *ledger) endResending() {
	for _, one := range l.copies {
		one.of.final = true
	}
}

func (l *ledger) endHolding(options words) {
	for _, one := range l.intents {
		one.holds = one.holds && holdsKey(options, one)
	}
}

// beginRebuild owes the rebuild all that the broker still has.
func (l *ledger) beginRebuild(isDeleted func(time.Time) bool) {
	first := 0
	for first < len(l.copies) && isDeleted(l.copies[first].at) {
		first++
	}
	l.from["billing-2"] = first
}

// movesSagas reports whether a consumer takes the answers or the payments of purchases.
func movesSagas(consumer string) bool {
	return slices.Contains([]string{"answering", "clearing", "deposit", "balance"}, consumer)
}

// beginRun returns the name of a handler's run that publishes.
func (l *ledger) beginRun() string {
	name := l.freshNumber()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.began[name] = time.Now()
	return name
}

func (l *ledger) timeOfRun(name string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.began[name]
}

// trespass notes a fault that the end of the story won't show.
func (l *ledger) trespass(found fault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trespasses = append(l.trespasses, found)
}

func (l *ledger) freshNumber() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.numbers++
	return fmt.Sprint("n", l.numbers)
}

// newFormat returns one that can't be read until the next fix.
func (l *ledger) newFormat() string {
	format := l.freshNumber()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.causes[format] = true
	return format
}

func (l *ledger) isReadable(o order) bool { return l.isFixed(o.Format) }

// isFixed reports whether an intent, a format or a paused consumer has no cause left.
func (l *ledger) isFixed(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.causes[name]
}

func (l *ledger) hasCause() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.causes) > 0
}

func (l *ledger) fix() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.causes)
}

// failureOf returns the error of a handler that has written a line.
func (l *ledger) failureOf(effect, id string) error {
	one := l.intent(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs[lineOf(effect, id)]++
	switch {
	case one.Has("flaky") && movementOf(effect) == "" && l.runs[lineOf(effect, id)] <= 2:
		return errors.New("try again")
	case !l.causes[id]:
	case one.Has("broken") && (effect == "billing" || effect == "pricing"):
		l.marks[marked{failed, lineOf(effect, id)}] = true
		return dedup.Permanent(errors.New("a bug"))
	case one.Has("no-stock") && effect == "reserve":
		l.marks[marked{rejected, id}] = true
		return dedup.Permanent(errors.New("no stock"))
	case one.Has("failing") && slices.Contains([]string{"billing", "billing-2", "auditing", "reserve"}, effect), one.Has("unbooked") && effect == "paying":
		l.marks[marked{failed, lineOf(effect, id)}] = true
		return errors.New("a table is missing")
	}
	return nil
}

// failsBetweenCalls is true once for each flaky payment or refund.
func (l *ledger) failsBetweenCalls(kind, id string) bool {
	one := l.intent(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs[lineOf(feeOf+kind, id)]++
	if !one.Has("flaky") || l.runs[lineOf(feeOf+kind, id)] > 1 {
		return false
	}
	l.marks[marked{doubted, one.lineOfCall(kind)}] = true
	return true
}

func (l *ledger) declines(id string) bool {
	one := l.intent(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !one.Has("declined") || !l.causes[id] {
		return false
	}
	l.marks[marked{rejected, id}], l.marks[marked{failed, one.lineOfCall("charge")}] = true, true
	return true
}

func (l *ledger) notePause(consumer string, paused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !paused {
		delete(l.paused, consumer)
		delete(l.causes, consumer)
	} else if l.paused[consumer].IsZero() {
		l.paused[consumer], l.causes[consumer] = time.Now(), true
	}
}

func (l *ledger) hasPause() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.paused) > 0
}

// noteRun is called when a handler starts.
func (l *ledger) noteRun(consumer, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if since, paused := l.paused[consumer]; paused && time.Since(since) > servicestate.ObeyedWithin {
		l.trespasses = append(l.trespasses, fault{revived, "a handler starts in a pause", lineOf(consumer, id)})
	}
}

func (l *ledger) isPaused(consumer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.paused[consumer].IsZero()
}
