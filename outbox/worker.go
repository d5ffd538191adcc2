package outbox

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

// worker publishes one bucket while its lease lasts.
type worker struct {
	session *session
	origin  string // of the outbox
	bucket  int
	epoch   int64
	windows chan window // receives the next window of an idle bucket
	lease   *lease
	took    store.LeasedBucket
	at      time.Time    // when that was
	saved   store.Cursor // what renew has saved last; guarded by session.turn

	cursor store.Cursor   // while it is not idle
	joint  rounds.Publish // nil unless the sink stores the cursor too; see joint.go
	round  int64          // see Page.Round
	// unsaved means that its cursor waits for the next round. While it is idle, session.turn guards that.
	unsaved bool
	left    int // remaining messages that the former owner may have published; 0 if unknown
	parked  holdup
	unsure  bool // something is parked that may have been published
	// inherits means that messages wait to be retried which a former owner may have published.
	inherits bool
	blame    blame
	// undecided are parked messages whose last failure may be their own or their topic's. It is nil except in a visit.
	undecided map[int64]store.Parked
}

func newWorker(s *session, took store.LeasedBucket, origin string, at time.Time) *worker {
	cursor := took.Cursor
	left := 0
	if !cursor.Between() && cursor.Ahead >= 0 {
		left = max(1, cursor.Ahead)
	}
	cursor.Ahead = store.UnknownAhead
	return &worker{
		session: s, origin: origin, bucket: took.Cursor.Bucket, epoch: took.Cursor.Epoch, windows: make(chan window, 1),
		lease: newLease(), took: took, at: at, cursor: cursor, left: left, parked: newHoldup(),
		blame: blame{outage: s.outage, topics: s.topics, seen: make(map[int64]suspect)},
	}
}

// keepUntil, release and stop are called by the session; see lease.
func (w *worker) keepUntil(end time.Time) { w.lease.keepUntil(end) }
func (w *worker) release()                { w.lease.release() }
func (w *worker) stop(cause error)        { w.lease.stop(cause) }
func (w *worker) isReleasing() bool       { return w.lease.isReleasing() }

// run calls publish under the lease, and releases the bucket if that was asked to.
func (w *worker) run(ctx context.Context, publish func(context.Context) error) error {
	ctx, end := w.lease.context(ctx)
	defer end()
	err := publish(ctx)
	if errors.Is(err, errReleasing) {
		if err = w.session.store.Release(ctx, w.cursor); err == nil {
			return nil
		}
	}
	if ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	return err
}

// publishInherited publishes the parked messages that are due, and the window in which the bucket was taken over.
func (w *worker) publishInherited(ctx context.Context) error {
	quiet, first, err := w.quiet(ctx)
	if err != nil {
		return err
	}
	if err := w.resume(ctx, quiet); err != nil {
		return err
	}
	// A former owner may have published parked messages too; they are due still.
	if err := w.publishParked(ctx); err != nil {
		return err
	}
	if w.cursor.Between() {
		return nil
	}
	return w.publishWindow(ctx, first)
}

// publishAll never returns without an error.
func (w *worker) publishAll(ctx context.Context) error {
	if err := w.publishInherited(ctx); err != nil {
		return err
	}
	for {
		if err := w.publishParked(ctx); err != nil {
			return err
		}
		next, err := w.await(ctx)
		if err != nil {
			return err
		}
		if next == nil {
			continue // parked messages are due
		}
		w.cursor = next.cursor
		if err := w.publishWindow(ctx, next.page); err != nil {
			return err
		}
	}
}

// pageOf is a page for the sink.
func (w *worker) pageOf(messages []store.Outgoing) Page {
	return Page{
		Origin: w.origin, Bucket: w.bucket, Epoch: w.epoch, Messages: messages, Round: w.round,
		Inherited: w.cursor.Ahead < 0 || w.hasDoubts(),
	}
}

// recentMark is the age up to which a mark is not worth the requests for [Takeover].Quiet.
const recentMark = 10 * time.Second

