package subscription

import (
	"context"
	"slices"
	"time"
)

// A leased message waits for its store twice, and its job lends the worker to the next key meanwhile:
//
//	claim   lent, while the store is slow enough to keep calls waiting
//	call    taken back, once fewer than Concurrency calls are under way
//	settle  lent
//
// Invariant: a job waits for calls that are under way, and never for a worker. The job that has borrowed its worker
// may be waiting for a lock of the program's, which the lender holds.

// calls are the leased handlers of lanes. The mutex of lanes guards them.
type calls[M any] struct {
	running  int
	waiting  []*job[M] // for one of those to end, oldest first
	claiming int       // jobs that have lent their workers, and have not called yet
	settling int       // those that have called

	claimTakes, callTakes time.Duration // of late
}

// phase is what a job has done with its worker.
type phase int

const (
	keeps phase = iota
	lendsToClaim
	lendsToSettle
	ended
)

// loan is a job's part in calls.
type loan struct {
	phase          phase
	calling        bool
	asked, entered time.Time     // when its first claim began, and its call; the latter is zero until then
	waited         chan struct{} // set while it is in the queue; closed when it leaves
}

// mayLend returns how many more jobs may lend their workers. The limit lets a slow store slow the calls down, and bounds
// the unknown outcomes of a crash.
func (l *Lanes[M]) mayLend() int { return l.Concurrency/4 - l.calls.claiming - l.calls.settling }

// claimsAhead returns how many claims must be under way, so that each call is followed by the next at once. That is
// Little's law, doubled because claims come in bursts. It is 0 where calls take far longer than claims.
func (l *Lanes[M]) claimsAhead() int {
	if l.calls.callTakes == 0 || l.brake.On() {
		return 0
	}
	return int(2 * time.Duration(l.Concurrency) * l.calls.claimTakes / l.calls.callTakes)
}

// Claim implements [flow.Worker].
func (j *job[M]) Claim() {
	l := j.of.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.phase != keeps || !j.asked.IsZero() || len(j.items) > 1 {
		return
	}
	j.asked = time.Now()
	if l.busy >= l.Concurrency && l.mayLend() > 0 && l.calls.claiming < l.claimsAhead() {
		j.become(lendsToClaim)
		l.dispatch()
	}
}

// longestWait is how long a message waits for a call to end. It holds a lease meanwhile, which a crash would leave as an
// unknown outcome, and it uses up its deadline and the time of a rebalance.
const longestWait = 250 * time.Millisecond

// Call implements [flow.Worker].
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
	case <-j.of.stopping.Done():
	}
	j.of.lanes.mu.Lock()
	defer j.of.lanes.mu.Unlock()
	j.leaveQueue()
	return j.calling
}

// queue returns nil if the job may call at once.
func (j *job[M]) queue() (waited <-chan struct{}) {
	l := j.of.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.calling || j.phase == ended {
		return nil
	}
	if j.waited == nil {
		if !j.asked.IsZero() && j.entered.IsZero() {
			blend(&l.calls.claimTakes, time.Since(j.asked))
		}
		j.waited, l.calls.waiting = make(chan struct{}), append(l.calls.waiting, j)
		l.admit()
	}
	return j.waited
}

// admit lets waiting jobs call. Each takes its worker back, so more than Concurrency may be busy for a moment.
func (l *Lanes[M]) admit() {
	for len(l.calls.waiting) > 0 && l.calls.running < l.Concurrency {
		next := l.calls.waiting[0]
		next.leaveQueue()
		next.become(keeps)
		next.calling, next.entered = true, time.Now()
		l.calls.running++
	}
}

func (j *job[M]) leaveQueue() {
	if waiting := &j.of.lanes.calls.waiting; j.waited != nil {
		close(j.waited)
		j.waited, *waiting = nil, slices.DeleteFunc(*waiting, func(other *job[M]) bool { return other == j })
	}
}

// Called implements [flow.Worker].
func (j *job[M]) Called(succeeded bool) {
	l := j.of.lanes
	l.mu.Lock()
	defer l.mu.Unlock()
	if !j.calling {
		return
	}
	blend(&l.calls.callTakes, time.Since(j.entered))
	j.endCall()
	if succeeded && len(j.items) == 1 && l.mayLend() > 0 {
		j.become(lendsToSettle)
	}
	l.dispatch() // first, or the waiting jobs would take all workers, and nothing would be claimed behind them
	l.admit()
}

func (j *job[M]) endCall() {
	if j.calling {
		j.calling = false
		j.of.lanes.calls.running--
	}
}

// end gives back all that a job has, although its handler may outlive it. Its caller holds the mutex, and then
// dispatches and admits.
func (j *job[M]) end() {
	j.leaveQueue()
	j.endCall()
	j.become(ended)
}

// become moves the job from one count to another.
func (j *job[M]) become(next phase) {
	l := j.of.lanes
	counts := [...]*int{keeps: &l.busy, lendsToClaim: &l.calls.claiming, lendsToSettle: &l.calls.settling}
	*counts[j.phase]--
	if j.phase = next; next != ended {
		*counts[next]++
	}
}

// blend moves a mean towards the latest duration.
func blend(mean *time.Duration, latest time.Duration) {
	if *mean == 0 {
		*mean = latest
	}
	*mean += (latest - *mean) / 16
}
