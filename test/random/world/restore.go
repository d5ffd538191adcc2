package world

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
)

// backup is what the story knows of a database's last copy.
type backup struct {
	at      time.Time
	program program
	work    handwork
	backlog bool
}

// backup replaces the one that each database has from its first start.
func (w *world) backup(s step) { w.backUp(w.homes[s.Name]) }

func (w *world) backUp(db *database) {
	if !db.away && db.restoredFrom.IsZero() {
		w.site.Backup(db.number)
		db.backup = &backup{time.Now(), w.program, w.ledger.work[db.number].clone(), w.hasBacklog(db)}
	}
}

// replay has a consumer read all that its topic holds once more. The manual forbids that across a change of keys; see [stableKey].
func (w *world) replay(s step) {
	r, ok := w.reader(s.Name)
	if !ok || !w.isUp(w.homes[r.service]) || w.program.rekeyed {
		return
	}
	w.halt(w.homes[r.service])
	w.site.Rewind(r.name, r.topic, time.Time{})
	w.supervise()
}

// rewindBy is the manual's "few minutes before the backup".
const rewindBy = 3 * time.Minute

// restore does the first three steps of docs/deployment.md#restore, with a backup of the last five days. The operator goes on
// when `oncebox stuck` says so. With "oldest", groups are deleted as the manual says for JetStream. With "late", the bank forgets its
// keys meanwhile. With "answers-last", the sagas' answers are replayed only after a pause.
func (w *world) restore(s step) {
	db := w.homes[s.Name]
	from := db.backup
	if from == nil || time.Since(from.at) > 5*day+time.Hour || !w.isUp(db) {
		return
	}
	w.stop(s)
	w.pass(2 * time.Minute)
	if s.Has("late") {
		w.skip(25 * time.Hour)
	}
	w.site.Restore(db.number)
	w.ledger.work[db.number] = from.work.clone()
	db.restoredFrom, db.explained = from.at, make(map[string]bool)
	w.noteDoubt(db)
	w.operatorAt(db, nil).do(repair.BeginRestore{})
	if _, ok := w.reader("answering"); ok && db == w.homes["shop"] && s.Has("answers-last") {
		w.operatorAt(db, nil).do(repair.PauseConsumer{Consumer: "answering"})
	}

	if from.backlog && !s.Has("oldest") {
		w.ledger.noteRisk(from.at.Add(-rewindBy), "a restore skips a message that was unread at the backup")
	}
	if db == w.homes["shop"] {
		w.takeShopBack(from)
	}
	for _, r := range w.readers(w.program) {
		to := from.at.Add(-rewindBy)
		if s.Has("oldest") || !slices.Contains(w.readers(from.program), r) {
			to = time.Time{}
		}
		if w.homes[r.service] == db {
			w.site.Rewind(r.name, r.topic, to)
		}
	}
	db.stopped = false
	w.supervise()
}

// takeShopBack prepares to repeat the deployments since a backup, and has the clients send again.
func (w *world) takeShopBack(to *backup) {
	w.program.keysMayChange = w.program.rekeyed && !to.program.rekeyed || to.program.keysMayChange
	w.program.retired = to.program.retired
	if w.program.rebuilt && !to.program.rebuilt {
		w.ledger.beginRebuild(w.isDeleted)
	}
	for _, one := range w.ledger.intents {
		if !one.answered.Before(to.at) {
			one.unanswered, one.answered = true, time.Time{}
		}
		one.held, one.refusals = false, 0
	}
}

// isReplayed waits a little, and reports whether no consumer has a backlog and no client retries.
func (o operator) isReplayed() bool {
	o.pass(2 * rest)
	isPaused := func(r reader) bool { return o.homes[r.service] == o.db && o.ledger.isPaused(r.name) }
	isRetried := func(one *intent) bool { return one.unanswered && !one.held && !one.backsOff() && one.mayBeResent() }
	return o.isUp(o.db) && !slices.ContainsFunc(o.readers(o.program), isPaused) && !slices.ContainsFunc(o.ledger.intents, isRetried)
}

// afterRestore books again what was paid by hand, and does steps 5 and 6. An operator who is unsure decides each record and saga by itself instead.
func (o operator) afterRestore() {
	from := o.db.restoredFrom
	o.db.restoredFrom = time.Time{}
	if from.IsZero() {
		return
	}
	for _, one := range o.bank.statement() {
		if one.key == "" && o.db == o.homes["payments"] {
			o.bookMovement(one)
		}
	}
	if o.how.Has("unsure") {
		return
	}
	if o.db == o.homes["payments"] {
		o.reconcileRestore(from)
	}
	if o.db == o.homes["shop"] && mentions(o.story, "checkout") {
		o.do(repair.DecideRestoredSagas{})
	}
}
