package outbox

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/store"
)

// Times of a session.
const (
	// minPoll is the polling interval while there are few messages.
	minPoll = 5 * time.Millisecond
	// endTimeout bounds what is written at the end of a session.
	endTimeout = 5 * time.Second
)

// renewals is how often a lease is renewed in its time.
const renewals = 3

// Reasons for which work ends.
var (
	errReleasing = errors.New("bucket is to be given back")
	errRestarted = errors.New("server was started again or is another one: what the relay knows may be ahead of it")
	errEnded     = errors.New("relay's session has ended")
)

// session is one run of a relay, until it stops or the database fails. All of its cursors come from the
// same database server.
type session struct {
	*Relay
	*broker
	store     bounded // shadows the relay's
	began     time.Time
	id        store.RelayID
	rung      <-chan struct{}
	call      *curfew // nil unless it runs in the call of a function
	hasRounds bool    // a visit has none
	workers   sync.WaitGroup
	failed    chan error    // the first error of a worker
	asked     chan struct{} // a worker has become idle, or the relay has begun to listen
	woken     chan struct{} // another process has committed messages, or delayed ones were moved
	due       chan struct{} // delayed messages are due
	reshared  chan struct{} // another relay has come or gone
	untidy    atomic.Bool   // a poll asks for tidying
	owed      atomic.Int64  // since when the broker owes a confirmation, in nanoseconds after began; 0 if it owes none

	joint joint

	sampling sync.Mutex
	sampled  map[string]bool // topics; nil in a visit

	// Only the opener uses these.
	dueAt  time.Time     // when the next delayed message is due
	last   store.Opening // of the last poll; zero if no bucket was idle
	high   int64         // of the last poll
	polls  int           // since one asked for tidying
	stream stream
	handed []int // the buckets that got a window in the last round

	// turn guards the rest. renew holds it while saving idle cursors, so that none is saved after its bucket
	// has advanced. Buckets in opening belong to the opener, which signals opened when it is done with them.
	turn        sync.Mutex
	opened      *sync.Cond
	opening     map[int]bool
	buckets     map[int]*worker
	idle        map[int]store.Cursor
	incarnation string
	share       int
	spent       [store.Buckets]int64 // the epoch of each bucket's last worker, if that had a joint
}

// runSession holds leases and publishes until ctx ends or something fails.
func (r *Relay) runSession(ctx context.Context, id store.RelayID, rung <-chan struct{}, to *broker, by *curfew) (err error) {
	s := &session{
		Relay: r, broker: to, began: time.Now(), id: id, store: bounded{Outbox: r.store, holdups: r.holdups, limit: r.config.LeaseFor}, rung: rung, hasRounds: true,
		failed: make(chan error, 1), asked: make(chan struct{}, 1), due: make(chan struct{}, 1), woken: make(chan struct{}, 1),
		buckets: make(map[int]*worker), idle: make(map[int]store.Cursor), opening: make(map[int]bool),
		reshared: make(chan struct{}, 1), sampled: make(map[string]bool),
	}
	if s.opened = sync.NewCond(&s.turn); by.inCall {
		s.call = by
	}
	if by.inCall && r.metered == nil { // its workers would open a connection each, in every instance
		s.store.turn = make(chan struct{}, 1)
	}
	// Workers outlive ctx by the shutdown grace.
	working, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer func() {
		end(errEnded)
		s.workers.Wait()
		err = errors.Join(err, s.leave(ctx, by))
	}()
	if err := s.refuseOtherBroker(ctx); err != nil {
		return err
	}
	if err := s.renew(ctx, working, true); err != nil {
		return err
	}
	loops, looping := errgroup.WithContext(ctx)
	loops.Go(func() error { return s.keepLeases(looping, working) })
	loops.Go(func() error { return s.openWindows(looping) })
	loops.Go(func() error { return s.listen(looping) })
	loops.Go(func() error { return s.tidy(looping) })
	loops.Go(func() error { return s.expire(looping) })
	loops.Go(func() error { return s.watch(looping) })
	loops.Go(func() error { return s.compare(looping) })
	loops.Go(func() error {
		select {
		case err := <-s.failed:
			return err
		case <-looping.Done():
			return nil
		}
	})
	err = loops.Wait()
	if ctx.Err() != nil {
		failpoint.Hit(failpoint.RelayHandOver)
		s.finishPages(by)
		return nil
	}
	return err
}

// leave gives all buckets back, also if ctx has ended.
func (s *session) leave(ctx context.Context, by *curfew) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), by.limit(leaving, endTimeout))
	defer cancel()
	return s.store.Leave(ctx, s.id)
}

// finishPages asks all workers to finish their pages, and gives them the shutdown grace.
func (s *session) finishPages(by *curfew) {
	s.turn.Lock()
	for _, one := range s.buckets {
		one.release()
	}
	s.turn.Unlock()
	done := make(chan struct{})
	go func() { s.workers.Wait(); close(done) }()
	timer := time.NewTimer(by.limit(finishing, s.config.ShutdownGrace))
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}

