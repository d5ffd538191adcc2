package mongodb

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/store/internal/rules"
)

// MongoDB ties a transaction to a session, and not to a connection. That of a dead process holds its claim and its documents
// until its lifetime is over. So a process lists the sessions of its transactions in a document that it changes each second,
// and whichever process sees such a document stand still kills them. That needs no privilege, and no clock.
const (
	beatEvery = time.Second
	// silentBeats is how many beats of its own a process waits for that of another.
	silentBeats = 5
	// longSilence is a gap between beats that another process may have taken for death.
	longSilence = (silentBeats - 1) * beatEvery
	// sessionListed is how long a session stays on the list after its last transaction. The driver reuses sessions, so a
	// busy process seldom adds one.
	sessionListed = 10 * time.Second
)

// pulse is a process's heartbeat. It runs on a timer, and stops when there is nothing to do.
type pulse struct {
	process bson.ObjectID

	// adding is shared by those who add a session to the document. A beat removes sessions only if it has it alone.
	adding sync.RWMutex

	mu        sync.Mutex // guards the next seven
	beating   bool
	open      map[*work]bool
	sessions  map[string]time.Time // by their ID: when each was last used
	spares    []spare
	abandoned []*work   // which may be open still
	heard     time.Time // of the last beat, or of waking
	resumed   time.Time // the end of the last long silence

	// Only beat uses these.
	listed bool
	others map[bson.ObjectID]sighting
}

type sighting struct {
	beat   int64
	silent int
	// tried means that a kill has been answered, and ended that it is known to have had an effect.
	tried, ended bool
}

type processDoc struct {
	ID       bson.ObjectID `bson:"_id"`
	Beat     int64         `bson:"beat"`
	Sessions []bson.Raw    `bson:"sessions"`
	// User is zero if the server does not name it, or the process is of an earlier release.
	User id `bson:"user"`
}

func newPulse() pulse {
	return pulse{process: bson.NewObjectID(), open: make(map[*work]bool), sessions: make(map[string]time.Time)}
}

// watch lists a transaction's session before its first operation.
func (s *Store) watch(ctx context.Context, w *work) error {
	p, session := &s.pulse, w.session.ID()
	p.mu.Lock()
	_, listed := p.sessions[string(session)]
	p.open[w], p.sessions[string(session)] = true, time.Now()
	p.mu.Unlock()
	s.wake()
	if listed {
		return nil
	}
	p.adding.RLock()
	defer p.adding.RUnlock()
	return s.addToList(apart(ctx), []bson.Raw{session})
}

func (s *Store) addToList(ctx context.Context, sessions []bson.Raw) error {
	change := m{"$addToSet": m{"sessions": m{"$each": append([]bson.Raw{}, sessions...)}}, "$set": m{"beat": rand.Int64(), "user": s.server.Load().user}}
	return only(s.c.processes.UpdateOne(ctx, m{"_id": s.pulse.process}, change, upsert()))
}

// unwatch leaves a transaction that could not be ended to the next beats.
func (s *Store) unwatch(w *work, ended bool) {
	p := &s.pulse
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.open, w); !ended {
		p.abandoned = append(p.abandoned, w)
	}
}

// wake starts the heartbeat, which also looks for dead processes.
func (s *Store) wake() {
	p := &s.pulse
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.beating {
		p.beating, p.heard = true, time.Now()
		time.AfterFunc(beatEvery, s.beat)
	}
}

