package world

import (
	"slices"
	"time"
)

// mend ends all outages and fixes all causes. Then the operator must get the books right, and `oncebox stuck` empty, with the processes
// that run. It returns the faults that are left.
func (w *world) mend() []fault {
	w.tell("> the end")
	w.bringBack(step{})
	w.ledger.fix()
	return w.settle(w.await, false)
}

// await lets time pass at the end. On real servers, the polls of a long wait take too long, so only stories in memory can show a stall.
func (w *world) await(length time.Duration) {
	if w.site.IsReal() && length > time.Minute {
		w.skip(length)
		return
	}
	w.pass(length)
}

// finish mends. Only then come the deployments that are left to do, and a last restart, after which the books must still be right.
func (w *world) finish() []fault {
	found := w.mend()
	if len(found) == 0 {
		w.tell("> the last deployments")
		w.fix(step{})
		w.skip(longestWait) // copies that were not due yet come now
		found = w.settle(w.await, true)
	}
	if len(found) > 0 && len(w.faults) == 0 && found[0].mayPass() {
		w.tell("> restarts, since this is left: %v", found)
		if w.fix(step{}); len(w.settle(w.skip, true)) == 0 {
			found[0].verdict, found[0].text = stalled, "until a restart, "+found[0].text
		}
	}
	for _, db := range w.databases {
		w.tell("books of database %d: %q", db.number, w.books(db))
	}
	w.tell("bank: %v", w.bank.statement())
	return append(w.faults, found...)
}

// The operator comes back finishRounds times, at growing intervals. longestWait lets every timeout and every pause before a retry pass once.
const finishRounds, longestWait = 20, 35 * time.Minute

// settle has the operator attend and wait, for as long as that may mend the gravest fault. It returns the faults that are left.
func (w *world) settle(wait func(time.Duration), deploys bool) (found []fault) {
	for round := 0; round < finishRounds && len(w.faults) == 0; round++ {
		w.pass(rest)
		w.attend(step{})
		w.resume(step{}) // a pause that a restore has lost is not listed
		if deploys {
			w.retire(step{})
		}
		w.pass(rest)
		if found = w.judge(deploys); !slices.ContainsFunc(found, fault.mayPass) {
			break
		}
		wait(min(rest<<round, longestWait))
	}
	return found
}