// quiet returns [Takeover].Quiet, and the window's first page if it has read that. Visits leave the mark of an empty bucket
// to grow old, but no message was published before it was stored.
func (w *worker) quiet(ctx context.Context) (time.Duration, *store.Page, error) {
	s, savedAgo := w.session, w.took.SavedAgo+time.Since(w.at)
	if _, resumes := s.sink.(Resumer); !resumes || s.metered == nil {
		return 0, nil, nil
	}
	if w.parked.rests.Load() { // a borrowed bucket with nothing parked: its window has all that waits
		pages, err := s.store.Read(ctx, []store.Cursor{w.cursor}, s.limit())
		if err != nil {
			return 0, nil, err
		}
		var age time.Duration
		for _, one := range pages[0].Messages {
			age = max(age, one.Age)
		}
		if len(pages[0].Messages) == 0 { // it says nothing about later pages
			age = savedAgo
		}
		return max(savedAgo-age, 0), &pages[0], nil
	}
	if savedAgo < recentMark {
		return 0, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.store.limit)
	defer cancel()
	age, err := s.metered.Waiting(ctx, w.bucket)
	return max(savedAgo-age, 0), nil, err
}

// resume calls the sink's Resume, or its Join, until it succeeds. A failure may affect only this bucket, so it has
// its own backoff, for which no other bucket waits.
func (w *worker) resume(ctx context.Context, quiet time.Duration) error {
	var begin func(context.Context, Takeover) error
	switch sink := w.session.sink.(type) {
	case Resumer:
		begin = sink.Resume
	case rounds.Joiner:
		begin = func(ctx context.Context, _ Takeover) error { return w.join(ctx, sink) }
	default:
		return nil
	}
	for pause := w.session.outage.first; ; pause = min(2*pause, w.session.outage.longest) {
		probe, err := w.session.outage.enter(ctx, w.lease.releasing)
		if err != nil {
			return err
		}
		w.session.abandon(probe) // it proves nothing for messages
		works := w.session.outage.successes()
		w.session.owe()
		err = begin(ctx, Takeover{
			Origin: w.origin, Bucket: w.bucket, Epoch: w.epoch, Mark: w.cursor.Mark, SavedAgo: w.took.SavedAgo + time.Since(w.at),
			Quiet: quiet,
		})
		switch {
		case errors.Is(err, ErrFenced):
			return fmt.Errorf("%w: %w", store.ErrLeaseLost, err)
		case err == nil, errors.Is(err, ErrClosed), ctx.Err() != nil:
			return err
		case w.session.outage.successes() == works: // else others get through
			w.session.fail(ctx, w.bucket, false, err)
		}
		if err := rest(ctx, pause, nil, w.lease.releasing); err != nil {
			return err
		}
	}
}

// await marks the bucket idle until there is a new window. It returns nil when parked messages must be polled.
func (w *worker) await(ctx context.Context) (*window, error) {
	s := w.session
	s.turn.Lock()
	s.idle[w.bucket] = w.cursor
	s.turn.Unlock()
	signal(s.asked)
	timer := time.NewTimer(time.Until(w.parked.lookAt))
	defer timer.Stop()
	if w.parked.rests.Load() {
		timer.Stop()
	}
	var ended error
	select {
	case next := <-w.windows:
		return &next, nil
	case <-timer.C:
	case <-w.parked.doubted:
	case <-w.parked.works:
		w.parked.hurry()
	case <-w.lease.releasing:
		ended = errReleasing
	case <-ctx.Done():
		ended = context.Cause(ctx)
	}
	s.turn.Lock()
	defer s.turn.Unlock()
	for s.opening[w.bucket] {
		s.opened.Wait()
	}
	if cursor, still := s.idle[w.bucket]; still {
		delete(s.idle, w.bucket)
		w.cursor = cursor
		return nil, ended
	}
	next := <-w.windows // handed out meanwhile
	if ended != nil {
		w.cursor = next.cursor
		return nil, ended
	}
	return &next, nil
}