func (s *Store) beat() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*beatEvery)
	defer cancel()
	p := &s.pulse
	alone := p.adding.TryLock()
	sessions, idle, abandoned := p.takeStock()
	suspects, err := false, s.list(ctx, sessions, alone)
	if alone {
		p.adding.Unlock()
	}
	written := alone && err == nil
	if err == nil {
		p.noteBeat()
		suspects, err = s.endTheDead(ctx)
	}
	if err != nil { // the others may not get through either
		p.others = nil
	}
	for w, session := range idle {
		_ = w.doom(aborted("it was idle for more than %v", w.idle))
		s.warnOfNoKill(ctx, s.kill(ctx, session)) // the next beat tries again
	}
	abandoned = slices.DeleteFunc(abandoned, func(one *work) bool {
		over := s.finish(ctx, one.session) == nil || len(sessions) == 0 || time.Since(one.began) > 2*s.config.TransactionLifetime
		if over {
			one.session.EndSession(ctx)
		}
		return over
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandoned = append(p.abandoned, abandoned...)
	s.releaseSpares(ctx, written)
	if p.beating = len(p.sessions)+len(p.abandoned)+len(p.spares) > 0 || suspects; p.beating {
		time.AfterFunc(beatEvery, s.beat)
	}
}

// takeStock returns the sessions to list, the transactions whose handlers hang, and what was abandoned.
func (p *pulse) takeStock() (sessions []bson.Raw, idle map[*work]bson.Raw, abandoned []*work) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	idle = make(map[*work]bson.Raw)
	busy := make(map[string]bool)
	for w := range p.open {
		p.sessions[string(w.session.ID())] = now
		if w.idle > 0 && now.Sub(time.Unix(0, w.usedAt.Load())) > w.idle {
			idle[w] = w.session.ID()
		} else {
			busy[string(w.session.ID())] = true
		}
	}
	maps.DeleteFunc(idle, func(_ *work, session bson.Raw) bool { return busy[string(session)] }) // its handler has ended the session
	maps.DeleteFunc(p.sessions, func(_ string, used time.Time) bool { return now.Sub(used) > sessionListed })
	abandoned, p.abandoned = p.abandoned, nil
	return rules.Mapped(slices.Collect(maps.Keys(p.sessions)), func(session string) bson.Raw { return bson.Raw(session) }), idle, abandoned
}

// list changes the process's document. It deletes one without sessions, since the program may use them for its own
// transactions from then on.
func (s *Store) list(ctx context.Context, sessions []bson.Raw, alone bool) (err error) {
	own := m{"_id": s.pulse.process}
	switch {
	case !alone:
		s.pulse.listed = true
		err = s.addToList(ctx, sessions)
	case len(sessions) > 0:
		s.pulse.listed = true
		_, err = s.c.processes.UpdateOne(ctx, own, m{"$set": m{"sessions": sessions, "beat": rand.Int64(), "user": s.server.Load().user}}, upsert())
	case s.pulse.listed:
		_, err = s.c.processes.DeleteOne(ctx, own)
		s.pulse.listed = err != nil
	}
	return err
}

// endTheDead kills the sessions of processes that have been silent for long enough. It reports whether any is suspect.
func (s *Store) endTheDead(ctx context.Context) (suspects bool, err error) {
	all, err := findAll[processDoc](ctx, s.c.processes, m{"_id": m{"$ne": s.pulse.process}}, sorted("_id").SetProjection(m{"beat": 1}))
	if err != nil {
		return false, err
	}
	before := s.pulse.others
	s.pulse.others = make(map[bson.ObjectID]sighting)
	for _, one := range all {
		seen, known := before[one.ID]
		if known && seen.beat != one.Beat {
			s.pulse.others[one.ID] = sighting{beat: one.Beat}
			continue
		}
		seen.beat, seen.silent = one.Beat, seen.silent+1
		if seen.silent > silentBeats {
			if err := s.endProcess(ctx, one, &seen); err != nil { // as while a shard is down; the next beat tries again
				s.config.Logger.DebugContext(ctx, "transactions of a silent process can't be ended now", "error", failed("kill sessions", err))
			}
		}
		suspects, s.pulse.others[one.ID] = true, seen
	}
	return suspects, nil
}

// endProcess kills the sessions of a silent process. That succeeds without effect on those of another user, so their list
// stays for a process of that user, until the server has ended the transactions itself.
func (s *Store) endProcess(ctx context.Context, silent processDoc, seen *sighting) error {
	still := m{"_id": silent.ID, "beat": silent.Beat}
	if !seen.tried {
		dead, err := findOne[processDoc](ctx, s.c.processes, still)
		if dead == nil {
			return err
		}
		if err = s.kill(ctx, dead.Sessions...); err != nil && !isWithheld(err) {
			return err
		}
		s.warnOfNoKill(ctx, err)
		seen.tried, seen.ended = true, err == nil && !dead.User.IsZero() && dead.User == s.server.Load().user
	}
	if !seen.ended && time.Duration(seen.silent)*beatEvery <= s.config.TransactionLifetime {
		return nil
	}
	return only(s.c.processes.DeleteOne(ctx, still))
}

// noteBeat is called when the process's document has changed.
func (p *pulse) noteBeat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.heard) > longSilence {
		p.resumed = now
	}
	p.heard = now
}

// wasSilent reports whether another process may have taken this one for dead since a time.
func (p *pulse) wasSilent(since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.heard) > longSilence || p.resumed.After(since)
}
