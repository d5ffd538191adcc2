package world

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/test/random/world/site"
)

const (
	day = 24 * time.Hour
	// brokerKeeps is how long the broker keeps a message, unless the site has the word "forever", "loops", "fed" or "routed".
	brokerKeeps = 7 * day
	// moment is the time between two steps. It is too short for a poll, so steps overlap with what they have caused.
	moment = 300 * time.Millisecond
	// rest is long enough for a message to pass through all services.
	rest = 5 * time.Second
)

// world is one history. Only the story's goroutine uses it; processes share the ledger and the bank.
type world struct {
	story  story
	began  time.Time
	setup  words // of the opening
	site   site.Site
	ledger *ledger
	bank   *bank
	log    io.Writer // nil unless the story is replayed

	program   program
	databases []*database // those that are in use; the shop's is first
	homes     map[string]*database
	deaths    chan struct{}

	brokerAway bool
	// warnedOfCopies is when a relay has last logged that it may publish late copies, or nil.
	warnedOfCopies atomic.Pointer[time.Time]
	// resumed has the payments that the operator has let go on after their fee.
	resumed map[string]bool
	faults  []fault // that show before the end
	// paidLines are the books of the payments' database when time last stopped passing.
	paidLines []string
	// omitted has the exemptions for which steps were left out, and excused those that the last judgement has needed.
	omitted, excused usage
}

// database is one of the site, with the processes that use it.
type database struct {
	number        int
	processes     []*process // the newest is last
	stopped, away bool
	backup        *backup
	// restoredFrom is the time of the backup, until the restore's procedure is done.
	restoredFrom time.Time
	// heldUntil ends the first minute of the last restore, whose payments are held too.
	heldUntil time.Time
	restores  []restored
}

// play plays a story, mends all that it has broken, and returns its faults. It adds to used. Call it in a bubble of package testing/synctest.
func play(open site.Open, s story, log io.Writer, used usage) []fault {
	w := newWorld(open, s, log, used)
	defer func() { maps.Copy(used, w.excused) }()
	defer w.close()
	if w.playSteps(); len(w.faults) > 0 {
		return w.faults
	}
	return w.finish()
}

// playSteps stops at the first fault that shows.
func (w *world) playSteps() {
	w.supervise()
	if w.omitted.lets(newJob, len(w.jobs()) > 0) {
		w.pass(time.Millisecond)
	}
	for _, db := range w.databases {
		if mentions(w.story, "restore") {
			w.backUp(db)
		}
	}
	for _, one := range w.story {
		if len(w.faults) > 0 {
			return
		}
		w.tell("> %v", one)
		verbsByName[one.Verb].do(w, one)
		if !one.Has("quick") {
			w.pass(moment)
		}
	}
}

func newWorld(open site.Open, s story, log io.Writer, used usage) *world {
	w := &world{story: s, began: time.Now(), log: log, omitted: used, ledger: newLedger(), resumed: make(map[string]bool), deaths: make(chan struct{}, 1)}
	if len(s) > 0 && s[0].Verb == opening.name {
		w.setup = s[0].Words
	}
	w.site, w.bank = open(w.keeps()), newBank(w.ledger, w.setup)
	w.databases = []*database{{}}
	w.homes = map[string]*database{"shop": w.databases[0], "payments": w.databases[0], "depot": w.databases[0]}
	for i, service := range []string{"payments", "depot"} {
		hasWork := mentions(s, "checkout") || service == "payments" && w.setup.Has("paying")
		if hasWork && w.setup.Has(service+"-apart") {
			w.homes[service] = &database{number: i + 1}
			w.databases = append(w.databases, w.homes[service])
		}
	}
	return w
}

func (w *world) close() {
	w.halt(w.databases...)
	w.site.Close()
	time.Sleep(time.Hour) // for the timers of retried reports
}

// keeps returns how long the broker keeps a message, or zero for ever.
func (w *world) keeps() time.Duration {
	if w.setup.Has("retention") {
		w.program.retention = consumer.DefaultRetention
	}
	if w.setup.Has("forever") || w.omitted.lets(loopSeesNoLoss, w.setup.HasAny("loops", "fed", "routed")) {
		return 0
	}
	return brokerKeeps
}