// keepLeases renews the relay's leases, and acquires and releases buckets so that relays share them evenly.
func (s *session) keepLeases(ctx, working context.Context) error {
	for deadline.Sleep(ctx, s.untilRenewal()) {
		if err := s.renew(ctx, working, false); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// untilRenewal is shorter while the relay holds less than its share. However long a lease is, renewals are frequent enough
// to look for parked messages.
func (s *session) untilRenewal() time.Duration {
	if s.call != nil {
		return renewInCall
	}
	s.turn.Lock()
	defer s.turn.Unlock()
	wait := min(s.config.LeaseFor/renewals, max(parkedEvery, s.config.PollMax))
	if len(s.buckets) < s.share {
		wait = min(wait, 500*time.Millisecond)
	}
	return wait
}

func (s *session) renew(ctx, working context.Context, fresh bool) error {
	if s.call != nil { // a request that is given up could take effect after leave, and keep all buckets from the next calls
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), s.call.limit(finishing, endTimeout))
		defer cancel()
	}
	s.turn.Lock()
	defer s.turn.Unlock()
	request := store.LeaseRequest{Relay: s.id, For: s.config.LeaseFor, Fresh: fresh, Unparked: s.unparked()}
	for bucket, cursor := range s.idle {
		if one := s.buckets[bucket]; one != nil && !s.opening[bucket] && !one.unsaved && cursor.Ahead >= 0 && cursor != one.saved {
			cursor = s.marked(cursor)
			one.saved, s.idle[bucket] = cursor, cursor
			request.Idle = append(request.Idle, cursor)
		}
	}
	sent := time.Now()
	lease, err := s.store.Lease(ctx, request)
	if err != nil {
		return err
	}
	if !fresh && s.share != lease.Share {
		signal(s.reshared)
	}
	s.share = lease.Share
	s.doubt(request.Unparked, lease.Unparked)
	held := make(map[int]bool, len(lease.Buckets))
	var taken []int
	for _, leased := range lease.Buckets {
		bucket := leased.Cursor.Bucket
		held[bucket] = true
		one := s.buckets[bucket]
		if one != nil && one.epoch != leased.Cursor.Epoch {
			continue // it was given back and taken again; the old worker is about to end
		}
		if one == nil && leased.Cursor.Epoch > 0 && s.spent[bucket] == leased.Cursor.Epoch {
			return errSameEpoch
		}
		if one == nil {
			one = newWorker(s, leased, lease.Origin, sent)
			one.keepUntil(sent.Add(s.config.LeaseFor)) // before it asks for its lease
			s.buckets[bucket] = one
			s.workers.Go(func() { s.work(working, one) })
			s.tell(ctx, Event{Kind: EventLeased, Bucket: bucket})
			taken = append(taken, bucket)
		}
		one.keepUntil(sent.Add(s.config.LeaseFor))
	}
	for bucket, one := range s.buckets {
		if !held[bucket] && !one.isReleasing() {
			s.tell(ctx, Event{Kind: EventFenced, Bucket: bucket, Err: store.ErrLeaseLost})
			one.stop(store.ErrLeaseLost)
		}
	}
	if len(taken) > 0 && !fresh && s.call == nil {
		s.config.Logger.InfoContext(ctx, "outbox: buckets are taken over", "buckets", taken)
	}
	s.giveBack(len(held) - lease.Share)
	return nil
}

// giveBack releases excess buckets, idle ones first.
func (s *session) giveBack(excess int) {
	candidates := make([]int, 0, len(s.buckets))
	for bucket, one := range s.buckets {
		if one.isReleasing() {
			excess--
		} else {
			candidates = append(candidates, bucket)
		}
	}
	slices.SortFunc(candidates, func(a, b int) int {
		_, idleA := s.idle[a]
		_, idleB := s.idle[b]
		switch {
		case idleA == idleB:
			return b - a
		case idleA:
			return -1
		}
		return 1
	})
	for _, bucket := range candidates[:max(0, min(excess, len(candidates)))] {
		s.buckets[bucket].release()
	}
}

// work runs a worker until it stops. An unexpected error ends the session.
func (s *session) work(ctx context.Context, one *worker) {
	err := one.run(ctx, one.publishAll)
	bucket := one.bucket
	s.turn.Lock()
	delete(s.idle, bucket)
	if delete(s.buckets, bucket); one.joint != nil {
		s.spent[bucket] = one.epoch
	}
	s.turn.Unlock()
	switch {
	case errors.Is(err, store.ErrLeaseLost):
		s.logLost(ctx, err)
		s.tell(ctx, Event{Kind: EventFenced, Bucket: bucket, Err: err})
	case err == nil:
		s.tell(ctx, Event{Kind: EventReleased, Bucket: bucket})
	case errors.Is(err, errEnded):
	default:
		select {
		case s.failed <- err:
		default: // another worker failed first
		}
	}
}

// marked adds the sink's mark to the cursor, unless it could pass messages that a former owner left unsaved.
func (s *session) marked(cursor store.Cursor) store.Cursor {
	if sink, ok := s.sink.(Resumer); ok && cursor.Ahead >= 0 {
		cursor.Mark = sink.Mark(cursor.Bucket)
	}
	return cursor
}
