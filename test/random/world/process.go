package world

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// process runs all parts of the program that are at home in one database.
type process struct {
	feed    *loop.Broker // nil unless the site has the word "fed"
	link    site.Link
	program program
	// doors has the endpoints and the webhook, by the verbs that call them.
	doors          map[string]http.Handler
	cancel         context.CancelFunc
	started, ended chan struct{}
	err            error // set before ended is closed
	breaks         int   // how many kills and lost answers the ledger knows of
	// doomed means that it dies before it can save that its next event is published.
	doomed atomic.Bool
}

func (p *process) isDead() bool { return bell.Closed(p.link.Killed()) || bell.Closed(p.ended) }

// running returns the newest process if that has started and lives, or nil.
func (db *database) running() *process {
	if len(db.processes) == 0 {
		return nil
	}
	newest := db.processes[len(db.processes)-1]
	if newest.isDead() || !bell.Closed(newest.started) {
		return nil
	}
	return newest
}

// supervise starts a process for each database that lacks one, and is not stopped. Like a crash loop, it waits for servers that are away.
func (w *world) supervise() {
	for _, db := range w.databases {
		if db.running() == nil && w.isUp(db) && len(w.faults) == 0 {
			w.launch(db)
		}
	}
}

// launch starts a process whose program does no harm.
func (w *world) launch(db *database) {
	if refusal := w.tryLaunch(db); refusal != nil {
		w.faults = append(w.faults, fault{vanished, "a harmless deployment is refused", refusal.Error()})
	}
}

// tryLaunch returns once a new process has started, or has been refused for a change that the team does not accept.
func (w *world) tryLaunch(db *database) error {
	for {
		err := w.launchOnce(db)
		names := slices.DeleteFunc(refusal.Names(err), func(name string) bool { return slices.Contains(w.program.accepted, name) })
		if len(names) == 0 || !w.program.keysMayChange {
			return err
		}
		w.program.accepted = slices.Concat(w.program.accepted, names)
	}
}

// launchOnce returns once a new process has started, or with its refusal.
func (w *world) launchOnce(db *database) error {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{link: w.site.Link(db.number), program: w.program, cancel: cancel, started: make(chan struct{}), ended: make(chan struct{})}
	p.doors, db.processes = make(map[string]http.Handler), append(db.processes, p)
	disconnect := w.connectFeed(p)
	var run func(context.Context) error
	switch on := p.link.Database().(type) {
	case oncebox.Database[*memory.Tx]:
		run = newService(w, db, p, on).Run
	case oncebox.Database[pgx.Tx]:
		run = newService(w, db, p, on).Run
	}
	go func() {
		defer close(p.ended)
		defer p.link.Close()
		defer disconnect()
		p.err = run(ctx)
	}()
	go func() {
		select {
		case <-p.link.Killed():
			cancel()
			time.Sleep(time.Second)
			select {
			case w.deaths <- struct{}{}:
			default:
			}
		case <-p.ended:
		}
	}()
	select {
	case <-p.started:
	case <-p.ended:
		return p.err
	}
	return nil
}

// halt stops all processes of some databases, as SIGTERM does.
func (w *world) halt(databases ...*database) {
	var all []*process
	for _, db := range databases {
		all = append(all, db.processes...)
	}
	w.haltEach(all)
	for _, db := range databases {
		db.processes = nil
	}
}

func (w *world) haltEach(processes []*process) {
	for _, p := range processes {
		p.cancel()
	}
	for _, p := range processes {
		<-p.ended
		if p.err != nil && bell.Closed(p.started) && !bell.Closed(p.link.Killed()) {
			w.faults = append(w.faults, fault{vanished, "a service ends by itself", p.err.Error()})
		}
	}
	w.noteBreaks()
}

// restart deploys the program. If it rolls, the last process runs on beside the new one, until the next deployment.
func (w *world) restart(db *database, rolls bool) {
	older := len(db.processes)
	if rolls && db.running() != nil {
		older--
	}
	w.haltEach(db.processes[:older])
	db.processes = slices.Clone(db.processes[older:])
	w.launch(db)
}

// stop stops a database's processes until the verb "back".
func (w *world) stop(s step) {
	db := w.homes[s.Name]
	db.stopped = true
	w.halt(db)
}

// kill kills a process now, at its nth call of the store from now, or with "publishing" once the broker has its next event.
func (w *world) kill(s step) {
	switch p := w.homes[s.Name].running(); {
	case p == nil:
	case s.Has("publishing"):
		p.doomed.Store(true)
	case numberIn(s) == 0:
		p.link.Kill()
	default:
		p.link.KillAt(numberIn(s), s.Has("before"))
	}
}
