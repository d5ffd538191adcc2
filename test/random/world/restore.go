package world

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// backup is what the story knows of a database's last copy.
type backup struct {
	at      time.Time
	program program
	work    handwork
	unread  map[reader][]site.Message
}

// restored is a restore: when it was, when its backup was, and the books that it has replaced.
type restored struct {
	at, backup time.Time
	lost       []string
}

// backup replaces the one that each database has from its first start.
func (w *world) backup(s step) { w.backUp(w.homes[s.Name]) }

func (w *world) backUp(db *database) {
	if !db.away && db.restoredFrom.IsZero() {
		unread := w.unread()
		maps.DeleteFunc(unread, func(r reader, _ []site.Message) bool { return w.homes[r.service] != db })
		w.site.Backup(db.number)
		db.backup = &backup{time.Now(), w.program, w.ledger.work[db.number].clone(), unread}
	}
}

// replay has a consumer read all that its topic holds once more. The manual forbids that across a change of keys; see [stableKey].
func (w *world) replay(s step) {
	r, ok := w.reader(s.Name)
	if !ok || !w.isUp(w.homes[r.service]) || w.omitted.lets(stableKey, w.program.rekeyed) {
		return
	}
	w.halt(w.homes[r.service])
	w.site.Rewind(r.name, r.topic, time.Time{})
	w.supervise()
}

// restore does the first two steps of docs/restore.md, with a backup of the last five days. The operator goes on when `oncebox stuck`
// says so. With "oldest", the groups are deleted too. With "late", the bank forgets its keys meanwhile. With "answers-last", the sagas'
// answers are replayed only after a pause.
//
// With "failover" and "undeclared", the services first run for a while, on a promoted replica or on a copy. Nobody begins the restore until then.
func (w *world) restore(s step) {
	db := w.homes[s.Name]
	from := db.backup
	if from == nil || !w.isUp(db) || w.omitted.lets(restoreByProcedure, time.Since(from.at) > 5*day+time.Hour) {
		return
	}
	if db == w.homes["shop"] && w.program.rekeyed && !from.program.rekeyed && w.omitted.lets(backupAfterRekey, w.setup.HasAny("message-ids", "made-keys")) {
		return
	}
	w.stop(s)
	w.pass(2 * time.Minute)
	if s.Has("late") {
		w.skip(25 * time.Hour)
	}
	db.restores = append(db.restores, restored{time.Now(), from.at, w.site.Books(db.number)})
	w.site.Restore(db.number)
	w.ledger.work[db.number] = from.work.clone()
	db.restoredFrom, db.heldUntil = from.at, time.Now().Add(time.Minute+rest)
	w.paidLines = w.books(w.homes["payments"])
	w.noteDoubt(db)
	w.noteDeletions(from.unread, false)
	var begin repair.BeginRestore
	if s.Has("oldest") { // the store in memory gives no sign of its restore
		begin.Backup = from.at
	}
	isUnannounced := s.HasAny("failover", "undeclared") && !w.site.IsReal()
	if !isUnannounced {
		w.operatorAt(db, nil).do(begin)
	}
	if _, ok := w.reader("answering"); ok && db == w.homes["shop"] && s.Has("answers-last") {
		w.operatorAt(db, nil).do(repair.PauseConsumer{Consumer: "answering"})
	}

	if db == w.homes["shop"] {
		w.takeShopBack(from)
	}
	for _, r := range w.readers(w.program) {
		if w.homes[r.service] != db {
			continue
		}
		if s.Has("oldest") || w.readsItself(r) && !isUnannounced {
			w.site.Rewind(r.name, r.topic, time.Time{})
		}
		if w.ledger.isPaused(r.name) { // as the command says
			w.operatorAt(db, nil).do(repair.PauseConsumer{Consumer: r.name})
		}
	}
	if isUnannounced {
		w.runUnannounced(s, db, from.at)
	}
	db.stopped = false
	w.supervise()
}

