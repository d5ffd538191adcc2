package world

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/lifecycle"
)

// ledger knows what is owed, from what producers have sent and what the operator has done. It never asks oncebox.
type ledger struct {
	// Only the story's goroutine uses these.
	intents []*intent
	copies  []sentCopy     // the topic of orders
	from    map[string]int // the first of the copies that is for a consumer
	work    [3]handwork    // by database
	doubts  bool           // a payment may wait for an operator
	// losses has the consumers that had a backlog while the broker deleted messages: true if one was certainly theirs, until that is reported.
	losses map[string]bool
	// warned has the consumers whose last pause has said that sagas will turn back.
	warned map[string]bool

	mu         sync.Mutex // guards the rest
	byName     map[string]*intent
	numbers    int
	causes     map[string]bool // the intents and formats that fail, and the consumers whose pause still has its reason
	runs       map[string]int  // by line
	paused     map[string]time.Time
	excused    map[string]bool // the purchases that have a cause to turn back
	trespasses []fault
}

// intent is an order, a purchase or a call, as its step describes it. Only that step is used by handlers.
type intent struct {
	step
	sent time.Time
	// final means that its producer sends it no more.
	final bool
	// risk says how one of its messages may have been lost unread, or is "". It is no excuse, and only names the fault.
	risk string
	// deleted means that the broker may have deleted one of its messages unread, and lost that the operator has since given such up.
	deleted, lost bool
	// unpublished means that a retirement has named its letter as one for which nothing was published.
	unpublished bool
	// holds means that the shop has had HoldKey ever since an order was sent. passable has the consumers in which it has lost its turn.
	holds    bool
	passable map[string]bool
	// erased means that an erasure has dropped all of an order that was waiting.
	erased bool
	// version is that of a price.
	version int
	// paid has the times of a purchase's payments.
	paid []time.Time
	// hindrance is what else a purchase has met that is no cause to turn back, or "".
	hindrance string
	// A call is unanswered while its client tries, and held while it gets 409. answered is the time of its last success.
	unanswered, held bool
	answered         time.Time
	// refusals counts the answers to a call that were no success, and refused is the time of the last.
	refusals int
	refused  time.Time
}

type sentCopy struct {
	of *intent
	at time.Time
}

// handwork is what the operator has done in a database. A restore takes it back.
type handwork struct {
	lines   []string
	givenUp map[string]bool // by line
}

func (h handwork) clone() handwork { return handwork{slices.Clone(h.lines), maps.Clone(h.givenUp)} }

func lineOf(effect, id string) string { return effect + " " + id }

func newLedger() *ledger {
	l := &ledger{
		from: make(map[string]int), byName: make(map[string]*intent), causes: make(map[string]bool), runs: make(map[string]int),
		paused: make(map[string]time.Time), excused: make(map[string]bool), losses: make(map[string]bool), warned: make(map[string]bool),
	}
	for i := range l.work {
		l.work[i].givenUp = make(map[string]bool)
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
	one := &intent{step: s, sent: time.Now(), passable: make(map[string]bool)}
	l.intents, l.byName[s.Name] = append(l.intents, one), one
	if s.HasAny("broken", "failing", "declined", "unbooked", "no-stock") {
		l.causes[s.Name] = true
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
	return &intent{final: true, passable: make(map[string]bool)}
}

// mayBeResent keeps producers within the retention; see [withinRetention].
func (i *intent) mayBeResent() bool { return !i.final && time.Since(i.sent) < 6*day }

// backsOff is for the client of "buy", which tries once an hour after three failures, unless it is eager.
func (i *intent) backsOff() bool {
	return i.Verb == "buy" && !i.Has("eager") && i.refusals >= 3 && time.Since(i.refused) < time.Hour
}

func (i *intent) account() string { return i.OneOf("account", "other-account") }

func (i *intent) email() string { return i.Name + "@example.com" }

func (i *intent) saga() string { return i.OneOf("card", "transfer", "layaway", "direct") }

// payments returns how many a purchase awaits, and commands how many it sends on its way forward.
func (i *intent) payments() int { return map[string]int{"transfer": 1, "layaway": 2}[i.saga()] }
func (i *intent) commands() int {
	return map[string]int{"card": 2, "transfer": 2, "layaway": 1, "direct": 2}[i.saga()] // a call to the bank counts as one
}

func (i *intent) isPaidInTime() bool {
	return len(i.paid) == i.payments() && !slices.ContainsFunc(i.paid, func(at time.Time) bool { return at.Sub(i.sent) >= paymentTimeout })
}

// endResending is for a change of keys; see [stableKey].
func (l *ledger) endResending() {
	for _, one := range l.copies {
		one.of.final = true
	}
}

func (l *ledger) endHolding() {
	for _, one := range l.intents {
		one.holds = false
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

// noteDeletion is for a consumer that had a backlog while the broker deleted the messages from before a time.
func (l *ledger) noteDeletion(consumer string, before time.Time, isCertain bool) {
	l.losses[consumer] = l.losses[consumer] || isCertain
	for _, one := range l.intents {
		one.deleted = one.deleted || !one.sent.After(before)
	}
}

// movesSagas reports whether a consumer takes the answers or the payments of purchases.
func movesSagas(consumer string) bool {
	return slices.Contains([]string{"answering", "clearing", "deposit", "balance"}, consumer)
}

// giveUpLost is what the operator does about a reported loss. It reports whether the consumer can have had one.
func (l *ledger) giveUpLost(consumer string) bool {
	_, may := l.losses[consumer]
	if may {
		l.losses[consumer] = false
		for _, one := range l.intents {
			one.lost = one.deleted
			if one.lost && movesSagas(consumer) {
				l.excuse(one.Name)
			}
		}
	}
	return may
}

func (l *ledger) excuse(purchase string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.excused[purchase] = true
}

func (l *ledger) hasCauseToTurnBack(purchase *intent) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.excused[purchase.Name] || l.doubts || !purchase.isPaidInTime()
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
		return dedup.Permanent(errors.New("a bug"))
	case one.Has("no-stock") && effect == "reserve":
		l.excused[id] = true
		return dedup.Permanent(errors.New("no stock"))
	case one.Has("failing") && slices.Contains([]string{"billing", "billing-2", "auditing", "reserve"}, effect), one.Has("unbooked") && effect == "paying":
		l.excused[id] = true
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
	l.excused[id] = true
	return true
}

func (l *ledger) declines(id string) bool {
	one := l.intent(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !one.Has("declined") || !l.causes[id] {
		return false
	}
	l.excused[id] = true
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

// hasWarnedPause reports whether the operator knows that sagas turn back for a pause.
func (l *ledger) hasWarnedPause() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(l.warned)), func(consumer string) bool { return l.warned[consumer] && l.isPaused(consumer) })
}

// noteRun is called when a handler starts.
func (l *ledger) noteRun(consumer, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if since, paused := l.paused[consumer]; paused && time.Since(since) > lifecycle.ObeyedWithin {
		l.trespasses = append(l.trespasses, fault{revived, "a handler starts in a pause", lineOf(consumer, id)})
	}
}

func (l *ledger) isPaused(consumer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.paused[consumer].IsZero()
}
