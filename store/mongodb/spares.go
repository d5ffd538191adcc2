package mongodb

import (
	"bytes"
	"context"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// A session stays listed for a while after its transaction. In the driver's pool it would go to the program's own queries, and a process
// that takes this one for dead would kill those. So the store keeps it for its next transaction, until it is off the list.

// spare is such a session. Its handle is new, so that no earlier handler has it.
type spare struct {
	session *mongo.Session
	since   time.Time
}

func (s *Store) newSession() (*mongo.Session, error) {
	return s.db.Client().StartSession(options.Session().SetCausalConsistency(false))
}

// takeSession prefers the latest spare, so that the others leave the list.
func (s *Store) takeSession() (*mongo.Session, error) {
	p := &s.pulse
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.spares) == 0 {
		return s.newSession()
	}
	last := p.spares[len(p.spares)-1]
	p.spares = p.spares[:len(p.spares)-1]
	return last.session, nil
}

// endSession ends a handle, and takes its ID back from the driver's pool, which gives out the latest first. It leaves the ID
// there if another operation was faster.
func (s *Store) endSession(ctx context.Context, session *mongo.Session) {
	p, id := &s.pulse, session.ID()
	p.mu.Lock()
	defer p.mu.Unlock()
	session.EndSession(ctx)
	if _, listed := p.sessions[string(id)]; !listed {
		return
	}
	if next, err := s.newSession(); err == nil && bytes.Equal(next.ID(), id) {
		p.spares = append(p.spares, spare{next, time.Now()})
	} else if err == nil {
		next.EndSession(ctx)
	}
}

// releaseSpares gives back those that are off the list. written means that the process's document is up to date. Its caller holds the mutex.
func (s *Store) releaseSpares(ctx context.Context, written bool) {
	p := &s.pulse
	p.spares = slices.DeleteFunc(p.spares, func(one spare) bool {
		_, listed := p.sessions[string(one.session.ID())]
		over := !listed && (written || time.Since(one.since) > 2*s.config.TransactionLifetime)
		if over {
			one.session.EndSession(ctx)
		}
		return over
	})
}