// runUnannounced lets the services find out what has happened. Unless they have begun the restore themselves, the operator does.
func (w *world) runUnannounced(s step, db *database, backup time.Time) {
	if s.Has("failover") {
		w.site.Promote(db.number)
	}
	unread, movements := w.unread(), len(w.bank.statement())
	if refusal := w.tryLaunch(db); refusal == nil {
		db.stopped = false
		w.pass(20 * time.Second)
	} else if !strings.Contains(refusal.Error(), "Rebuilds: the group has a position") { // the database has lost where that has begun
		w.faults = append(w.faults, fault{vanished, "a harmless deployment is refused", refusal.Error()})
	}
	var facts triage.Facts
	check(facts.FindRestore(context.Background(), w.site.Store(db.number)))
	check(facts.FindStandings(context.Background(), w.site.Store(db.number)))
	state, unchecked := facts.Restore, facts.RestoreLeft().Unchecked
	loops := slices.DeleteFunc(w.readers(w.program), func(r reader) bool { return w.homes[r.service] != db || !w.readsItself(r) })
	isUnwarned := func(name string) bool {
		return !state.Open || slices.Contains(unchecked, name) || slices.ContainsFunc(loops, func(r reader) bool { return r.name == name })
	}
	for r, messages := range unread {
		for _, one := range messages {
			if w.homes[r.service] == db && isUnwarned(r.name) {
				w.ledger.mark(unwarned, lineOf(r.name, idIn(one.Payload)))
			}
		}
	}
	for _, one := range w.bank.statement()[movements:] {
		if verb := w.ledger.intent(one.id).Verb; state.Sign == "" && (verb == "buy" || verb == "send" && isUnwarned("paying")) {
			w.ledger.mark(unwarned, one.String())
		}
	}
	if !state.Open || len(loops)+len(unchecked) > 0 {
		w.stop(s)
	}
	if !state.Open || len(unchecked) > 0 {
		w.operatorAt(db, nil).do(repair.BeginRestore{Backup: map[bool]time.Time{true: backup}[state.Sign == "" && !state.Open]})
	}
	for _, r := range loops {
		w.site.Rewind(r.name, r.topic, time.Time{})
	}
	db.heldUntil = time.Now().Add(time.Minute + rest)
}

// promote is a failover that loses nothing.
func (w *world) promote(s step) { w.site.Promote(w.homes[s.Name].number) }

// takeShopBack prepares to repeat the deployments since a backup, and has the clients send again.
func (w *world) takeShopBack(to *backup) {
	w.program.keysMayChange = w.program.rekeyed && !to.program.rekeyed || to.program.keysMayChange
	w.program.retired, w.program.restored = to.program.retired, true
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

// beforeTheEnd books again what was paid by hand, and reconciles for as long as that moves something. An operator who is unsure decides each
// record and saga by itself instead.
func (o operator) beforeTheEnd() {
	if o.db != o.homes["payments"] || o.db.restoredFrom.IsZero() {
		return
	}
	for _, one := range o.bank.statement() {
		if one.key == "" {
			o.bookMovement(one)
		}
	}
	for i := 0; i < mostRounds && !o.how.Has("unsure") && o.reconcileRestore(o.db.restoredFrom); i++ {
		o.pass(2 * rest)
	}
}

// mostRounds is more than a saga has steps.
const mostRounds = 6

// afterRestore lets the sagas go on that no replayed answer has moved.
func (o operator) afterRestore() {
	wasRestored := !o.db.restoredFrom.IsZero()
	o.db.restoredFrom = time.Time{}
	if learnt := time.Now().Add(time.Second); wasRestored && learnt.After(o.db.heldUntil) { // as docs/restore-details.md says
		o.db.heldUntil = learnt
	}
	if wasRestored && !o.how.Has("unsure") && o.db == o.homes["shop"] && mentions(o.story, "checkout") {
		o.do(repair.DecideRestoredSagas{})
	}
}

// others visits the databases beside the operator's own, as the command does with those of $ONCEBOX_DATABASES.
func (o operator) others(_ context.Context, visit func(*roles.Store) error) error {
	for _, db := range o.databases {
		if db == o.db {
			continue
		}
		if db.away {
			return store.ErrUnavailable
		}
		if err := visit(o.operatorAt(db, nil).store); err != nil {
			return err
		}
	}
	return nil
}
