package console

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/repair"
)

const (
	// maxRuns is how many runs are remembered, and so how many may go on at once.
	maxRuns = 20
	// briefly is how long a press waits for its run, so that a small one is answered with its result.
	briefly = 500 * time.Millisecond
)

// run is a change that a button started, applied one transaction at a time. It continues if its page is closed.
type run struct {
	ID, Who, Why string
	// Done is the past participle for each Noun, such as "redriven". Note describes the whole run.
	Noun, Done, Note string
	action           Action
	total            int
	change           func(ctx context.Context, i int) error
	// claims are those of a redrive's letters, and Kept is how long the last of their messages is kept back.
	claims []dedup.ClaimID
	Kept   time.Duration

	press string // identifies a repeated press of the same button
	stop  func()
	ended chan struct{}

	mu      sync.Mutex
	changed []int
	left    int // skipped because they had changed
	failed  bool
}

// runs are the latest of this process, the oldest first.
type runs struct {
	working sync.WaitGroup

	mu     sync.Mutex
	all    []*run
	closed bool
}

// ordered returns who asks for a change, and why. A missing reason is an error of the form.
func (v *visit) ordered() repair.Order { return repair.Order{Who: v.who, Why: v.form.why()} }

// start begins a run and leads to its page.
func (v *visit) start(ctx context.Context, r *run) error {
	stopped := make(chan struct{})
	r.ID, r.Who, r.Why, r.press = rand.Text(), v.who, v.form.why(), v.press()
	r.stop, r.ended = sync.OnceFunc(func() { close(stopped) }), make(chan struct{})
	begun, err := v.runs.add(r, v.going, func() { v.work(context.WithoutCancel(ctx), r, stopped) })
	if err != nil {
		return err
	}
	return v.await(begun)
}

func (v *visit) press() string { return digest(v.who, v.name, v.form.Encode()) }

func (v *visit) await(r *run) error {
	select {
	case <-r.ended:
	case <-time.After(briefly):
	}
	return v.redirect(link("run", "id", r.ID))
}

// work stops between two transactions and never within one, so that what it has counted is what was done.
func (c *Console) work(ctx context.Context, r *run, stopped <-chan struct{}) {
	defer close(r.ended)
	defer c.forget()
	pace := time.NewTicker(time.Second / time.Duration(c.config.Rate))
	defer pace.Stop()
	for i := 0; i < r.total && !bell.Closed(stopped); i++ {
		bounded, cancel := context.WithTimeout(ctx, c.config.Timeout)
		err := r.note(i, r.change(bounded, i))
		cancel()
		if err != nil {
			c.config.Logger.ErrorContext(ctx, "console has stopped a change", "action", r.action, "after", i, "of", r.total, "error", err)
			return
		}
		select {
		case <-pace.C:
		case <-stopped:
		}
	}
}

// note counts the result of one change. It returns err if that should end the run.
func (r *run) note(i int, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.changed = append(r.changed, i)
	case repair.IsRefusal(err):
		r.left++
	default:
		r.failed = true
		return err
	}
	return nil
}

// add returns r, or the run that the same press has begun already. One of going counts also if it has ended since its press was read.
func (rs *runs) add(r *run, going []*run, work func()) (*run, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.closed {
		return nil, refusal{http.StatusServiceUnavailable, "The console is shutting down."}
	}
	for _, one := range rs.all {
		if one.press == r.press && (!bell.Closed(one.ended) || slices.Contains(going, one)) {
			return one, nil
		}
	}
	if len(rs.all) == maxRuns {
		oldest := slices.IndexFunc(rs.all, func(one *run) bool { return bell.Closed(one.ended) })
		if oldest < 0 {
			return nil, refusal{http.StatusServiceUnavailable, plural(maxRuns, "change") + " are under way, which is the most. Wait for one, or stop it."}
		}
		rs.all = slices.Delete(rs.all, oldest, oldest+1)
	}
	rs.all = append(rs.all, r)
	rs.working.Go(work)
	return r, nil
}

func (rs *runs) those(wanted func(*run) bool) []*run {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(rs.all), func(one *run) bool { return !wanted(one) })
}

func (rs *runs) going() []*run {
	return rs.those(func(one *run) bool { return !bell.Closed(one.ended) })
}

func (rs *runs) close() {
	rs.mu.Lock()
	rs.closed = true
	rs.mu.Unlock()
	for _, one := range rs.going() {
		one.stop()
	}
	rs.working.Wait()
}