func (w *world) isDeleted(sent time.Time) bool { return w.keeps() > 0 && time.Since(sent) >= w.keeps() }

func (w *world) tell(format string, values ...any) {
	if w.log != nil {
		fmt.Fprintf(w.log, "%s %s\n", time.Now().UTC().Format("Jan 02 15:04:05.000"), fmt.Sprintf(format, values...))
	}
}

func (w *world) logger() *slog.Logger {
	if w.log == nil {
		return slog.New(copyWarnings{&w.warnedOfCopies})
	}
	return slog.New(slog.NewMultiHandler(copyWarnings{&w.warnedOfCopies}, slog.NewTextHandler(w.log, nil)))
}

// pass lets time pass while the processes run. One that dies is started again.
func (w *world) pass(length time.Duration) {
	began, end := time.Now(), time.After(length)
	w.noteBreaks()
	for look, looked := time.Tick(time.Minute), began; ; {
		select {
		case <-w.deaths:
			w.supervise()
		case looked = <-look:
			w.noteBreaks()
			w.noteWait(time.Minute, false)
		case <-end:
			if time.Since(looked) >= time.Minute { // the look was due too
				w.noteWait(time.Minute, false)
			}
			w.repeatCalls()
			w.noteBreaks()
			w.noteUptime(began)
			return
		}
	}
}

func (w *world) wait(s step) {
	length, _ := time.ParseDuration(s.Name)
	w.pass(length)
}

// sleep lets a long time pass. Polls would make that dear, so no process runs meanwhile. Afterwards an order shows the sweeper
// that the consumers have no backlog.
func (w *world) sleep(s step) {
	length, _ := time.ParseDuration(s.Name)
	w.pass(rest)
	w.skip(length)
	fresh := step{Verb: "send", Name: fmt.Sprint("t", len(w.ledger.intents))}
	w.tell("%v, so that the sweeper sees no backlog", fresh)
	w.send(fresh)
	w.pass(rest)
	for _, db := range w.databases {
		w.operatorAt(db, nil).sweep()
	}
}

func (w *world) skip(length time.Duration) {
	w.halt(w.databases...)
	w.noteWait(length, true)
	unread := w.unread()
	w.site.Sleep(length)
	w.noteDeletions(unread, true)
	w.supervise()
	w.program.keysMayChange = w.program.keysMayChange && w.homes["shop"].running() == nil
}

func (w *world) isUp(db *database) bool { return !w.brokerAway && !db.away && !db.stopped }

func (w *world) isAllUp() bool {
	return !w.bank.isAway() && !slices.ContainsFunc(w.databases, func(db *database) bool { return !w.isUp(db) })
}

func (w *world) takeAway(s step) { w.setAway(s.Name, true) }

func (w *world) setAway(server string, away bool) {
	switch server {
	case "bank":
		w.bank.setAway(away)
	case "broker":
		w.brokerAway = away
		w.site.BrokerAway(away)
	default:
		db := w.homes[server]
		db.away = away
		w.site.DatabaseAway(db.number, away)
		if away {
			w.noteDoubt(db)
		}
	}
}

// bringBack ends all outages, and starts what was stopped.
func (w *world) bringBack(step) {
	for _, server := range []string{"bank", "broker", "shop", "payments", "depot"} {
		w.setAway(server, false)
	}
	for _, db := range w.databases {
		db.stopped = false
	}
	w.supervise()
}

// upset gives the next call of the bank a fault, or with "second" the call after that.
func (w *world) upset(s step) {
	if s.Has("second") {
		w.bank.plan("")
	}
	fault := fakeprovider.LoseAnswer
	for _, word := range s.Words {
		fault = cmp.Or(bankFaults[word], fault)
	}
	w.bank.plan(fault)
}

// lose loses the answer of a database's nth call from now.
func (w *world) lose(s step) {
	if p := w.homes[s.Name].running(); p != nil {
		p.link.LoseAnswer(max(numberIn(s), 1))
	}
}
