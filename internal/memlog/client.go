package memlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/reach"
)

// ErrAway is the error of a client during an outage, and after it was cut.
var ErrAway = reach.Down(errors.New("the broker can't be reached"))

// Client is how one process reaches a log. Each of its methods that returns an error may return [ErrAway].
type Client struct {
	log *Log
	cut bool
}

var (
	_ horizon.Log      = (*Client)(nil)
	_ horizon.Pausable = (*Client)(nil)
)

// Client returns a client for a new process.
func (l *Log) Client() *Client { return &Client{log: l} }

// Log returns the log that the client reaches.
func (c *Client) Log() *Log { return c.log }

// Cut disconnects the client for good, as kill -9 does. Its turns pass on at once, with their unacked messages.
func (c *Client) Cut() {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	c.cut = true
	c.log.reviewTurns()
}

func (c *Client) connected() bool { return !c.cut && !c.log.away }

// Ping returns nil if the client can reach the log.
func (c *Client) Ping() error {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if !c.connected() {
		return ErrAway
	}
	return nil
}

// request calls serve with the mutex held, if the client can reach the log.
func (c *Client) request(name string, serve func(*topic) error) error {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if !c.connected() {
		return ErrAway
	}
	return serve(c.log.topic(name))
}

// duplicateWindow is JetStream's default.
const duplicateWindow = 2 * time.Minute

// Publish stores a message, unless the topic keeps a copy with the same identity that is at most two minutes old, or for
// which isDoubted reports true. isDoubted must neither change the copy nor use the log.
func (c *Client) Publish(name string, message Message, identity string, isDoubted func(first Message) bool) error {
	return c.request(name, func(t *topic) error {
		offset, ok := t.copies[identity]
		if ok && offset >= t.deleted {
			if first := t.messages[offset]; time.Since(first.At) <= duplicateWindow || isDoubted(first) {
				return nil
			}
		}
		t.copies[identity] = len(t.messages)
		t.append(message)
		return nil
	})
}

// Horizon returns how long messages are kept, or [horizon.Forever].
func (c *Client) Horizon(context.Context, string) (time.Duration, error) {
	if err := c.Ping(); err != nil {
		return 0, err
	}
	return cmp.Or(c.log.keeps, horizon.Forever), nil
}

// Backlog implements [horizon.Pausable].
func (c *Client) Backlog(context.Context, string) horizon.Backlog {
	if c.Ping() != nil {
		return horizon.Backlog{Limit: "the stream's limits"}
	}
	return horizon.Backlog{Keeps: c.log.keeps}
}

// Position implements [horizon.Log]. It returns an offset, since in simulated time the next message may have the time of the last.
func (c *Client) Position(_ context.Context, group, name string, from time.Time) (at horizon.Position, err error) {
	err = c.request(name, func(t *topic) error {
		if t.groups[group] != nil {
			return horizon.ErrHasPosition
		}
		offset := len(t.messages)
		if !from.IsZero() {
			offset = t.offsetAt(from)
		}
		if offset > t.deleted {
			at.Offsets = map[int32]int64{0: int64(offset)}
		}
		return nil
	})
	return at, err
}

// Rewind implements [horizon.Log].
func (c *Client) Rewind(_ context.Context, group, name string, to horizon.Position) (begins horizon.Position, err error) {
	err = c.request(name, func(t *topic) error {
		offset := t.offsetAt(to.Time)
		if marked, has := to.Offsets[0]; has {
			if offset = int(marked); to.Within != "" { // it is from a mark
				offset--
			}
		}
		offset = max(offset, t.deleted)
		begins.Offsets = map[int32]int64{0: int64(offset)}
		if g := t.groups[group]; g != nil && offset < g.next {
			t.groups[group] = newGroup(min(g.floor(), offset), g.ordered)
		}
		return nil
	})
	return begins, err
}

// Lost implements [horizon.Log]. A topic is never made again.
func (c *Client) Lost(_ context.Context, name string, _ time.Time) (sign string, err error) {
	err = c.request(name, func(t *topic) error {
		if t.deleted > 0 {
			sign = fmt.Sprintf("its stream still holds %d of %d messages", len(t.messages)-t.deleted, len(t.messages))
		}
		return nil
	})
	return sign, err
}

// Standing implements [horizon.Watched]. Its mark counts from 1, as the sequences of messages do, and has in Acks how many messages the group has lost.
func (c *Client) Standing(_ context.Context, group, name string, last horizon.Mark) (found horizon.Standing, err error) {
	err = c.request(name, func(t *topic) error {
		found.Backlog.Keeps = c.log.keeps
		next := int64(t.deleted)
		if g, ok := t.groups[group]; ok {
			floor := g.floor()
			next, found.Unread = int64(floor), new(int64(len(t.messages)-g.next+len(g.unacked)))
			if floor < len(t.messages) {
				found.Oldest = t.messages[floor].At
			}
			found.Mark.Acks, found.Gap.Count = g.lost, g.lost-last.Acks
		} else if marked, has := last.Next[0]; has {
			next, found.Gap.Count = max(next, marked-1), next-marked+1
		}
		found.Mark.Topic, found.Mark.Next, found.Gap.Count = name, map[int32]int64{0: next + 1}, max(found.Gap.Count, 0)
		return nil
	})
	return found, err
}

// HasReadSince reports whether a group is known to have acked a message after a time; see horizon.Positioned.
func (c *Client) HasReadSince(_ context.Context, group, name string, since time.Time) bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	g, ok := c.log.topic(name).groups[group]
	return ok && c.connected() && g.lastAck.After(since)
}

// Newest returns the time of a topic's last message; see horizon.Positioned.
func (c *Client) Newest(_ context.Context, name string) (newest time.Time, err error) {
	err = c.request(name, func(t *topic) error {
		if newest = time.Unix(0, 0); len(t.messages) > 0 {
			newest = t.messages[len(t.messages)-1].At
		}
		return nil
	})
	return newest, err
}