// publishWindow publishes the current window. page is its first page, or nil if that has not been read.
func (w *worker) publishWindow(ctx context.Context, page *store.Page) (err error) {
	for {
		if page == nil {
			pages, err := w.session.store.Read(ctx, []store.Cursor{w.cursor}, w.session.limit())
			if err != nil {
				return err
			}
			page = &pages[0]
		}
		failpoint.Hit(failpoint.RelayPage)
		var parked []store.Parked
		after, saved := w.after(page), false
		if w.joint != nil {
			parked, saved, err = w.publishJointly(ctx, page.Messages, after)
		} else {
			parked, err = w.publish(ctx, page.Messages)
		}
		if err != nil {
			return err
		}
		failpoint.Hit(failpoint.RelayPublished)
		w.inherits = w.inherits || w.cursor.Ahead < 0 && len(parked) > 0
		w.cursor = w.marked(after)
		if page = nil; !saved {
			page, err = w.saveAndRead(ctx, parked)
		} else if len(parked) > 0 {
			w.tellParked(ctx, parked)
		}
		if w.cursor.Between() || err != nil {
			return err
		}
		if w.isReleasing() {
			return errReleasing
		}
		if w.parked.due() {
			if err := w.publishParked(ctx); err != nil {
				return err
			}
		}
	}
}

// after returns the cursor that follows a page. In a window taken over midway, the former owner's
// unsaved page begins where this owner's first page does.
func (w *worker) after(page *store.Page) store.Cursor {
	after := w.cursor
	after.Last = page.Through
	if after.Last >= after.High {
		return w.session.finished(after)
	}
	if w.left > 0 {
		if w.left -= len(page.Messages); w.left <= 0 {
			after.Ahead = w.session.config.PageMessages
		}
	}
	return after
}

// hasDoubts reports whether a parked message may have been published.
func (w *worker) hasDoubts() bool { return w.unsure || w.inherits }

// marked adds the sink's mark to the cursor, unless it could pass such a message.
func (w *worker) marked(cursor store.Cursor) store.Cursor {
	if w.hasDoubts() {
		cursor.Ahead = store.UnknownAhead
	}
	return w.session.marked(cursor)
}

// saveAndRead saves the cursor together with the messages to park. It returns the next page, or nil at
// the end of the window.
func (w *worker) saveAndRead(ctx context.Context, parked []store.Parked) (*store.Page, error) {
	st := w.session.store
	if w.cursor.Between() {
		failpoint.Hit(failpoint.RelaySaving)
	}
	w.round++ // whatever fails here ends the worker
	if len(parked) > 0 {
		if err := st.Park(ctx, w.cursor, parked); err != nil {
			return nil, err
		}
		w.tellParked(ctx, parked)
	} else if w.cursor.Between() && w.session.hasRounds && w.cursor.Ahead >= 0 {
		w.unsaved = true
	} else if w.cursor.Between() {
		return nil, st.Save(ctx, w.cursor)
	}
	if w.cursor.Between() {
		return nil, nil
	}
	page, err := st.SaveAndRead(ctx, w.cursor, w.session.limit())
	return &page, err
}

// lease tracks how long a worker may write and publish, and whether it has been asked to release its bucket.
type lease struct {
	releasing chan struct{} // closed when the bucket is to be released
	once      sync.Once

	mu    sync.Mutex // guards the rest
	end   time.Time
	timer *time.Timer
	halt  context.CancelCauseFunc
	cause error
}

func newLease() *lease { return &lease{releasing: make(chan struct{})} }

// context ends when the lease does, or when it is stopped.
func (l *lease) context(parent context.Context) (context.Context, func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, halt := context.WithCancelCause(parent)
	l.halt = halt
	if l.cause != nil {
		halt(l.cause)
	}
	l.timer = time.AfterFunc(time.Until(l.end), func() { halt(store.ErrLeaseLost) })
	return ctx, func() {
		l.timer.Stop()
		halt(nil)
	}
}

// untilRelease is a context that also ends when the bucket is to be released.
func (l *lease) untilRelease(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancel(parent)
	go func() {
		defer end()
		select {
		case <-l.releasing:
		case <-ctx.Done():
		}
	}()
	return ctx, end
}

// keepUntil sets the lease to expire 100 ms before end, to allow for requests in flight.
func (l *lease) keepUntil(end time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end = end.Add(-100 * time.Millisecond)
	if l.timer != nil {
		l.timer.Reset(time.Until(l.end))
	}
}

func (l *lease) release() { l.once.Do(func() { close(l.releasing) }) }

func (l *lease) isReleasing() bool {
	select {
	case <-l.releasing:
		return true
	default:
		return false
	}
}

func (l *lease) stop(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cause = cause
	if l.halt != nil {
		l.halt(cause)
	}
}
