package consumertest

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// process simulates the service for one delivery. Its consumer reaches the store through it, so that it can
// be cut off when the process dies.
type process struct {
	faults  []Fault
	dead    atomic.Bool
	lost    sync.Once // the answer to one COMMIT
	meeting *meeting  // nil when it is alone
	arrived sync.Once
	owned   ownership
}

func newProcess(faults ...Fault) *process { return &process{faults: faults} }

// has reports whether one of these is among its faults.
func (p *process) has(some ...Fault) bool {
	return slices.ContainsFunc(some, func(one Fault) bool { return slices.Contains(p.faults, one) })
}

// die ends the process, and with it the goroutine that calls it.
func (p *process) die() {
	p.dead.Store(true)
	runtime.Goexit()
}

// live ends the goroutine that calls it if the process is dead.
func (p *process) live() {
	if p.dead.Load() {
		runtime.Goexit()
	}
}

// commit commits, unless a fault is in the way.
func (p *process) commit(ctx context.Context, unit store.Unit) error {
	if p.has(CrashBeforeCommit) {
		_ = unit.Rollback(ctx) // as the server does when the connection ends
		p.die()
	}
	return p.committed(unit.Commit(ctx))
}

// committed injects the faults that follow a COMMIT.
func (p *process) committed(err error) error {
	if err != nil {
		return err
	}
	if p.has(CrashAfterCommit) {
		p.die()
	}
	if p.has(LostCommit) {
		p.lost.Do(func() { err = fmt.Errorf("commit: %w", store.ErrUnknownOutcome) })
	}
	return err
}

// meeting is a barrier for concurrent deliveries.
type meeting struct {
	missing atomic.Int64
	all     chan struct{}
}

func newMeeting(of int) *meeting {
	m := &meeting{all: make(chan struct{})}
	m.missing.Store(int64(of))
	return m
}

// arrive marks this process as having reached the barrier.
func (p *process) arrive() {
	if p.meeting == nil {
		return
	}
	p.arrived.Do(func() {
		if p.meeting.missing.Add(-1) == 0 {
			close(p.meeting.all)
		}
	})
}

// meet waits for the others, or the end of ctx.
func (p *process) meet(ctx context.Context) {
	if p.meeting == nil {
		return
	}
	p.arrive()
	select {
	case <-p.meeting.all:
	case <-ctx.Done():
	}
}

// inbox is a transactional process's view of the store. A consumer that lasts for one delivery needs none of the roles
// that it hides.
type inbox struct {
	Store
	roles.Carrier
	of *process
}

// Begin opens a unit of work; see [store.Inbox].
func (s inbox) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	opened, held, err := s.Store.Begin(ctx, claim)
	if held != nil && held.Record.Status == dedup.Processing {
		s.of.arrive()
	}
	if opened != nil {
		opened = unit{opened, s.of}
	}
	return opened, held, err
}

// unit is a unit of work that a crash may end.
type unit struct {
	store.Unit
	of *process
}

// Turn passes on what the store has found; see [store.Turns].
func (u unit) Turn(claim int) (turn store.Turn) {
	if turns, has := u.Unit.(store.Turns); has {
		turn = turns.Turn(claim)
	}
	return turn
}

// Commit commits; see [store.Unit].
func (u unit) Commit(ctx context.Context) error { return u.of.commit(ctx, u.Unit) }
