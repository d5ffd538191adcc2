package outbox

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/store"
)

// window is a bucket's newly opened window, with its first page unless that page is large.
type window struct {
	cursor store.Cursor
	page   *store.Page
}

// openMessages is roughly how many messages are read when windows are opened. A bucket with more than
// its share is read by its own worker, concurrently with the others.
const openMessages = 1000

// openWindows polls for new messages in idle buckets: immediately when it hears of a commit or a delayed message
// falls due, and otherwise at an interval that grows while there are none.
func (s *session) openWindows(ctx context.Context) error {
	wait, gathers := minPoll, destination.Behind(s.Relay).Gathers
	timer := time.NewTimer(0)
	defer timer.Stop()
	var looked, next time.Time
	var news <-chan struct{}
	unwatch := func() {}
	defer func() { unwatch() }()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.asked:
			// Only move the poll earlier, so that repeated requests can't postpone it.
			if soon := time.Now().Add(minPoll); soon.Before(next) {
				wait, next = minPoll, soon
				timer.Reset(minPoll)
			}
			continue
		case <-s.rung:
		case <-s.woken:
		case <-news:
		case <-timer.C:
		}
		unwatch()
		news, unwatch = nil, func() {}
		if soon := min(s.stream.between(gathers), s.config.PollMax) - time.Since(looked); soon > 0 { // frequent commits share a window
			next = time.Now().Add(soon)
			timer.Reset(soon)
			continue
		}
		if gathers {
			s.awaitRound(ctx, looked)
		}
		looked = time.Now()
		found, err := s.open(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		wait = min(2*wait, s.config.PollMax)
		if found {
			wait = minPoll
		}
		next = time.Now().Add(wait)
		if rest := min(watchedPolls*wait, longestWatch); wait == s.config.PollMax && rest > wait && !found && s.mayWatch() {
			if news, unwatch = s.roles.Idling.WatchOutbox(ctx, s.last, wait); news != nil {
				next = time.Now().Add(rest)
			}
		}
		if s.dueAt.After(looked) && s.dueAt.Before(next) {
			next = s.dueAt
		}
		timer.Reset(time.Until(next))
	}
}

// While the store watches for it, a relay polls only to keep its cursors recent: after watchedPolls intervals, or longestWatch.
const watchedPolls, longestWatch = 60, time.Minute

// mayWatch reports whether the store can watch for all idle buckets. One that becomes idle later asks for a poll.
func (s *session) mayWatch() bool { return s.roles.Idling != nil && s.last.Cur != "" }

// open is a round. It opens the next window of each idle bucket and hands it to the worker. It reports whether any has
// messages. It does not block lease renewal.
func (s *session) open(ctx context.Context) (found bool, err error) {
	taken := s.takeIdle()
	windows := make(map[int]window)
	cursors, err := s.saveRound(ctx, taken)
	defer func() {
		s.handOut(taken, cursors, windows)
		s.handed = slices.AppendSeq(s.handed[:0], maps.Keys(windows))
	}()
	if s.last = (store.Opening{}); len(cursors) == 0 {
		return false, err
	}
	messages := 0
	defer func() { s.stream.add(messages, time.Now()) }()
	opening, err := s.poll(ctx, cursors)
	if err != nil {
		return false, err
	}
	if s.incarnation != "" && s.incarnation != opening.Incarnation {
		return false, errRestarted
	}
	s.incarnation, s.last = opening.Incarnation, opening
	s.notePoll(opening)
	if opening.Due {
		signal(s.due)
	}
	if opening.NextDue > 0 {
		s.dueAt = time.Now().Add(opening.NextDue)
	}
	failpoint.Hit(failpoint.RelayWindow)
	var opened []store.Cursor
	for i, cursor := range cursors {
		if cursor.Prev == opening.Cur {
			continue // nothing has finished since
		}
		cursor.Cur, cursor.High, cursor.Last = opening.Cur, opening.High, opening.Starts[cursor.Prev]
		if cursor.Last >= cursor.High {
			cursors[i] = s.finished(cursor)
			continue
		}
		opened = append(opened, cursor)
	}
	if len(opened) == 0 {
		return false, nil
	}
	limit := s.limit()
	limit.Messages = min(limit.Messages, openMessages/len(opened))
	pages, err := s.store.Read(ctx, opened, limit)
	if err != nil {
		return false, err
	}
	for i, cursor := range opened {
		next := window{cursor, &pages[i]}
		messages += len(next.page.Messages)
		if count := len(next.page.Messages); count == limit.Messages && count < s.config.PageMessages {
			next.page = nil
		}
		windows[cursor.Bucket] = next
	}
	for i, cursor := range cursors {
		next, opened := windows[cursor.Bucket]
		if opened && next.page != nil && len(next.page.Messages) == 0 && next.page.Through >= next.cursor.High {
			cursors[i] = s.finished(next.cursor)
			delete(windows, cursor.Bucket)
		}
	}
	return len(windows) > 0, nil
}

// poll returns the end of the cursors' next windows.
func (s *session) poll(ctx context.Context, cursors []store.Cursor) (store.Opening, error) {
	if s.metered == nil {
		return s.store.Open(ctx, beginnings(cursors))
	}
	var idle metered.Buckets
	for _, cursor := range cursors {
		idle |= 1 << cursor.Bucket
	}
	ctx, cancel := context.WithTimeout(ctx, s.store.limit)
	defer cancel()
	return s.metered.Glance(ctx, idle)
}

// takeIdle marks the idle buckets as being opened, and returns their cursors.
func (s *session) takeIdle() (cursors []store.Cursor) {
	s.turn.Lock()
	defer s.turn.Unlock()
	for bucket, cursor := range s.idle {
		s.opening[bucket] = true
		cursors = append(cursors, cursor)
	}
	return cursors
}

// handOut gives windows to their workers, and makes the other buckets idle at their cursors. Those that were only taken stay as they are.
func (s *session) handOut(taken, cursors []store.Cursor, windows map[int]window) {
	s.turn.Lock()
	defer s.turn.Unlock()
	for _, cursor := range taken {
		delete(s.opening, cursor.Bucket)
	}
	for _, cursor := range cursors {
		if next, has := windows[cursor.Bucket]; has {
			delete(s.idle, cursor.Bucket)
			s.buckets[cursor.Bucket].windows <- next // it has room: the worker is idle
			continue
		}
		if one := s.buckets[cursor.Bucket]; one != nil && one.hasDoubts() {
			cursor.Ahead = store.UnknownAhead
		}
		s.idle[cursor.Bucket] = cursor
	}
	s.opened.Broadcast()
}

// finished returns the cursor at the end of its window. Ahead is known from then on: anything that a
// former owner had in flight was in this owner's first window.
func (s *session) finished(cursor store.Cursor) store.Cursor {
	cursor = cursor.Finish()
	cursor.Ahead = s.config.PageMessages
	return cursor
}

// beginnings returns the distinct snapshots at which the cursors' next windows begin.
func beginnings(cursors []store.Cursor) (distinct []string) {
	seen := make(map[string]bool)
	for _, cursor := range cursors {
		if !seen[cursor.Prev] {
			seen[cursor.Prev] = true
			distinct = append(distinct, cursor.Prev)
		}
	}
	return distinct
}

func (s *session) limit() store.Limit {
	return store.Limit{Messages: s.config.PageMessages, Bytes: s.config.PageBytes}
}
