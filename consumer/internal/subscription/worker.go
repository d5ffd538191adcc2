package subscription

import (
	"context"
	"slices"
	"time"
)

// A leased message waits for its store twice, and its job lends the worker to the next key meanwhile:
//
//	claiming  lent, if calls are so short that they would wait for claims
//	calling   taken back, once fewer than Concurrency calls are under way
//	settling  lent
//
// Invariant: a job waits for calls that are under way, and never for a worker. The job that has borrowed its worker
// may be waiting for a lock of the program's, which the lender holds.

// phase is what a job is doing, as far as a leased consumer has said.
type phase int

const (
	unknown phase = iota
	claiming
	calling
	settling
	ended
)

// workers is the account of the jobs of lanes. Their mutex guards it.
type workers[M any] struct {
	in      [ended]int // how many jobs are in each phase
	waiting []*job[M]  // for a call to end, oldest first

	claimTakes, callTakes time.Duration // of late
}

// worker is a job's part in that account.
type worker struct {
	phase  phase
	began  time.Time     // that phase
	waited chan struct{} // set while it is waiting; closed when that ends
}

// idle returns how many more jobs may start. The limits on lending let a slow store slow the calls down, and bound the
// unknown outcomes of a crash.
func (l *Lanes[M]) idle() int {
	in, most := l.workers.in, l.Concurrency/4
	lent := min(in[claiming], l.claimsAhead(), most) + min(in[settling], most)
	return l.Concurrency + lent - in[unknown] - in[claiming] - in[calling] - in[settling]
}

// claimsAhead returns how many claims must be under way, so that each call is followed by the next at once. That is
// Little's law, doubled because claims come in bursts. It is 0 where calls take far longer than claims.
func (l *Lanes[M]) claimsAhead() int {
	if l.workers.callTakes == 0 || l.brake.On() {
		return 0
	}
	return int(2 * time.Duration(l.Concurrency) * l.workers.claimTakes / l.workers.callTakes)
}

// Claim implements [feedback.Worker].
func (j *job[M]) Claim() {
	l := j.of.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.phase == unknown && len(j.items) == 1 {
		j.become(claiming)
		l.dispatch()
	}
}

// longestWait is how long a message waits for a call to end. It holds a lease meanwhile, which a crash would leave as an
// unknown outcome, and it uses up its deadline and the time of a rebalance.
const longestWait = 250 * time.Millisecond

// Call implements [feedback.Worker].
func (j *job[M]) Call(ctx context.Context) bool {
	waited := j.queue()
	if waited == nil {
		return true
	}
	late := time.NewTimer(longestWait)
	defer late.Stop()
	select {
	case <-waited:
	case <-late.C:
	case <-ctx.Done():
	}
	j.of.lanes.mu.Lock()
	defer j.of.lanes.mu.Unlock()
	j.leaveQueue()
	return j.phase == calling
}

// queue returns nil if the job may call at once.
func (j *job[M]) queue() (waited <-chan struct{}) {
	l := j.of.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.phase == calling || j.phase == ended || j.waited != nil {
		return j.waited
	}
	if j.phase == claiming { // a job ahead waits for up to twice the mean, which an outage must not drive past its limit
		blend(&l.workers.claimTakes, min(time.Since(j.began), longestWait/4))
	}
	j.waited, l.workers.waiting = make(chan struct{}), append(l.workers.waiting, j)
	l.admit()
	return j.waited
}

// admit lets waiting jobs call.
func (l *Lanes[M]) admit() {
	for len(l.workers.waiting) > 0 && l.workers.in[calling] < l.Concurrency {
		l.workers.waiting[0].become(calling)
	}
}

func (j *job[M]) leaveQueue() {
	if waiting := &j.of.lanes.workers.waiting; j.waited != nil {
		close(j.waited)
		j.waited, *waiting = nil, slices.DeleteFunc(*waiting, func(other *job[M]) bool { return other == j })
	}
}

// Called implements [feedback.Worker].
func (j *job[M]) Called(succeeded bool) {
	l := j.of.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case j.phase == claiming && j.waited == nil:
		j.become(unknown)
	case j.phase == calling:
		blend(&l.workers.callTakes, time.Since(j.began))
		if j.become(unknown); succeeded && len(j.items) == 1 {
			j.become(settling)
		}
		l.dispatch()
	}
}

// become moves the job to another phase. An ended one counts no more, although its handler may outlive it.
func (j *job[M]) become(next phase) {
	in := &j.of.lanes.workers.in
	j.leaveQueue()
	if in[j.phase]--; next != ended {
		in[next]++
	}
	j.phase, j.began = next, time.Now()
}

// blend moves a mean towards the latest duration.
func blend(mean *time.Duration, latest time.Duration) {
	if *mean == 0 {
		*mean = latest
	}
	*mean += (latest - *mean) / 16
}
